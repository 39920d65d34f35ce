"""A file that holds disk space, so that a store can start after another program filled its disk."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

# Two WAL segments, and as much again for logs and table pages.
SIZE_BYTES = 64 << 20
_SMALL_DISK_BYTES = 4 << 30  # gets half of it
_FILE = "run/ballast"


def keep(home: Path) -> None:
    """Allocate the file if the disk can spare the space."""
    file = home / _FILE
    disk = shutil.disk_usage(home)
    if file.exists() or disk.free < 8 * SIZE_BYTES:
        return
    size_bytes = SIZE_BYTES // 2 if disk.total < _SMALL_DISK_BYTES else SIZE_BYTES
    try:
        with file.open("wb") as opened:
            os.posix_fallocate(opened.fileno(), 0, size_bytes)
    except OSError:  # a quota, for example; the store works without the file
        file.unlink(missing_ok=True)


def release_if_needed(home: Path) -> None:
    """Free the space if the disk is nearly full."""
    file = home / _FILE
    if file.exists() and shutil.disk_usage(home).free < SIZE_BYTES:
        file.unlink(missing_ok=True)
