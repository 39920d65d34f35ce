"""The marker of a home that has one node with one drive, instead of three nodes with four each.

It is kept in the home and in its `drives` directory, because either can be lost without the other.
"""

from __future__ import annotations

import os
from pathlib import Path

from objstore_core.base.io.files import replace_durably

FILE = "one-drive.json"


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


def drive_path(home: Path, index: int = 1) -> Path:
    """The drive, or one of the directories that a policy with redundancy adds beside it."""
    return home / "drives" / "node-1" / f"drive-{index}"


def _files(home: Path) -> tuple[Path, Path]:
    return home / FILE, home / "drives" / FILE
