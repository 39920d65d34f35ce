"""Follows a mount through partitions, LVM, RAID and pools to its disks, using sysfs."""

from __future__ import annotations

import fcntl
import os
import re
from pathlib import Path
from typing import NamedTuple
from uuid import UUID

from objstore_core.base.io import strict_paths
from storage_nodes.volumes.mounts import Mount

SYSFS = Path("/sys")
_BTRFS_IOC_FS_INFO, _BTRFS_INFO_BYTES, _BTRFS_UUID = 0x8400941F, 1024, slice(16, 32)
# Memory, ZFS volumes and network devices do not show what is behind them.
_OPAQUE = re.compile(r"(z?ram|zd|nbd|rbd)\d+")
_HARD_DISK_BYTES_PER_S = 300e6
_NVME_NAMESPACE = re.compile(r"(nvme\d+)n\d+")


class Activity(NamedTuple):
    """What a disk has done, as in Linux's Documentation/block/stat.rst."""

    requests: float = 0
    moved_bytes: float = 0
    busy_s: float = 0

    def since(self, before: Activity) -> Activity:
        """The difference between two readings."""
        return Activity(*(new - old for new, old in zip(self, before, strict=True)))

    @property
    def outruns_hard_disk(self) -> bool:
        """Whether it moved more while it was busy than any hard disk can."""
        return self.moved_bytes > _HARD_DISK_BYTES_PER_S * self.busy_s


def activity(disk: str) -> Activity:
    """Since the boot, for a name from `disks_of`. It is zero if the kernel does not say."""
    name = f"{disk}n1" if disk.startswith("nvme") else disk
    try:
        stat = list(map(int, (SYSFS / "block" / name / "stat").read_text().split()))
        return Activity(stat[0] + stat[4], (stat[2] + stat[6]) * 512, stat[9] / 1000)
    except OSError, ValueError, IndexError:
        return Activity()


def disks_of(mount: Mount) -> tuple[str, ...]:
    """The kernel's names of the disks below a mount, sorted; empty if they are unknown.

    A virtual disk or a loop device counts as a disk. So does a ZFS pool, which sysfs does not show.
    """
    if mount.kind == "zfs":
        return (zfs_pool(mount),)
    disks = (one for one in stack_of(mount) if not any(strict_paths.glob(one, "slaves/*")))
    names = {_NVME_NAMESPACE.sub(r"\1", one.name) for one in disks}
    return () if any(map(_OPAQUE.fullmatch, names)) else tuple(sorted(names))


def stack_of(mount: Mount) -> list[Path]:
    """The sysfs directories of a mount's devices and all below them, upper ones first."""
    try:
        return [below for device in _devices(mount) for below in _stack(device)]
    except OSError:
        return []


def zfs_pool(mount: Mount) -> str:
    """The name that all datasets of one pool share."""
    return f"zfs:{mount.source.partition('/')[0]}"


def _devices(mount: Mount) -> list[Path]:
    if mount.kind == "btrfs":
        return list((SYSFS / "fs/btrfs" / str(_btrfs_uuid(mount.point)) / "devices").iterdir())
    return [SYSFS / "dev/block" / mount.device] if mount.device else []


def _stack(device: Path) -> list[Path]:
    device = device.resolve(strict=True)
    if strict_paths.exists(device / "partition"):
        device = device.parent
    return [
        device,
        *(below for member in strict_paths.glob(device, "slaves/*") for below in _stack(member)),
    ]


def _btrfs_uuid(point: Path) -> UUID:
    descriptor = os.open(point, os.O_RDONLY)
    try:
        info = fcntl.ioctl(descriptor, _BTRFS_IOC_FS_INFO, bytes(_BTRFS_INFO_BYTES))
    finally:
        os.close(descriptor)
    return UUID(bytes=info[_BTRFS_UUID])
