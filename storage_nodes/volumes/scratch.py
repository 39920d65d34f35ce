"""The temporary directory in which a volume is tested, and listings that leave it out."""

from __future__ import annotations

import os
import secrets
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from objstore_core.base.io import strict_paths

PREFIX = ".objstore-probe-"
# NFS, FUSE and SMB keep a deleted file under such a name while it is open.
_TEMPORARY = (PREFIX, ".nfs", ".fuse_hidden", ".__smb")


def entries(directory: Path | int) -> set[str]:
    """The names that make a directory non-empty. Raises what `os.listdir` raises."""
    names = os.listdir(directory)
    return {name for name in names if name != "lost+found" and not name.startswith(_TEMPORARY)}


def remove_leftovers(parent: Path) -> None:
    """Remove what killed processes left. A test that is still running gets ENOENT, and retries."""
    with suppress(OSError):
        for path in strict_paths.glob(parent, f"{PREFIX}*"):
            shutil.rmtree(path, ignore_errors=True)


@contextmanager
def temporary_directory(parent: Path) -> Iterator[Path]:
    """A new directory, by a path that is short enough for a socket and cannot be redirected."""
    path = parent / f"{PREFIX}{secrets.token_hex(6)}"
    path.mkdir(0o700)
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            yield Path(f"/proc/self/fd/{descriptor}")
        finally:
            os.close(descriptor)
    finally:
        shutil.rmtree(path, ignore_errors=True)
