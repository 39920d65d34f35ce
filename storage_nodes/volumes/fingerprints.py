"""What a file keeps across reboots, renames and mounts, and loses when it is copied."""

from __future__ import annotations

import ctypes
import os
import struct
from pathlib import Path

from storage_nodes.volumes import mounts

# An attribute that the file system does not have, or does not keep stable, is left out.
Fingerprint = dict[str, str]

_AT_FDCWD, _STATX_BTIME, _BTIME_OFFSET = -100, 0x800, 80
_LOCAL = {"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "bcachefs", "f2fs", "tmpfs"}


def birth_ns(path: Path) -> int:
    """The file's time of birth, which no copy preserves; 0 if the file system has none."""
    result, statx = ctypes.create_string_buffer(256), getattr(ctypes.CDLL(None), "statx", None)
    if statx is None or statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, result):
        return 0
    is_known = struct.unpack_from("I", result)[0] & _STATX_BTIME
    seconds, nanoseconds = struct.unpack_from("qI", result, _BTIME_OFFSET)
    return int(seconds * 10**9 + nanoseconds) if is_known else 0


def of(path: Path) -> Fingerprint:
    """Raises `OSError` if the file is missing. Device numbers are no part of it."""
    inode, kind = path.stat().st_ino, mounts.mount_of(path.resolve(), mounts.table()).kind
    found = {
        "kind": kind.rstrip("234"),
        "birth": birth_ns(path),
        "inode": inode if kind in _LOCAL or kind.startswith("nfs") else 0,
        "file_system": mounts.file_system_id(path) if kind in _LOCAL else "",
    }
    return {name: str(value) for name, value in found.items() if value}


def match(one: Fingerprint, other: Fingerprint) -> bool:
    """Whether they agree in all that both know."""
    return all(one[name] == other[name] for name in one.keys() & other.keys())
