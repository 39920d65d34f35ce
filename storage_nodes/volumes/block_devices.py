"""Follows a mount through partitions, LVM, RAID and pools to its disks, using sysfs."""

from __future__ import annotations

import fcntl
import os
import re
from pathlib import Path
from uuid import UUID

from storage_nodes.volumes.mounts import Mount

SYSFS = Path("/sys")
_BTRFS_IOC_FS_INFO, _BTRFS_INFO_BYTES, _BTRFS_UUID = 0x8400941F, 1024, slice(16, 32)
# Memory, ZFS volumes and network devices do not show what is behind them.
_OPAQUE = re.compile(r"(z?ram|zd|nbd|rbd)\d+")
_NVME_NAMESPACE = re.compile(r"(nvme\d+)n\d+")


def disks_of(mount: Mount) -> tuple[str, ...]:
    """The kernel's names of the disks below a mount, sorted; empty if they are unknown.

    A virtual disk or a loop device counts as a disk. So does a ZFS pool, which sysfs does not show.
    """
    if mount.kind == "zfs":
        return (zfs_pool(mount),)
    try:
        names = {name for device in _devices(mount) for name in _disks_below(device)}
    except OSError:
        return ()
    return () if any(map(_OPAQUE.fullmatch, names)) else tuple(sorted(names))


def zfs_pool(mount: Mount) -> str:
    """The name that all datasets of one pool share."""
    return f"zfs:{mount.source.partition('/')[0]}"


def _devices(mount: Mount) -> list[Path]:
    if mount.kind == "btrfs":
        return list((SYSFS / "fs/btrfs" / str(_btrfs_uuid(mount.point)) / "devices").iterdir())
    return [SYSFS / "dev/block" / mount.device] if mount.device else []


def _disks_below(device: Path) -> set[str]:
    device = device.resolve(strict=True)
    if (device / "partition").exists():
        device = device.parent
    if members := list(device.glob("slaves/*")):
        return {name for member in members for name in _disks_below(member)}
    return {_NVME_NAMESPACE.sub(r"\1", device.name)}


def _btrfs_uuid(point: Path) -> UUID:
    descriptor = os.open(point, os.O_RDONLY)
    try:
        info = fcntl.ioctl(descriptor, _BTRFS_IOC_FS_INFO, bytes(_BTRFS_INFO_BYTES))
    finally:
        os.close(descriptor)
    return UUID(bytes=info[_BTRFS_UUID])
