"""Which paths are a home's drives, also when only the drives themselves remember that."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from objstore_site.home.drives import remember_drives, remembered_drives
from objstore_site.home.location import Location
from objstore_site.startup.facts import Facts, Layout
from storage_nodes.node import added_drives, named_drives, one_drive


def read(home: Path) -> Layout:
    """What the home's own files say."""
    added = {state.name: added_drives.read(state) for state in added_drives.states(home)}
    return Layout(
        named=tuple(remembered_drives(home)),
        added={node: tuple(paths) for node, paths in added.items()},
        is_one_drive=one_drive.is_marked(home),
    )


def is_damaged(home: Path) -> bool:
    """Whether one of the home's lists of drives must be written again."""
    states = added_drives.states(home)
    return named_drives.is_damaged(home) or any(map(added_drives.is_damaged, states))


def record(facts: Facts) -> Facts:
    """Store the corrected layout durably in the locked home."""
    home, layout = facts.home.path, facts.corrected_layout
    assert layout is not None
    if layout.is_one_drive and not one_drive.is_marked(home):
        one_drive.mark(home)
    if layout.named:
        remember_drives(home, layout.named)
    for node, paths in layout.added.items():
        state = home / "nodes" / Path(node).name
        state.mkdir(parents=True, exist_ok=True)
        added_drives.replace(state, list(paths))
    return replace(facts, corrected_layout=None)


def added_paths(layout: Layout) -> list[Path]:
    """The added drives of all nodes."""
    return [path for paths in layout.added.values() for path in paths]


def moved(layout: Layout, new_paths: Mapping[Path, Path]) -> Layout:
    """The layout after some drives have moved."""

    def follow(paths: Sequence[Path]) -> tuple[Path, ...]:
        return tuple(new_paths.get(path, path) for path in paths)

    added = {node: follow(paths) for node, paths in layout.added.items()}
    return replace(layout, named=follow(layout.named), added=added)


def with_added(layout: Layout, paths: Sequence[Path], node: str) -> Layout:
    """The layout in which `node` also serves those of the paths that no node has yet."""
    if not (new := [path for path in paths if path not in added_paths(layout)]):
        return layout
    return replace(layout, added=layout.added | {node: (*layout.added.get(node, ()), *new)})


def completed(layout: Layout, recorded: Location, *, is_newer: bool) -> Layout:
    """Add what the home has lost or, if the record `is_newer`, has not heard of.

    Only for a store that is at its recorded paths: a copy's record names the original's drives.
    """
    for node, paths in recorded.added_drives.items():
        if is_newer or node not in layout.added:
            layout = with_added(layout, list(map(Path, paths)), node)
    return layout


def had_one_drive(recorded: Location) -> bool:
    """Whether the recorded home had the one-drive layout."""
    return [path.name for path in recorded.inner_drives()] == ["drive-1"]
