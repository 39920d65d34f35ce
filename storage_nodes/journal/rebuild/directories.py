"""Drives as directories: owned for the length of a rebuild, their files read, never changed.

Here: which directories are drives of one cluster, what files they hold, whether those are whole,
hard links into quarantine and out of the trash. Not here: what the files mean to the database.

The lock of each drive is held: no node daemon serves it meanwhile. Names are made in `quarantine/`,
and under `shards/` for a new pack and for what is taken back from the trash; no name is removed.
"""

from __future__ import annotations

import json
import os
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID

from objstore_core.base.errors import ConfigurationError, StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably, sync_directory
from storage_nodes.formats.shard_file import HEADER_SIZE, footer_size, parse_footer
from storage_nodes.formats.shard_file import parse_header as parse_shard_header
from storage_nodes.formats.shard_name import (
    BACKUPS,
    JOURNAL,
    SHARDS,
    BackupName,
    FileName,
    JournalName,
    ShardName,
    parse_name,
)
from storage_nodes.journal.rebuild.spool import Spool
from storage_nodes.node import history_mark, trash
from storage_nodes.node.disk import CWD, Disk, OwnedFd
from storage_nodes.node.folders import Folders
from storage_nodes.node.identity import IDENTITY, DriveLocked, DriveRefused, lock, read_identity
from storage_nodes.node.naming import Naming
from storage_nodes.node.quarantine import QUARANTINE, Quarantine
from storage_nodes.volumes import volume


@dataclass(frozen=True, slots=True)
class FoundShard:
    """One shard file that is what its name says; `segment_size` is 0 where it does not tell."""

    name: ShardName
    layout: str
    needed: int
    parity: int
    cell_size: int
    size: int
    segment_size: int
    stored_size: int | None = None  # of a compressed segment


class Directory:
    """One drive."""

    def __init__(self, path: Path, cluster: UUID | None) -> None:
        self.path = path
        self._root = OwnedFd(Disk().open_folder(str(path), root=CWD))
        self.cluster = cluster or _cluster_of(path)
        identity = read_identity(self._root.fd, self.cluster)
        self.drive = identity.drive
        self._lock = lock(self._root.fd)
        is_trusted = volume.describe(path).syncs_directories
        self._naming = Naming(Disk(), self._root, trusts_directory_sync=is_trusted)
        self._quarantine = Quarantine(self._root, Folders(Disk(), self._root), self._naming)
        self.shards = Spool(FoundShard)
        self.trashed: dict[ShardName, Path] = {}
        # Names of files that are not what they should be, and why.
        self.damaged: dict[str, str] = {}

    def journal(self) -> list[JournalName]:
        """Every file of the journal, whole or not."""
        return sorted(
            name for _, name in self._named(self.path / JOURNAL) if isinstance(name, JournalName)
        )

    def can_list_journal(self) -> bool:
        """`journal` finds no files in a folder that cannot be read."""
        try:
            with suppress(FileNotFoundError):
                os.listdir(self.path / JOURNAL)
        except OSError:
            return False
        return True

    def backups(self) -> list[str]:
        """The names of the files of database backups."""
        named = self._named(self.path / BACKUPS)
        return [str(name) for _, name in named if isinstance(name, BackupName)]

    def purged_until(self) -> float | None:
        """The Unix time after which all that was trashed is still there; None: all of it is."""
        return trash.purged_until(self.path)

    def mark(self) -> history_mark.Mark | None:
        """The newest database history that wrote to the drive."""
        return history_mark.read(self._root.fd)

    def survey(self) -> None:
        """Look at the header and the footer of every shard, and at the trash."""
        shards = Spool(FoundShard)
        for parent in sorted(strict_paths.glob(self.path / SHARDS, "??")):
            for folder in sorted(strict_paths.glob(parent, "??")):
                for path, name in self._named(folder):
                    if isinstance(name, ShardName) and (found := self._look_at(path, name)):
                        shards.append(found)
        self.shards = shards
        # What an earlier recovery could not place may be known to this one.
        for folder in sorted(strict_paths.glob(self.path / QUARANTINE, "*")):
            for path, name in self._named(folder):
                if isinstance(name, ShardName):
                    self.trashed[name] = path
        for path, name in self._named(self.path / "trash", prefix=True):
            if isinstance(name, ShardName):
                self.trashed[name] = path

    def file(self, name: FileName) -> Path:
        return self.path / name.path

    def quarantine(self, name: ShardName, reason: str) -> bool:
        """Keep these bytes whatever becomes of the name; False where the drive takes no writes."""
        try:
            return self._quarantine.add(name, reason)
        except OSError:
            return False

    def restore(self, name: ShardName) -> FoundShard | None:
        """Give a trashed shard that is still needed its name back; None where it is of no use."""
        try:
            self._make_folders(name)
            with suppress(FileExistsError):
                self._naming.link_or_copy(str(self.trashed[name].absolute()), name.path)
            for each in self.file(name).parents[:3]:  # both levels below `shards` may be new
                sync_directory(each)
        except OSError:
            return None
        return self._look_at(self.file(name), name)

    def publish(self, name: ShardName, content: bytes) -> FoundShard | None:
        """Write a new shard durably, and read it back. None if the drive cannot take it."""
        try:
            self._make_folders(name)
            replace_durably(self.file(name), content, like=(self.path / IDENTITY).stat())
            for each in self.file(name).parents[1:4]:
                sync_directory(each)
            is_intact = self.file(name).read_bytes() == content
        except OSError:
            return None
        return self._look_at(self.file(name), name) if is_intact else None

    def _make_folders(self, name: ShardName) -> None:
        """They belong to the drive's owner, even if root runs the recovery."""
        owner = (self.path / IDENTITY).stat()
        for folder in reversed(self.file(name).parents[:3]):
            with suppress(FileExistsError):
                folder.mkdir()
                with suppress(OSError):  # only root may, and not on every file system
                    os.chown(folder, owner.st_uid, owner.st_gid)

    def _look_at(self, path: Path, name: ShardName) -> FoundShard | None:
        try:
            return _examine(path, name, self.cluster)
        except (StoreError, OSError) as why:
            self.damaged[str(name)] = str(why)
            return None

    def _named(self, folder: Path, *, prefix: bool = False) -> Iterator[tuple[Path, FileName]]:
        try:
            listed = sorted(os.listdir(folder))
        except FileNotFoundError:
            return
        except OSError as why:
            self.damaged[str(folder.relative_to(self.path))] = str(why)
            return
        for text in listed:
            with suppress(ValueError):
                yield folder / text, parse_name(text.partition("-")[2] if prefix else text)


def open_all(paths: Sequence[Path]) -> tuple[list[Directory], dict[Path, str]]:
    """The drives at these paths, and why others are none. All are of the cluster most belong to."""
    found: list[Directory] = []
    refused: dict[Path, str] = {}
    cluster = _cluster_of_most(paths)
    for path in paths:
        try:
            found.append(Directory(path.absolute(), cluster))
        except DriveLocked as why:
            raise ConfigurationError(f"{path}: {why} Stop its node first.") from None
        except DriveRefused as why:
            refused[path] = str(why)
        except OSError as why:
            refused[path] = why.strerror or str(why)
    return found, refused


@contextmanager
def opened(paths: Sequence[Path]) -> Iterator[list[Directory]]:
    """The drives at these paths, unlocked after the block even if a traceback has the list."""
    found = open_all(paths)[0]
    try:
        yield found
    finally:
        found.clear()


def survey(directories: Sequence[Directory]) -> None:
    """Look at all drives, each in a thread of its own."""
    with ThreadPoolExecutor(max(1, len(directories))) as pool:
        for _ in pool.map(lambda directory: directory.survey(), directories):
            pass


def _examine(path: Path, name: ShardName, cluster: UUID) -> FoundShard:
    """Header and footer only: the blocks are for readers and for `cluster verify`."""
    with path.open("rb") as file:
        size = os.fstat(file.fileno()).st_size
        header = parse_shard_header(file.read(HEADER_SIZE))
        if header.name != name or header.cluster != cluster:
            raise ConfigurationError(f"the header belongs to {header.name}")
        segment_size = 0
        if header.layout == "coded":
            # The footer's length follows from the payload's: at most a few bytes are read in vain.
            length = min(size - HEADER_SIZE, footer_size(size))
            file.seek(size - length)
            footer = parse_footer(file.read(length), name, size)
            segment_size = footer.segment_size
    return FoundShard(
        name=name,
        layout=header.layout,
        needed=header.needed,
        parity=header.parity,
        cell_size=header.cell_size,
        size=size,
        segment_size=header.unpacked_size or segment_size,
        stored_size=segment_size if header.unpacked_size else None,
    )


def _cluster_of_most(paths: Sequence[Path]) -> UUID | None:
    told: Counter[UUID] = Counter()
    for path in paths:
        with suppress(DriveRefused, OSError):
            told[_cluster_of(path)] += 1
    return told.most_common(1)[0][0] if told else None


def _cluster_of(path: Path) -> UUID:
    """Which cluster the drive says it belongs to."""
    try:
        return UUID(json.loads((path / IDENTITY).read_text())["cluster"])
    except FileNotFoundError:
        raise DriveRefused("No identity file: the drive is unmounted or unformatted.") from None
    except ValueError, KeyError, TypeError:
        raise DriveRefused("The identity file is damaged.") from None
