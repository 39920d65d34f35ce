"""File locks as evidence that a process is alive.

Unlike a pid, a lock ends with its owner and means the same in every PID namespace.
"""

from __future__ import annotations

import fcntl
import os
from pathlib import Path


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
    return is_locked(runner_lock(home)) is False
