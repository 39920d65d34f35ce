"""The marker of a home that has one node with one drive, instead of three nodes with four each.

It is kept in the home and in its `drives` directory, because either can be lost without the other.
"""

from __future__ import annotations

import os
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from storage_nodes.node.identity import IDENTITY

FILE = "one-drive.json"
# A drive with this weight gets only the shards that must be on different drives.
EXTRA_WEIGHT = 0.0001


def is_marked(home: Path) -> bool:
    """Whether the home has the one-drive layout."""
    return any(os.path.exists(file) for file in _files(home))


def mark(home: Path) -> None:
    """Record the layout durably."""
    for file in _files(home):
        file.parent.mkdir(exist_ok=True)
        replace_durably(file, '{"version": 1}\n')


def unmark(home: Path) -> None:
    """Let the next start create the full set of nodes and drives."""
    for file in _files(home):
        file.unlink(missing_ok=True)


def drive_path(home: Path) -> Path:
    """The one drive."""
    return home / "drives" / "node-1" / "drive-1"


def extra_path(home: Path, number: int) -> Path:
    """A directory that is added beside it for a policy with redundancy."""
    return drive_path(home).with_name(f"extra-{number}")


def extra_paths(home: Path) -> list[Path]:
    """Those that have been formatted."""
    return sorted(
        file.parent for file in strict_paths.glob(drive_path(home).parent, f"extra-*/{IDENTITY}")
    )


def _files(home: Path) -> tuple[Path, Path]:
    return home / FILE, home / "drives" / FILE
