"""Small files of secrets and settings, written so that a crash leaves the old one or the new one.

Both are readable by their owner alone from the first byte, durable under their name when the call
returns, and never half there.
"""

from __future__ import annotations

import errno
import fcntl
import os
import tempfile
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import strict_paths

# What a file system answers that has no hard links, or none between these two directories.
NO_HARD_LINK = frozenset(
    {errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL, errno.EMLINK, errno.EXDEV}
)
# What a file system answers that cannot sync a directory. PostgreSQL also goes on after EINVAL.
NO_DIRECTORY_SYNC = frozenset({errno.EINVAL, errno.EOPNOTSUPP, errno.ENOSYS})


def create_durably(path: Path, text: str) -> None:
    """The file is there with this text, unless it was there before: of rival makers one wins."""
    draft = _draft(path, text)
    try:
        with suppress(FileExistsError):
            _publish(draft, path)
    finally:
        draft.unlink(missing_ok=True)
    _sync_name(path)


def replace_durably(path: Path, text: str | bytes, *, like: os.stat_result | None = None) -> None:
    """The file has this text, whatever it had before; and the owner and mode of `like`."""
    draft = _draft(path, text, like)
    try:
        draft.replace(path)
    except BaseException:
        draft.unlink()
        raise
    _sync_name(path)


def sync_directory(path: Path) -> None:
    """Make a directory's entries durable, if its file system has that operation."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno not in NO_DIRECTORY_SYNC or not strict_paths.is_dir(path):
            raise
    finally:
        os.close(descriptor)


def require_unused(path: Path | str, *, dir_fd: int | None = None) -> None:
    """Raise FileExistsError if the name exists, and another OSError if that is unknown."""
    with suppress(FileNotFoundError):
        os.lstat(path, dir_fd=dir_fd)
        raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(path))


def _publish(draft: Path, path: Path) -> None:
    try:
        os.link(draft, path)
    except OSError as error:
        if error.errno not in NO_HARD_LINK:
            raise
        # Such file systems mostly lack RENAME_NOREPLACE too.
        lock = path.with_name(f".{path.name}.lock")
        with open(os.open(lock, os.O_RDWR | os.O_CREAT, 0o600), "r+b") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            with suppress(FileExistsError):
                require_unused(path)
                draft.rename(path)
        lock.unlink(missing_ok=True)  # from now on, every rival finds the file


def _draft(path: Path, text: str | bytes, like: os.stat_result | None = None) -> Path:
    # mkstemp makes it with mode 0600.
    fd, draft = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(fd, "wb" if isinstance(text, bytes) else "w") as out:
            if like is not None:
                _copy_owner_and_mode(like, fd)
            out.write(text)
            out.flush()
            os.fsync(out.fileno())
    except BaseException:
        os.unlink(draft)
        raise
    return Path(draft)


def _copy_owner_and_mode(like: os.stat_result, fd: int) -> None:
    """A share with a fixed owner and mode refuses even the calls that would change nothing."""
    found = os.fstat(fd)
    if (found.st_uid, found.st_gid) != (like.st_uid, like.st_gid):
        os.fchown(fd, like.st_uid, like.st_gid)
    if found.st_mode & 0o777 != like.st_mode & 0o777:
        os.fchmod(fd, like.st_mode & 0o777)


def _sync_name(path: Path) -> None:
    sync_directory(path.parent)
    # mergerfs ignores that. The file's fsync commits the journal of its branch, and so the name.
    with suppress(FileNotFoundError, PermissionError), path.open("rb") as file:
        os.fsync(file.fileno())
