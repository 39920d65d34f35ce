"""Answers what a volume supports, which file system it is, and which disks it lies on."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

from storage_nodes.volumes import block_devices, mounts
from storage_nodes.volumes.features import Capabilities, capabilities
from storage_nodes.volumes.scratch import entries

__all__ = ["Capabilities", "Volume", "capabilities", "describe", "entries"]


@dataclass(frozen=True, kw_only=True)
class Volume:
    """A mounted file system. `identity` and `disks` are empty if they are unknown."""

    kind: str
    mount_point: Path
    identity: str = ""
    disks: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """One line, such as `ext4 at /data, on sda`."""
        disks = ", ".join(self.disks) or "an unknown disk"
        return f"{self.kind or 'an unknown file system'} at {self.mount_point}, on {disks}"


def describe(path: Path) -> Volume:
    """The volume that a responsive path is on, or would be on if it were created."""
    mount = mounts.mount_of(Path(os.path.realpath(path)), mounts.table())
    return Volume(
        kind=mount.kind,
        mount_point=mount.point,
        identity=mounts.file_system_id(path),
        disks=block_devices.disks_of(mount),
    )
