"""Which names of which releases must keep working."""

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

from tests.released_api.comparison import module_breaks
from tests.released_api.declarations import Declaration, Source
from tests.released_api.release import read_files, shipped_modules

# Add each new release. Keep 0.4.0: it is the last one in which every name is public.
RELEASES = {"0.4.0": "64b3c7ce", "0.5.0": "afb25c72"}
PAGE = "docs/python-api.md"


def listed_names(page: str) -> dict[str, list[str]]:
    """Return the names in the page's table, by module."""
    rows = re.findall(r"^\| `([\w.]+)` \|([^|]*)\|", page, re.M)
    names: dict[str, list[str]] = {}
    for module, cell in rows:
        names.setdefault(module, []).extend(re.findall(r"`(\w+)`", cell))
    return names


def breaks(repository: Path, commit: str) -> Iterator[str]:
    """Describe what no longer works. A release that has `PAGE` promises only what that lists."""
    files = read_files(repository, commit)
    source = Source(shipped_modules(files))
    if PAGE in files:
        for module, names in listed_names(files[PAGE]).items():
            declared = source.declarations(module)
            yield from module_breaks(
                module, {one: declared.get(one, Declaration()) for one in names}
            )
    else:
        for module in source.scopes:
            if not re.search(r"\._(?!_main__)", module):
                yield from module_breaks(module, source.declarations(module))
    current = _entry_points((repository / "pyproject.toml").read_text())
    for name in sorted(_entry_points(files["pyproject.toml"]) - current):
        yield f"entry point {name}: removed"


def _entry_points(pyproject: str) -> set[str]:
    project = tomllib.loads(pyproject)["project"]
    groups = {"scripts": project.get("scripts", {}), **project.get("entry-points", {})}
    return {f"{group}/{name}" for group, names in groups.items() for name in names}
