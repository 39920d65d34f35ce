"""Temporary directories, also on a read-only root file system."""

from __future__ import annotations

import os
import stat
from pathlib import Path

from objstore_core.base.config import change_environment, environment
from objstore_site.system.complaint import Complaint

_USUAL = ("/tmp", "/var/tmp")
# Container engines keep it writable.
_LAST_RESORT = "/dev/shm"


def directory() -> Path:
    """The first writable place for temporary files, in the order of `tempfile`."""
    return next(iter(writable_directories()), Path(_LAST_RESORT))


def writable_directories() -> list[Path]:
    """All places for temporary files, the preferred one first."""
    named = filter(None, map(environment().get, ("TMPDIR", "TEMP", "TMP")))
    places = (*named, *_USUAL, _LAST_RESORT)
    return [Path(os.path.abspath(one)) for one in places if os.access(one, os.W_OK | os.X_OK)]


def provide() -> None:
    """Set TMPDIR if libraries would otherwise find no temporary directory."""
    if directory() == Path(_LAST_RESORT):
        change_environment({"TMPDIR": _LAST_RESORT})


def private_name(name: str) -> str:
    """The last part of the path that `private` returns."""
    return f"objstore-{os.geteuid()}-{name}"


def private(name: str, parent: Path | None = None) -> Path:
    """A directory that only this user can write to, and that each of its processes finds."""
    path = (parent or directory()) / private_name(name)
    path.mkdir(mode=0o711, exist_ok=True)
    found = path.lstat()
    if found.st_uid != os.geteuid() or not stat.S_ISDIR(found.st_mode):
        raise Complaint(f"{path} belongs to another user. Remove it, or set TMPDIR.")
    return path
