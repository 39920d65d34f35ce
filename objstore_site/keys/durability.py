"""Whether the master key's file can be relied on without the copies on the drives."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_core.base.io.damaged_files import json_object, read_text
from objstore_site.keys import wrapping_key
from storage_nodes.volumes import mounts
from storage_nodes.volumes.volume import VOLATILE_KINDS

# The longest time between the write of a new file and its rename into place.
_WRITE_S = 2


def fetch_marker(key_file: Path) -> Path:
    """It lies beside the key, so that it is gone once the key's own volume is mounted there."""
    return Path(f"{key_file.resolve()}.fetched")


def may_be_fetched_unmarked(config: Config) -> bool:
    """Whether release 0.5.0, which left no marker, may have taken the master key from the drives.

    It wrote the key and then a wrapping key beside it. A key that was moved keeps an earlier time
    of modification, and one that was rotated has a later one.
    """
    file, wrapping = config.crypto.master_key_file.resolve(), wrapping_key.path(config)
    try:
        if wrapping.parent != file.parent or json_object(read_text(wrapping)).get("version") != 1:
            return False
        key, wrapped_at = file.stat(), wrapping.stat().st_mtime
    except OSError:
        return False
    return key.st_ctime - _WRITE_S <= key.st_mtime <= wrapped_at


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
    if strict_paths.exists(marker := fetch_marker(key_file)):
        return f"{key_file} may have been missing at a start (delete {marker} if it is persistent)"
    return ""
