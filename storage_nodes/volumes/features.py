"""Finds out what a file system supports by trying each feature."""

from __future__ import annotations

import errno
import fcntl
import mmap
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from storage_nodes.volumes import scratch

_NOBODY = (65534, 65534)
_ATTEMPTS = 5
# Any other error, such as a full disk's, says nothing about a feature.
_UNSUPPORTED = frozenset({
    errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL, errno.EPERM, errno.EACCES, errno.EXDEV,
    errno.EMLINK, errno.ENODEV, errno.ENOLCK, errno.ECONNREFUSED,
})  # fmt: skip


@dataclass(frozen=True, kw_only=True)
class Capabilities:
    """What a volume supports. None means unknown, and `error_number` is then the errno."""

    sockets: bool | None = None
    hard_links: bool | None = None
    locks: bool | None = None
    shared_mmap: bool | None = None
    # Whether a directory can have the owner and the mode that PostgreSQL demands.
    owner_and_mode: bool | None = None
    error_number: int = 0

    @property
    def missing(self) -> tuple[str, ...]:
        """The features that are known to be absent, in words."""
        features = {
            "Unix sockets": self.sockets,
            "hard links": self.hard_links,
            "file locks": self.locks,
            "shared memory maps": self.shared_mmap,
            "changes of owner and mode": self.owner_and_mode,
        }
        return tuple(name for name, is_supported in features.items() if is_supported is False)


def capabilities(directory: Path, owner: tuple[int, int] | None = None) -> Capabilities:
    """Try the features in a responsive directory, or in its nearest existing parent.

    `owner` is the uid and gid of PostgreSQL's account. It defaults to this process's, or for root
    to those of `nobody`. Nothing is synced, and no OSError is raised.
    """
    real = Path(os.path.realpath(directory))
    parent = next(path for path in (real, *real.parents) if os.path.exists(path))
    owner = owner or ((os.geteuid(), -1) if os.geteuid() else _NOBODY)
    scratch.remove_leftovers(parent)
    for _ in range(_ATTEMPTS):
        try:
            with scratch.temporary_directory(parent) as place:
                found = _try_all(place, owner)
        except OSError as error:
            found = Capabilities(error_number=error.errno or errno.EIO)
        if found.error_number not in (errno.ENOENT, errno.ESTALE):
            break
    return found


def _try_all(place: Path, owner: tuple[int, int]) -> Capabilities:
    errors = [0]

    def attempt(test: Callable[[], bool]) -> bool | None:
        try:
            return test()
        except OSError as error:
            if error.errno in _UNSUPPORTED:
                return False
            errors.append(error.errno or errno.EIO)
            return None

    file = place / "file"
    file.touch(0o600, exist_ok=False)
    return Capabilities(
        sockets=attempt(lambda: _try_socket(place / "socket")),
        locks=attempt(lambda: _try_lock(file)),
        shared_mmap=attempt(lambda: _try_mmap(file)),
        hard_links=attempt(lambda: _try_link(file)),
        owner_and_mode=attempt(lambda: _try_owner_and_mode(place / "directory", *owner)),
        error_number=errors[-1],
    )


def _try_socket(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        server.bind(str(path))
        path.chmod(0o600)  # as PostgreSQL, Redis and the nodes do
        server.listen()
        client.connect(str(path))
    return not path.stat().st_mode & 0o022  # otherwise other users could connect


def _try_lock(path: Path) -> bool:
    with path.open("r+b") as file:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    return True


def _try_mmap(path: Path) -> bool:
    with path.open("r+b", buffering=0) as file:
        file.write(b"\0")
        mmap.mmap(file.fileno(), 1).close()
    return True


def _try_link(path: Path) -> bool:
    os.link(path, path.with_name("link"))
    return True


def _try_owner_and_mode(path: Path, uid: int, gid: int) -> bool:
    """Only the result counts: a share may ignore the calls, or be mounted with the right values."""
    path.mkdir(0o700)
    with suppress(PermissionError):
        path.chmod(0o700)
    if path.stat().st_uid != uid:
        os.chown(path, uid, gid, follow_symlinks=False)
    found = path.stat()
    return found.st_uid == uid and not found.st_mode & 0o027
