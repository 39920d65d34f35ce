"""Answers what a volume supports, which file system it is, and which disks it lies on."""

from __future__ import annotations

import os
import zlib
from dataclasses import dataclass
from pathlib import Path

from storage_nodes.volumes import block_devices, mounts
from storage_nodes.volumes.features import Capabilities, capabilities
from storage_nodes.volumes.scratch import entries

__all__ = ["VOLATILE_KINDS", "Capabilities", "Volume", "capabilities", "describe", "entries"]

_LOCAL = frozenset({"ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs"})
VOLATILE_KINDS = frozenset({"tmpfs", "ramfs", "overlay"})
_NO_FLUSHES = frozenset({"nobarrier", "barrier=0", "fsync_mode=nobarrier", "nostrictsync"})
_UNSAFE_ON_NFS = frozenset({"soft", "softerr", "nolock", "local_lock=all", "local_lock=flock"})


@dataclass(frozen=True, kw_only=True)
class Volume:
    """A mounted file system. `identity` and `disks` are empty if they are unknown."""

    kind: str
    mount_point: Path
    identity: str = ""
    disks: tuple[str, ...] = ()
    # Equal for the volumes of this host that share their free space, until the next boot.
    device: int = 0
    # Mount options that turn off the flushes, retries or locks which the store relies on.
    unsafe_options: tuple[str, ...] = ()

    @property
    def is_local(self) -> bool:
        """Whether it is one of the kernel's own file systems for disks."""
        return self.kind in _LOCAL

    @property
    def is_volatile(self) -> bool:
        """Whether its files end with a reboot or with their container."""
        return self.kind in VOLATILE_KINDS

    @property
    def syncs_directories(self) -> bool:
        """Whether the fsync of a directory is known to suffice. FUSE may ignore it silently."""
        return self.is_local or self.is_volatile

    @property
    def takes_read_advice(self) -> bool:
        """Whether POSIX_FADV_WILLNEED is known to fill its cache. ZFS has a cache of its own."""
        return self.is_local and self.kind != "zfs"

    @property
    def overwrites_in_place(self) -> bool:
        """Whether writing a block again needs no commit of its journal, unlike the first write."""
        return self.kind in ("ext3", "ext4", "xfs")

    @property
    def unsafe_options_text(self) -> str:
        """A sentence that names `unsafe_options`."""
        options = ", ".join(self.unsafe_options)
        return f"{self.mount_point} has mount options that put data at risk: {options}."

    @property
    def text(self) -> str:
        """One line, such as `ext4 at /data, on sda`."""
        disks = ", ".join(self.disks) or "an unknown disk"
        return f"{self.kind or 'an unknown file system'} at {self.mount_point}, on {disks}"


def describe(path: Path) -> Volume:
    """The volume that a responsive path is on, or would be on if it were created."""
    mount = mounts.mount_of(Path(os.path.realpath(path)), mounts.table())
    unsafe = _UNSAFE_ON_NFS if mount.kind.startswith("nfs") else _NO_FLUSHES
    return Volume(
        kind=mount.kind,
        mount_point=mount.point,
        identity=mounts.file_system_id(path),
        disks=block_devices.disks_of(mount),
        device=_device(mount),
        unsafe_options=tuple(one for one in mount.file_system_options.split(",") if one in unsafe),
    )


def _device(mount: mounts.Mount) -> int:
    """Unlike `st_dev`, it is the same for all btrfs subvolumes and for all datasets of a pool."""
    if mount.kind == "zfs":
        return 1 << 48 | zlib.crc32(os.fsencode(block_devices.zfs_pool(mount)))
    major, _, minor = mount.device.partition(":")
    return os.makedev(int(major or 0), int(minor or 0))
