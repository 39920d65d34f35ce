"""File locks as evidence that a process is alive.

Unlike a pid, a lock ends with its owner and means the same in every PID namespace.
"""

from __future__ import annotations

import fcntl
import os
import struct
from contextlib import suppress
from pathlib import Path

# `struct flock`: type, whence, start, length and pid.
_RECORD_LOCK = struct.Struct("hhqqi4x")
# Linux has them, but a Python that was built with old headers lacks the names.
_F_OFD_GETLK, _F_OFD_SETLK = 36, 37


def try_lock(descriptor: int, mode: int = fcntl.LOCK_EX) -> bool:
    """Take the lock without waiting. Retry a failure, which `is_locked` can cause briefly."""
    try:
        fcntl.flock(descriptor, mode | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def is_locked(path: Path) -> bool | None:
    """Whether a file or directory is locked exclusively; None if it cannot be opened."""
    try:
        descriptor = os.open(path, os.O_RDONLY)
    except OSError:
        return None
    try:
        return not try_lock(descriptor, fcntl.LOCK_SH)
    finally:
        os.close(descriptor)


def runner_lock(home: Path) -> Path:
    """The file locked by the home's runner, or by a command that needs the store stopped."""
    return home / "run" / "runner.lock"


def has_runner_exited(home: Path) -> bool:
    """Whether the home had a runner that is now gone, so that its records in `run/` are stale."""
    return is_locked(runner_lock(home)) is False and not _is_claimed(home)


def has_runner(home: Path) -> bool:
    """Whether a process has locked the home, even if the lock file was deleted since."""
    return is_locked(runner_lock(home)) or _is_claimed(home)


def try_claim(directory: int) -> bool:
    """Lock an open directory, which cannot be deleted as a lock file can. False if it is taken.

    This is a record lock, because key files and users' scripts `flock` directories. On a directory
    it can only be shared, so it is taken first and then checked for rivals.
    """
    with suppress(OSError):  # without record locks, only the lock file protects the home
        fcntl.fcntl(directory, _F_OFD_SETLK, _RECORD_LOCK.pack(fcntl.F_RDLCK, 0, 0, 0, 0))
        return not _has_rival(directory)
    return True


def _has_rival(directory: int) -> bool:
    found = fcntl.fcntl(directory, _F_OFD_GETLK, _RECORD_LOCK.pack(fcntl.F_WRLCK, 0, 0, 0, 0))
    return bool(_RECORD_LOCK.unpack(found)[0] != fcntl.F_UNLCK)


def _is_claimed(home: Path) -> bool:
    with suppress(OSError):
        directory = os.open(home, os.O_RDONLY | os.O_DIRECTORY)
        try:
            return _has_rival(directory)
        finally:
            os.close(directory)
    return False
