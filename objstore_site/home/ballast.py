"""When a store takes and releases the disk space that it holds for a full disk."""

from __future__ import annotations

import shutil
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.io.ballast import (
    FILE,
    SIZE_BYTES,
    SLICE_BYTES,
    START_INODES,
    grow,
    hold_inodes,
    release_all,
    release_inodes,
    release_slice,
)

_SMALL_DISK_BYTES = 4 << 30  # gets half of it
_LOW_BYTES = 2 << 30
# A WAL segment and some pages.
_WORKING_BYTES = 24 << 20
# A start may have to create the database again.
_START_BYTES = 4 * SIZE_BYTES
_INODES, _WORKING_INODES = 2 * START_INODES, 16


def keep(home: Path) -> None:
    """Create the file, and fill it with what a start can spare."""
    with suppress(OSError):
        (home / FILE).touch()
    refill(home, leave_bytes=_START_BYTES, leave_inodes=_INODES)


def adopt(home: Path, reserve_bytes: int | None) -> None:
    """Give a home its first ballast.

    A store whose reserve is set to less, as a temporary one's is, gets it once the disk runs low.
    """
    with suppress(OSError):
        if strict_paths.exists(home / FILE):
            return
        is_frugal = reserve_bytes is not None and reserve_bytes < SIZE_BYTES
        if not is_frugal or shutil.disk_usage(home).free < _LOW_BYTES:
            keep(home)


def refill(
    home: Path, leave_bytes: int = 2 * SLICE_BYTES, leave_inodes: int = _WORKING_INODES
) -> None:
    """Take free space back before another program does. A home without the file gets none."""
    with suppress(OSError):
        held_bytes, disk = (home / FILE).stat().st_size, shutil.disk_usage(home)
        if disk.free >= leave_bytes:
            hold_inodes(home, _INODES, leave_inodes)
        wanted_bytes = SIZE_BYTES // 2 if disk.total < _SMALL_DISK_BYTES else SIZE_BYTES
        if (slices := min(wanted_bytes - held_bytes, disk.free - leave_bytes) // SLICE_BYTES) > 0:
            grow(home, slices * SLICE_BYTES)


def tend(home: Path) -> None:
    """While the store runs: keep a little free for jobs, but most for requests and restarts."""
    release_inodes(home, until_free=_WORKING_INODES // 2, keep=START_INODES)
    with suppress(OSError):
        if shutil.disk_usage(home).free < SLICE_BYTES // 2:
            release_slice(home, keep_bytes=_WORKING_BYTES)
        else:
            refill(home, leave_bytes=_WORKING_BYTES)


def release_if_needed(home: Path) -> None:
    """Free all of it if the disk is nearly full."""
    release_inodes(home, until_free=_INODES)
    with suppress(OSError):
        if shutil.disk_usage(home).free < _START_BYTES:
            release_all(home)
