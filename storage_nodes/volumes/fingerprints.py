"""What a file keeps across reboots, renames and mounts, and loses when it is copied."""

from __future__ import annotations

import ctypes
import os
import re
import struct
from pathlib import Path

from objstore_core.base.config import environment
from storage_nodes.volumes import block_devices, hardware_ids, mounts
from storage_nodes.volumes.hardware_ids import attributes

# An attribute that the file system does not have, or does not keep stable, is left out.
# It can have several values, one on each line.
Fingerprint = dict[str, str]

_AT_FDCWD, _STATX_BTIME, _BTIME_OFFSET = -100, 0x800, 80
_LOCAL = {"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "bcachefs", "f2fs", "tmpfs"}
_OF_FILES = {"kind", "birth", "inode", "file_system"}
# Where both sides know an attribute, these weaker ones are not compared.
_OVERRIDES = {
    "wwids": {"serials", "drivers", "machine", "adapters"},
    "serials": {"drivers", "machine", "adapters"},
    "machine": {"adapters"},
    "virtual_machine": {"virtual_adapters"},
}
# The named drivers count their disks with letters, which can change at a reboot.
_DRIVER = re.compile(r"sd|vd|xvd|dasd|scini|[a-z]*")
_LOCAL_DRIVERS = {"sd", "vd", "xvd", "nvme", "mmcblk", "pmem", "loop", "zd"}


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
    inode, mount = path.stat().st_ino, mounts.mount_of(path.resolve(), mounts.table())
    kind = mount.kind
    found = {
        "kind": kind.rstrip("234"),
        "birth": birth_ns(path),
        "inode": inode if kind in _LOCAL or kind.startswith("nfs") else 0,
        "file_system": mounts.file_system_id(path) if kind in _LOCAL else "",
        **of_devices(mount),
    }
    return {name: str(value) for name, value in found.items() if value}


def of_devices(mount: mounts.Mount) -> Fingerprint:
    """What tells a file system from its block-level snapshot or clone."""
    stack = block_devices.stack_of(mount)
    volumes = [one for one in attributes(stack, "dm/uuid") if one.startswith("LVM-")]
    images = (birth_ns(Path(one)) for one in attributes(stack, "loop/backing_file"))
    drivers = {_DRIVER.findall(one.name)[0] for one in stack} - {"dm", "md"}
    found = {
        # A snapshot shares its lower layers with the origin, and their ids have a suffix.
        "logical_volume": [one for one in volumes if one.count("-") == 1],
        "image": [str(birth) for birth in images if birth],
        "drivers": list(drivers),
        **hardware_ids.of_disks(stack),
    }
    # Network storage follows a container to another machine.
    if drivers & _LOCAL_DRIVERS or mount.kind in ("zfs", "overlay"):
        found |= (machine := hardware_ids.of_machine())
        # No disk id overrides these. A pod's volume follows it to other virtual machines.
        if hardware_ids.is_emulated(stack) and "KUBERNETES_SERVICE_HOST" not in environment():
            found |= {f"virtual_{name}": values for name, values in machine.items()}
    return {name: "\n".join(sorted(values)) for name, values in found.items() if values}


def match(one: Fingerprint, other: Fingerprint) -> bool:
    """Whether they agree in all that both know. An array needs only one of its former disks."""
    shared = one.keys() & other.keys()
    shared -= {weaker for name in shared for weaker in _OVERRIDES.get(name, ())}
    return all({*one[name].split("\n")} & {*other[name].split("\n")} for name in shared)


def without_devices(one: Fingerprint) -> Fingerprint:
    """What stays when a mounted file system is migrated to other disks."""
    return {name: one[name] for name in one.keys() & _OF_FILES}
