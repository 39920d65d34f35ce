"""Copy the manual to build/manual, so that its links work in the site as they do in the repository.

A page may link to a file outside docs/, such as the changelog or a file in deploy/. Each such file
becomes a page below `repository/`, and links are adjusted before Zensical validates them.
"""

import posixpath
import re
import shutil
import sys
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
STAGED = REPOSITORY / "build" / "manual"
OUTSIDE = "repository/"
# Code is matched only so that what looks like a link in it is skipped.
LINK = re.compile(r"```.*?```|`[^`\n]*`|(?<=\]\()(?!\w+:)(?P<path>[^)#\s]+)", re.S)


def main() -> None:
    """Stage the manual and every file that can be reached from it."""
    docs = REPOSITORY / "docs"
    navigation = (REPOSITORY / "mkdocs.yml").read_text().split()
    pending = {str(page.relative_to(REPOSITORY)) for page in docs.rglob("*.md")}
    for path in pending:
        if _site_uri(path) not in navigation and not path.startswith("docs/adr/"):
            sys.exit(f"{path} is missing from `nav` in mkdocs.yml")
    shutil.rmtree(STAGED, ignore_errors=True)
    shutil.copytree(docs, STAGED, ignore=shutil.ignore_patterns("*.md", "*.py", "__pycache__"))
    while pending:
        path = pending.pop()
        if not (STAGED / _site_uri(path)).exists():
            pending |= _stage(path)


def _stage(path: str) -> set[str]:
    """Write one page, and return the paths in the repository that it links to."""
    targets = set()

    def adjust(match: re.Match[str]) -> str:
        if not match["path"]:
            return match[0]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), match["path"]))
        if target.startswith(("/", "..")) or not (REPOSITORY / target).exists():
            sys.exit(f"{path} links to {match['path']}, which is not in the repository")
        targets.add(target)
        return posixpath.relpath(_site_uri(target), posixpath.dirname(_site_uri(path)))

    page = STAGED / _site_uri(path)
    page.parent.mkdir(parents=True, exist_ok=True)
    page.write_text(LINK.sub(adjust, _as_markdown(path)))
    return targets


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


if __name__ == "__main__":
    main()
