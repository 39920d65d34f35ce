"""Links, repository paths and modules named in the documentation exist."""

import re

import pytest

from tests.support.repository import PACKAGES, REPOSITORY

PAGES = sorted(
    page
    for pattern in ("*.md", "docs/**/*.md", "deploy/**/*.md", "examples/*/*.md")
    for page in REPOSITORY.glob(pattern)
)
ROOTS = "|".join((*PACKAGES, "benchmarks", "deploy", "docs", "requirements", "tests"))

pytestmark = pytest.mark.parametrize("page", PAGES, ids=lambda p: str(p.relative_to(REPOSITORY)))


def prose(page):
    return re.sub(r"```.*?```", "", page.read_text(), flags=re.S)


def anchors(page):
    headings = re.findall(r"^#+ (.*)$", prose(page), re.M)
    slugs = {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}
    return slugs | set(re.findall(r'<a id="([^"]+)">', prose(page)))


def test_relative_links_lead_to_a_file_and_heading(page):
    broken = []
    for link in re.findall(r"\]\((?!\w+:)([^)\s]+)\)", prose(page)):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append(link)

    assert broken == []


def test_repository_paths_exist(page):
    paths = re.findall(rf"`((?:{ROOTS})/[\w./@-]*)`", prose(page))

    assert [path for path in paths if not (REPOSITORY / path).exists()] == []


def test_modules_to_run_exist(page):
    modules = re.findall(rf"python\s+-m\s+((?:{ROOTS})(?:\.\w+)*)", page.read_text())
    paths = [REPOSITORY / module.replace(".", "/") for module in modules]

    assert [
        path
        for path in paths
        if not (path.with_suffix(".py").exists() or (path / "__main__.py").exists())
    ] == []
