"""Notices a drive on the system disk: most often a mistyped path, or a disk that is not mounted."""

from __future__ import annotations

import os
from pathlib import Path

REMEDY = "Check the path, and that its disk is mounted."


def holds(path: Path) -> bool:
    """Whether the directory is on the file system of `/`, or would be if it were created."""
    for place in (path, *path.parents):
        try:
            return os.stat(place).st_dev == os.stat("/").st_dev
        except FileNotFoundError:
            continue
        except OSError:
            return False
    return False


def warning(path: Path) -> str:
    """What to tell an operator who names this path as a drive; empty if nothing is unusual."""
    is_new = not os.path.lexists(path)
    if holds(path):
        what = "does not exist, and is created on" if is_new else "is on"
        return f"Warning: the drive {path} {what} the system disk. {REMEDY}"
    return f"Warning: the drive {path} does not exist, and is created. {REMEDY}" if is_new else ""


def joined(warnings: list[str]) -> str:
    """The warnings of several drives as one line."""
    return " ".join(warnings).replace(f". {REMEDY} Warning:", ";")
