"""Temporary directories, and the check that keeps backups from filling a local disk."""

from __future__ import annotations

import fcntl
import math
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path

from objstore_core.base.config import config
from objstore_core.base.errors import BackupError
from objstore_core.base.io import strict_paths

_PREFIX = "backup-scratch-"
# Set while backups are taken. A restore must not purge the trash, because it needs what is there.
make_room: ContextVar[Callable[[Path, int], None] | None] = ContextVar("make_room", default=None)


def spare_bytes(path: Path) -> int:
    """What may be written to the path's file system before the drives' reserve is touched."""
    disk = shutil.disk_usage(path)
    return disk.free - config().nodes.reserve(disk.total)


def require_space(path: Path, size_bytes: int, purpose: str) -> None:
    """Raise `BackupError` unless that much can be written. The database may share the disk."""
    spare = spare_bytes(path)
    if spare < size_bytes and (purge := make_room.get()):
        purge(path, size_bytes)
        spare = spare_bytes(path)
    if spare < size_bytes:
        raise BackupError(
            f"There is not enough space in {path} for {purpose}: it needs"
            f" {math.ceil(size_bytes / 2**20)} MiB, and {max(spare, 0) >> 20} MiB are free above"
            " the reserve."
        )


@contextmanager
def directory(parent: Path | None = None) -> Iterator[Path]:
    """A directory that is removed afterwards, or by the next caller if this process is killed."""
    parent = parent or config().backup.scratch_dir
    if not strict_paths.is_dir(parent):
        raise BackupError(f"The scratch directory {parent} does not exist.")
    # The parent's lock keeps a sweep from finding a new directory before it is locked.
    with _locked(parent, fcntl.LOCK_EX):
        for old in strict_paths.glob(parent, f"{_PREFIX}*"):
            with suppress(OSError), _locked(old, fcntl.LOCK_EX | fcntl.LOCK_NB):
                shutil.rmtree(old)
        path = Path(tempfile.mkdtemp(prefix=_PREFIX, dir=parent))
        held = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        fcntl.flock(held, fcntl.LOCK_EX)
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)
        os.close(held)


@contextmanager
def _locked(path: Path, operation: int) -> Iterator[None]:
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, operation)
        yield
    finally:
        os.close(descriptor)
