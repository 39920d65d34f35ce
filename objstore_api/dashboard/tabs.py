"""Two rows of tabs: groups of pages, and the pages of the current group."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple


class Tab(NamedTuple):
    label: str
    url: str
    is_current: bool


def tab_rows(groups: Mapping[str, Sequence[Tab]]) -> dict[str, list[Tab]]:
    """The context of `parts/tabs.html`. A group links to its first page; empty ones are hidden."""
    rows: dict[str, list[Tab]] = {"tabs": [], "subtabs": []}
    for label, pages in groups.items():
        is_current = any(one.is_current for one in pages)
        if pages:
            rows["tabs"].append(Tab(label, pages[0].url, is_current))
        if is_current and [one.label for one in pages] != [label]:
            rows["subtabs"] = list(pages)
    return rows
