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
    named = filter(None, map(environment().get, ("TMPDIR", "TEMP", "TMP")))
    usable = (one for one in (*named, *_USUAL) if os.access(one, os.W_OK | os.X_OK))
    return Path(os.path.abspath(next(usable, _LAST_RESORT)))


def provide() -> None:
    """Set TMPDIR if libraries would otherwise find no temporary directory."""
    if directory() == Path(_LAST_RESORT):
        change_environment({"TMPDIR": _LAST_RESORT})


def private(name: str) -> Path:
    """A directory that only this user can write to, and that each of its processes finds."""
    path = directory() / f"objstore-{os.geteuid()}-{name}"
    path.mkdir(mode=0o711, exist_ok=True)
    found = path.lstat()
    if found.st_uid != os.geteuid() or not stat.S_ISDIR(found.st_mode):
        raise Complaint(f"{path} belongs to another user. Remove it, or set TMPDIR.")
    return path
