"""MkDocs hooks that make the manual's links work in the site as they do in the repository.

A page may link to a file outside docs/, such as the changelog or a file in deploy/. Each such file
becomes a page below `repository/`, and links are adjusted before MkDocs validates them.
"""

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

REPOSITORY = Path(__file__).resolve().parents[2]
OUTSIDE = "repository/"
# Code is matched only so that what looks like a link in it is skipped.
LINK = re.compile(r"```.*?```|`[^`\n]*`|(?<=\]\()(?!\w+:)(?P<path>[^)#\s]+)", re.S)


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the files outside docs/ that can be reached from the manual."""
    pending = list(files.documentation_pages())
    while pending:
        page = pending.pop()
        for link in filter(None, LINK.findall(page.content_string)):
            target = _resolve(page, link)
            uri = _site_uri(target)
            if uri not in files.src_uris and (REPOSITORY / target).exists():
                pending.append(File.generated(config, uri, content=_as_markdown(target)))
                files.append(pending[-1])
    return files


def on_page_markdown(markdown: str, page: Page, **_: Any) -> str:
    """Point each relative link at its target's place in the site."""

    def adjust(match: re.Match[str]) -> str:
        if not match["path"]:
            return match[0]
        uri = _site_uri(_resolve(page.file, match["path"]))
        return posixpath.relpath(uri, posixpath.dirname(page.file.src_uri))

    return LINK.sub(adjust, markdown)


def _resolve(page: File, link: str) -> str:
    """The path in the repository that a link leads to."""
    uri = page.src_uri
    source = uri.removeprefix(OUTSIDE) if uri.startswith(OUTSIDE) else f"docs/{uri}"
    return posixpath.normpath(posixpath.join(posixpath.dirname(source), link))


def _site_uri(path: str) -> str:
    if path.startswith("docs/"):
        return path.removeprefix("docs/")
    return f"{OUTSIDE}{path.removesuffix('.md')}.md"


def _as_markdown(path: str) -> str:
    source = REPOSITORY / path
    if source.suffix == ".md":
        return source.read_text()
    if source.is_file():
        return f"# {path}\n\n{_listing(source)}"
    members = sorted(member for member in source.iterdir() if member.is_file())
    return f"# {path}\n\n" + "".join(f"## {one.name}\n\n{_listing(one)}" for one in members)


def _listing(file: Path) -> str:
    language = file.suffix.removeprefix(".").replace("yml", "yaml")
    return f"```{language}\n{file.read_text().rstrip()}\n```\n\n"
