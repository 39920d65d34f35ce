"""Tells a disk that is not mounted from a new, empty one."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from pathlib import Path

TABLE = Path("/proc/self/mountinfo")


@dataclass(frozen=True)
class Mount:
    """`root` is the directory of the file system that appears at `point`."""

    point: Path
    root: Path
    device: str = ""
    options: str = ""


@dataclass(frozen=True)
class Position:
    """A real path, its mount point, and its path within its own file system."""

    path: str
    mount: str
    inner: str

    @classmethod
    def of(cls, path: Path) -> Position:
        """Where the path is now, or would be if it were created."""
        real = Path(os.path.realpath(path))
        mount = mount_of(real, table())
        return cls(str(real), str(mount.point), str(mount.root / real.relative_to(mount.point)))

    def is_unmounted(self) -> bool:
        """Whether the path now leads to the directory below its former file system.

        In a container the path is a bind mount either way, but that of an unmounted disk shows the
        host's mount point in its root.
        """
        now = Position.of(Path(self.path))
        if now.path != self.path:
            return False
        if len(now.mount) != len(self.mount):
            return len(now.mount) < len(self.mount)
        return now.inner != self.inner and now.inner.endswith(self.inner.rstrip("/"))


def table() -> list[Mount]:
    """This process's mounts, in the order of mounting. No disk is touched."""
    rows = (line.split(b" ") for line in TABLE.read_bytes().splitlines())
    return [
        Mount(_unescape(row[4]), _unescape(row[3]), row[2].decode(), row[5].decode())
        for row in rows
    ]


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
            if set(os.listdir(place)) - {name, "lost+found"}:
                return False
            place /= name
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return True


def _unescape(field: bytes) -> Path:
    return Path(os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda m: bytes([int(m[1], 8)]), field)))
