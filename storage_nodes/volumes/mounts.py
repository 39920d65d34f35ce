"""Tells a disk that is not mounted from a new, empty one."""

from __future__ import annotations

import fcntl
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore_core.base.io import strict_paths
from storage_nodes.volumes import scratch

FSTAB = Path("/etc/fstab")
UNITS = Path("/etc/systemd/system")
TABLE = Path("/proc/self/mountinfo")
# These derive `f_fsid` from their UUID. Others use the device number, which a reboot may change.
_STABLE_FSID = {"ext2", "ext3", "ext4", "btrfs", "zfs", "bcachefs", "tmpfs"}
# A container engine binds these files from its own directory on the host's system disk.
_SYSTEM_MOUNTS = {Path("/"), Path("/etc/hosts"), Path("/etc/hostname")}
_NETWORK = {"nfs", "nfs4", "cifs", "smb3"}
_XFS_IOC_FSGEOMETRY_V1, _XFS_GEOMETRY_BYTES, _XFS_UUID = 0x80705864, 112, slice(64, 80)


@dataclass(frozen=True)
class Mount:
    """`root` is the directory of the file system that appears at `point`."""

    point: Path
    root: Path
    device: str = ""
    options: str = ""
    kind: str = ""
    source: str = ""
    file_system_options: str = ""


@dataclass(frozen=True)
class Position:
    """A real path, its mount point, and its path within its own file system."""

    path: str
    mount: str
    inner: str
    # These are empty and None if they are unknown.
    file_system: str = ""
    is_on_system_disk: bool | None = None

    @classmethod
    def of(cls, path: Path) -> Position:
        """Where the path is now, or would be if it were created."""
        real, mounts = Path(os.path.realpath(path)), table()
        mount = mount_of(real, mounts)
        inner = mount.root / real.relative_to(mount.point)
        system = {mount_of(point, mounts).device for point in _SYSTEM_MOUNTS}
        is_system = mount.device in system if mount.device else None
        return cls(str(real), str(mount.point), str(inner), file_system_id(real), is_system)

    def is_unmounted(self) -> bool:
        """Whether the path now leads to the directory below its former file system."""
        return self.is_uncovered_at(Position.of(Path(self.path)))

    def is_uncovered_at(self, now: Position) -> bool:
        """Whether `now` is a bare mount point, and neither this disk nor a new one."""
        if now.path != self.path:
            return False
        if len(now.mount) != len(self.mount):
            return len(now.mount) < len(self.mount)
        if not now.root():
            return False  # a whole file system is mounted there
        # In a container, the path is a bind mount whether or not the host has mounted the disk.
        if now.is_on_system_disk and self.is_on_system_disk is False:
            return True
        if now.inner == self.inner:
            return False
        is_other_file_system = self.file_system not in ("", now.file_system)
        if is_other_file_system and now.is_on_system_disk:
            return True
        return not _are_siblings(self.root(), now.root())

    def root(self) -> tuple[str, ...]:
        """The names of the directory that is mounted, within its file system."""
        names = Path(self.inner).parts[1:]
        return names[: len(names) - len(Path(self.path).relative_to(self.mount).parts)]


def _are_siblings(one: tuple[str, ...], other: tuple[str, ...]) -> bool:
    """Whether two directories differ as two volumes of a container engine do."""
    differences = sum(left != right for left, right in zip(one, other, strict=False))
    return len(one) == len(other) > 2 and one[0] == other[0] and differences == 1


def table() -> list[Mount]:
    """This process's mounts, in the order of mounting. No disk is touched."""
    found = []
    for line in TABLE.read_bytes().splitlines():
        row = [_unescape(field) for field in line.split(b" ")]
        of_file_system = row[row.index("-", 6) + 1 :][:3]
        found.append(Mount(Path(row[4]), Path(row[3]), row[2], row[5], *of_file_system))
    return found


def mount_of(path: Path, mounts: list[Mount]) -> Mount:
    """The mount that holds a real path."""
    above = [one for one in reversed(mounts) if path.is_relative_to(one.point)]
    return max(above, key=lambda one: len(one.point.parts), default=Mount(Path("/"), Path("/")))


def is_on_empty_disk(path: Path, before: Position | None) -> bool:
    """Whether the path is on a mounted file system that holds nothing but the way to it."""
    real = Path(os.path.realpath(path))
    mount = mount_of(real, table())
    if before.is_unmounted() if before else mount.root != Path("/"):
        return False
    place = mount.point
    try:
        for name in (*real.relative_to(place).parts, ""):
            if scratch.entries(place) - {name}:
                return False
            place /= name
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return True


def missing_from_fstab(path: Path) -> str:
    """A mount point above the path that fstab or systemd lists, but that has nothing mounted."""
    real = Path(os.path.realpath(path))
    mounted = mount_of(real, table()).point
    for point in map(Path, _configured_points()):
        if real.is_relative_to(point) and mounted in point.parents:
            return str(point)
    return ""


def _configured_points() -> Iterator[str]:
    with suppress(OSError):
        for fields in map(bytes.split, FSTAB.read_bytes().splitlines()):
            if len(fields) > 2 and not fields[0].startswith(b"#"):
                yield _unescape(fields[1])
    with suppress(OSError):
        # An enabled mount or automount unit has a link in a folder such as local-fs.target.wants.
        for unit in strict_paths.glob(UNITS, "*/*mount"):
            with suppress(OSError):
                yield from re.findall(r"(?m)^\s*Where\s*=\s*(.*\S)", os.fsdecode(unit.read_bytes()))


def file_system_id(path: Path) -> str:
    """Identifies the file system mounted at or above the path, across reboots; empty if unknown.

    Each mounted btrfs subvolume and each ZFS dataset has its own. The path must be responsive.
    """
    mount = mount_of(Path(os.path.realpath(path)), table())
    if mount.kind in _NETWORK:
        return mount.source
    try:
        if mount.kind == "xfs":
            return _xfs_uuid(mount.point)
        number = os.statvfs(mount.point).f_fsid if mount.kind in _STABLE_FSID else 0
    except OSError:
        return ""
    return f"{number:016x}" if number else ""


def _xfs_uuid(point: Path) -> str:
    descriptor = os.open(point, os.O_RDONLY)
    try:
        geometry = fcntl.ioctl(descriptor, _XFS_IOC_FSGEOMETRY_V1, bytes(_XFS_GEOMETRY_BYTES))
    finally:
        os.close(descriptor)
    return geometry[_XFS_UUID].hex()


def _unescape(field: bytes) -> str:
    return os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda m: bytes([int(m[1], 8)]), field))
