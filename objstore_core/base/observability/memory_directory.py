"""A companion in shared memory for the metrics directory, so that gauges need not wake a disk."""

from __future__ import annotations

import hashlib
import os
import shutil
import stat
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

PARENT = Path("/dev/shm")


def create(directory: Path) -> None:
    """Without shared memory, everything stays in `directory`."""
    with suppress(OSError):
        (PARENT / _name(directory)).mkdir(mode=0o700)


def find(directory: Path) -> Path | None:
    """None unless it exists and belongs to this user."""
    path = PARENT / _name(directory)
    try:
        found = path.lstat()
    except OSError:
        return None
    return path if stat.S_ISDIR(found.st_mode) and found.st_uid == os.geteuid() else None


def remove(directory: Path) -> None:
    """Each process returns to `directory` with its next write."""
    if path := find(directory):
        shutil.rmtree(path, ignore_errors=True)


@lru_cache(maxsize=8)
def _name(directory: Path) -> str:
    digest = hashlib.sha256(os.fsencode(os.path.realpath(directory))).hexdigest()
    return f"objstore-metrics-{digest[:16]}"
