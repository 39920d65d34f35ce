"""A file that holds disk space, and gives it back in slices when another program fills the disk."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

FILE = "run/ballast"
SLICE_BYTES = 1 << 20
# What a start needs, unless it must create a WAL segment.
_START_BYTES = 8 << 20


def release_slice(home: Path, keep_bytes: int = _START_BYTES) -> bool:
    """Whether there was one to spare."""
    with suppress(OSError):
        if (size_bytes := (home / FILE).stat().st_size - SLICE_BYTES) >= keep_bytes:
            os.truncate(home / FILE, size_bytes)
            return True
    return False


def grow(home: Path, by_bytes: int) -> None:
    """As far as the disk allows."""
    with suppress(OSError), (home / FILE).open("r+b", buffering=0) as file:
        before = os.fstat(file.fileno())
        with suppress(OSError):
            os.posix_fallocate(file.fileno(), before.st_size, by_bytes)
        if os.fstat(file.fileno()).st_blocks * 512 < before.st_size + by_bytes:
            # ZFS and many shares reserve nothing, and would compress zeros away.
            file.seek(file.truncate(before.st_size))
            for _ in range(by_bytes // SLICE_BYTES):
                file.write(os.urandom(SLICE_BYTES))
