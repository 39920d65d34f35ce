"""A file that holds disk space, and gives it back in slices when another program fills the disk."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import strict_paths

FILE = "run/ballast"
# It holds inodes, as empty directories.
INODES = "run/inodes"
# Two WAL segments, and as much again for logs and table pages.
SIZE_BYTES = 64 << 20
SLICE_BYTES = 1 << 20
# What a start needs, unless it must create a WAL segment.
_START_BYTES = 8 << 20
START_INODES = 64


def release_slice(home: Path, keep_bytes: int = _START_BYTES) -> bool:
    """Whether there was one to spare."""
    release_inodes(home, until_free=4, keep=START_INODES)
    with suppress(OSError):
        if (size_bytes := (home / FILE).stat().st_size - SLICE_BYTES) >= keep_bytes:
            os.truncate(home / FILE, size_bytes)
            return True
    return False


def release_all(home: Path) -> None:
    """Raises `OSError` if there is no such file."""
    with (home / FILE).open("r+b") as file:
        file.truncate(0)
        os.fsync(file.fileno())  # some file systems reuse the blocks only after a commit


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


def hold_inodes(home: Path, count: int, leave: int) -> None:
    """Hold up to `count`, but leave so many free."""
    with suppress(OSError):
        if (
            strict_paths.exists(home / INODES / str(count - 1))
            or not (disk := os.statvfs(home)).f_files
        ):
            return
        (home / INODES).mkdir(exist_ok=True)
        held = len(os.listdir(home / INODES))
        for number in range(min(count, held + disk.f_favail - leave)):
            (home / INODES / str(number)).mkdir(exist_ok=True)


def release_inodes(home: Path, until_free: int, keep: int = 0) -> None:
    """Release as many as the file system lacks, except for `keep`."""
    with suppress(OSError):
        if (lacking := until_free - os.statvfs(home).f_favail) > 0:
            names = sorted(os.listdir(home / INODES), key=lambda name: (len(name), name))
            for name in names[keep:][-lacking:]:
                (home / INODES / name).rmdir()
