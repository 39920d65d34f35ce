"""Measures the files of a drive or a home directory by kind, as `du` would. It blocks."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from time import monotonic
from typing import TypedDict

from objstore_core.base.config import config
from storage_nodes.node.disk import available_bytes
from storage_nodes.node.identity import IDENTITY

# For the shards of one drive, and for any other entry.
SAMPLE_S, LIMIT_S = 0.5, 3.0
_KINDS = {name: name for name in ("shards", "trash", "journal", "backups", "quarantine", "logs")}


class Use(TypedDict):
    """One entry of the directory, and its file system. Nodes of one host may report the same."""

    kind: str
    bytes: int
    estimated: bool
    device: int
    inode: int
    size: int
    used: int
    free: int  # above the reserve


def measure(directory: Path) -> tuple[list[Use], bool]:
    """The entries, and whether all files were counted. Drives below the directory are left out."""
    walk, found = _Walk(), []
    # Shards come first, because the quarantine has further links to them.
    for name in sorted(walk.names(directory), key=lambda name: name != "shards"):
        with walk.noting_errors():
            path = directory / name
            status, disk = path.stat(), os.statvfs(path)
            size_bytes = walk.sample(path) if name == "shards" else walk.total(path, status)
            reserve_bytes = config().nodes.reserve(disk.f_blocks * disk.f_frsize)
            found.append(
                Use(
                    kind="database" if name == "postgresql" else _KINDS.get(name, "other"),
                    bytes=size_bytes,
                    estimated=walk.is_estimated,
                    device=status.st_dev,
                    inode=status.st_ino,
                    size=disk.f_blocks * disk.f_frsize,
                    used=(disk.f_blocks - disk.f_bfree) * disk.f_frsize,
                    free=max(0, available_bytes(disk) - reserve_bytes),
                )
            )
    return found, walk.is_complete


class _Walk:
    def __init__(self) -> None:
        self.is_estimated = False
        self.is_complete = True
        self._linked: set[int] = set()

    @contextmanager
    def noting_errors(self) -> Iterator[None]:
        try:
            yield
        except FileNotFoundError:
            pass  # deleted meanwhile
        except OSError as error:
            self.is_complete &= str(error.filename).endswith("/lost+found")

    def names(self, directory: Path) -> list[str]:
        names: list[str] = []
        with self.noting_errors():
            names += os.listdir(directory)
        return names

    def sample(self, shards: Path) -> int:
        """Shards are spread evenly over their folders, so some of those stand for all."""
        names, size_bytes, until = self.names(shards), 0, monotonic() + SAMPLE_S
        for count, name in enumerate(names):
            if count >= 8 and size_bytes > 1 << 30 and monotonic() > until:
                self.is_estimated = True
                return size_bytes * len(names) // count
            with self.noting_errors():
                size_bytes += self.total(shards / name, (shards / name).lstat())
        return size_bytes

    def total(self, root: Path, first: os.stat_result) -> int:
        size_bytes, left, until = 0, [str(root)], monotonic() + LIMIT_S
        while left and monotonic() < until:
            with self.noting_errors():
                status = first if (path := left.pop()) == str(root) else os.lstat(path)
                if status.st_dev != first.st_dev or status.st_ino in self._linked:
                    continue
                size_bytes += status.st_blocks * 512
                if stat.S_ISDIR(status.st_mode):
                    if IDENTITY not in (names := os.listdir(path)):
                        left += (f"{path}/{name}" for name in names)
                elif status.st_nlink > 1:
                    self._linked.add(status.st_ino)
        self.is_complete &= not left
        return size_bytes
