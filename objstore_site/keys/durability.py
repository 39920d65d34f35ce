"""Whether the master key's file can be relied on without the copies on the drives."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from storage_nodes.volumes import mounts
from storage_nodes.volumes.volume import VOLATILE_KINDS


def fetch_marker(key_file: Path) -> Path:
    """It lies beside the key, so that it is gone once the key's own volume is mounted there."""
    return Path(f"{key_file.resolve()}.fetched")


def doubt(key_file: Path, drives: Sequence[Path]) -> str:
    """Why the file may not outlast a reboot or its container; empty if nothing suggests that."""
    table = mounts.table()
    own, *others = (mounts.mount_of(path.resolve(), table) for path in (key_file, *drives))
    # A read-only secret is provided from elsewhere at each start.
    is_volatile = own.kind in VOLATILE_KINDS and "ro" not in own.options.split(",")
    if is_volatile and any(other != own for other in others):
        return f"{key_file} is on {own.kind}, which is not persistent"
    if point := mounts.missing_from_fstab(key_file):
        return f"{point} is not mounted"
    if (marker := fetch_marker(key_file)).exists():
        return f"{key_file} was missing at a start (delete {marker} if that cannot recur)"
    return ""
