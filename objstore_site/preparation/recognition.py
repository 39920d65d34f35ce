"""Tells this host's drives from their copies."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from objstore_core.base.config import config
from objstore_site import locks
from objstore_site.home import location
from storage_nodes.ownership.drives import recognize


def recognize_drives(drives: Sequence[Path]) -> None:
    """Record these responsive drives, and whether they are copies."""
    lock = locks.runner_lock(config().home)  # each run writes it once
    run = str(lock.stat().st_mtime_ns) if locks.is_locked(lock) else ""
    recognize({uuid: path for path in drives if (uuid := location.drive_of(path))}, run)
