"""Trashed shards of a drive: out of the way, restorable for a while, then unlinked.

Promise: a shard is under its name, or in the trash, or was unlinked on purpose; a crash between
any two steps leaves it in one of the first two.
"""

import os
import re
import threading
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from objstore_core.base import clock, clock_jumps, failpoints
from storage_nodes.formats.shard_name import FileName, ShardName, parse_name
from storage_nodes.node.disk import Disk, OwnedFd
from storage_nodes.node.folders import Folders
from storage_nodes.node.naming import COPY_SUFFIX, Naming, NoSpaceToCopy, SourceUnreadable

FOLDER = "trash"
# An empty file. Its modification time is when the newest shard that was purged had been trashed.
PURGED = "trash.purged"
_ENTRY = re.compile(r"([0-9]{1,16})-(.+)", re.ASCII)

_renamed = failpoints.declare(
    "node.trash.renamed", point="C13", doc="shard renamed into the trash, folders not yet durable"
)
_durable = failpoints.declare(
    "node.trash.durable", point="C13", doc="shard durably in the trash, what follows not done"
)
_before_unlink = failpoints.declare(
    "node.trash.before_unlink", point="C13", doc="about to unlink a trashed shard for good"
)


@dataclass(frozen=True, slots=True)
class _Entry:
    """`size_bytes` is None for what was found at start and has not been looked at."""

    name: FileName
    at_ms: int
    size_bytes: int | None
    # When this process first saw it, by the monotonic clock, and how old it seemed then.
    seen_at: float = field(default_factory=clock.monotonic)
    seen_age_s: float = 0.0
    # Its bytes are in other files. This is not stored, so a restart errs towards keeping it.
    is_replaced: bool = False

    @property
    def serves_restores(self) -> bool:
        return isinstance(self.name, ShardName) and not self.is_replaced

    def age_s(self, *, trusts_downtime: bool) -> float:
        """A jump of the clock while this process runs does not count."""
        watched_s = max(0.0, clock.monotonic() - self.seen_at)
        earlier_s = min(self.seen_age_s, clock.timestamp() - self.at_ms / 1000 - watched_s)
        is_proven = trusts_downtime or watched_s >= clock_jumps.wait_s(earlier_s)
        return watched_s + (max(0.0, earlier_s) if is_proven else 0.0)

    @property
    def path(self) -> str:
        return f"{FOLDER}/{self.at_ms:013d}-{self.name}"


class Trash:
    """The trash of one presence of a drive. OSErrors are the caller's to judge."""

    def __init__(
        self, disk: Disk, root: OwnedFd, folders: Folders, naming: Naming | None = None
    ) -> None:
        self._disk = disk
        self._root = root
        self._folders = folders
        self._naming = naming or Naming(disk, root)
        self._partial_copies: list[str] = []
        self._lock = threading.Lock()
        self._entries: dict[FileName, _Entry] = {}
        # Shards whose copy did not fit spend their trash period under their own names.
        self._waiting: dict[FileName, _Entry] = {}
        self._expired: set[FileName] = set()
        # Of those that were looked at. Read without the lock, which an unlink may hold for long.
        self.size_bytes = 0
        self._purged_ms = 0
        with suppress(OSError):
            self._purged_ms = os.stat(PURGED, dir_fd=root.fd).st_mtime_ns // 1_000_000
        # Nothing is made here: a fenced drive must be served for reading as it is. Nor are files
        # looked at: there may be very many, and nobody can read the drive until this is done.
        for text in sorted(_names(root.fd)):
            self._adopt(text)

    @property
    def purged_until(self) -> float | None:
        """As the function of this name, without touching the disk."""
        return self._purged_ms / 1000 or None

    def measure(self) -> None:
        """Look at what was found at start."""
        with self._lock:
            while self._partial_copies:
                with suppress(FileNotFoundError):
                    self._disk.unlink(self._partial_copies.pop(), root=self._root.fd)
            unseen = [entry for entry in self._entries.values() if entry.size_bytes is None]
        for entry in unseen:
            size_bytes = self._size_of(entry.path)
            with self._lock:
                if self._entries.get(entry.name) is entry:
                    self._entries[entry.name] = replace(entry, size_bytes=size_bytes)
                    self.size_bytes += size_bytes

    def find(self, name: FileName) -> str | None:
        """Where the trash keeps `name`."""
        with self._lock:
            entry = self._entries.get(name)
        return entry.path if entry else None

    def put(self, name: FileName, *, is_replaced: bool = False) -> bool:
        """Move a published shard here, durably; False when there is none.

        Raises `NoSpaceToCopy` if it has to stay where it is. The caller tries again later.
        """
        # Nothing is moved into a folder that a power cut could take away.
        self._folders.make_durable(FOLDER)
        with self._lock:
            entry = self._entry(name, is_replaced=is_replaced)
            if entry is None:
                return False
            try:
                self._naming.move(name.path, entry.path)
            except NoSpaceToCopy:
                if name not in self._expired:
                    self._waiting.setdefault(name, entry)
                    raise
                self._disk.unlink(name.path, root=self._root.fd)
                self._record_purge(entry.at_ms)
            else:
                self._enter(entry)
            self._waiting.pop(name, None)
            self._expired.discard(name)
        _renamed.hit()
        # First where it went, then where it came from: in between it has two names, never none.
        self._folders.sync(FOLDER)
        self._folders.sync(name.folder)
        _durable.hit()
        return True

    def supplant(self, name: FileName, by: str) -> None:
        """The durable file at the path `by` takes over the name, and what had it is here from then
        on. The name leads to one of the two whenever a crash comes; to `by` durably once the name's
        folder is synced.
        """
        self._folders.make_durable(FOLDER)
        with self._lock:
            entry = self._entry(name)
            if entry is not None and not self._are_one(name.path, by):
                # A shard that cannot be read, and so not copied, must still be repaired.
                with suppress(SourceUnreadable):
                    self._naming.link_or_copy(name.path, entry.path)
                    self._enter(entry)
                self._folders.sync(FOLDER)
                _durable.hit()
            self._naming.move(by, name.path)

    def restore(self, name: FileName) -> bool:
        """Give a trashed shard its name back, durably; False when it is nowhere."""
        with self._lock:
            entry = self._entries.get(name)
            if entry is None:
                return _exists(name.path, self._root)
            self._folders.open(name.folder)
            # It exists when a crash came between this link and the unlink below.
            with suppress(FileExistsError):
                self._naming.link_or_move(entry.path, name.path)
            self._folders.sync(name.folder)
            with suppress(FileNotFoundError):
                self._disk.unlink(entry.path, root=self._root.fd)
            self._forget(entry)
        self._folders.sync(FOLDER)
        return True

    def unlink_older(self, than_s: float, *, trusts_downtime: bool = True) -> int:
        """Delete what has lain here for so long; how many files.

        Without `trusts_downtime`, the time before this process started counts only once the clock
        has proved steady. That is for callers who cannot ask the database about jumps.
        """
        with self._lock:
            entries = list(self._entries.values())
            self._expired.update(
                name
                for name, entry in self._waiting.items()
                if entry.age_s(trusts_downtime=False) >= than_s
            )
        old = [entry for entry in entries if entry.age_s(trusts_downtime=trusts_downtime) >= than_s]
        return sum(self._unlink_if_there(entry) is not None for entry in old)

    def shrink(self, *, at_most: int, but_at_least: int = 0) -> int:
        """Delete replaced files and then the oldest, until at most `at_most` bytes are left and
        `but_at_least` bytes were freed; how many bytes were freed."""
        freed = 0
        if self._waiting:
            self._expire_waiting(at_most - self.size_bytes, but_at_least - self.size_bytes)
        if self.size_bytes <= at_most and not but_at_least:
            return freed
        with self._lock:
            entries = sorted(self._entries.values(), key=lambda e: (e.serves_restores, e.at_ms))
        for entry in entries:
            if self.size_bytes <= at_most and freed >= but_at_least:
                break
            freed += self._unlink_if_there(entry) or 0
        return freed

    def shrink_replaced(self, at_most: int) -> None:
        """Limit the bytes of the files that no restore needs."""
        if self.size_bytes <= at_most:
            return
        with self._lock:
            entries = [one for one in self._entries.values() if not one.serves_restores]
        left_bytes = sum(one.size_bytes or 0 for one in entries)
        for entry in sorted(entries, key=lambda one: one.at_ms):
            if left_bytes > at_most:
                left_bytes -= self._unlink_if_there(entry) or 0

    def _expire_waiting(self, room_bytes: int, needed_bytes: int) -> None:
        """Let the next `put` unlink what the trash would not have kept either."""
        with self._lock:
            waiting_bytes = sum(entry.size_bytes or 0 for entry in self._waiting.values())
            excess_bytes = max(needed_bytes, waiting_bytes - room_bytes)
            for name, entry in self._waiting.items():
                if excess_bytes > 0:
                    self._expired.add(name)
                    excess_bytes -= entry.size_bytes or 0

    def _entry(self, name: FileName, *, is_replaced: bool = False) -> _Entry | None:
        """Where the file of that name goes now; None when there is none."""
        try:
            found = os.stat(name.path, dir_fd=self._root.fd)
        except FileNotFoundError:
            return None
        older = self._entries.get(name)
        at_ms = max(int(clock.timestamp() * 1000), older.at_ms + 1 if older else 0)
        return _Entry(name, at_ms, found.st_blocks * 512, is_replaced=is_replaced)

    def _enter(self, entry: _Entry) -> None:
        """Of one name the newest is kept."""
        older = self._entries.get(entry.name)
        if older is not None:
            self._unlink(older)
        self._entries[entry.name] = entry
        self.size_bytes += entry.size_bytes or 0

    def _size_of(self, path: str) -> int:
        try:
            return os.stat(path, dir_fd=self._root.fd).st_blocks * 512
        except FileNotFoundError:
            return 0

    def _unlink_if_there(self, entry: _Entry) -> int | None:
        """Its size; None when it has gone meanwhile. Others get the lock between two of them."""
        size_bytes = self._size_of(entry.path) if entry.size_bytes is None else entry.size_bytes
        with self._lock:
            now = self._entries.get(entry.name)
            is_there = now is not None and now.at_ms == entry.at_ms and self._unlink(now)
            if is_there and entry.serves_restores:
                self._record_purge(entry.at_ms)
            if is_there and isinstance(entry.name, ShardName):
                self._folders.remove_if_empty(entry.name.folder)
        return size_bytes if is_there else None

    def _record_purge(self, at_ms: int) -> None:
        """Only a restore's report reads it, so a failure is no reason to fence the drive."""
        if at_ms <= self._purged_ms:
            return
        with suppress(OSError):
            with suppress(FileNotFoundError):
                recorded_ns = os.stat(PURGED, dir_fd=self._root.fd).st_mtime_ns
                at_ms = max(at_ms, recorded_ns // 1_000_000)
            flags = os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC
            file = OwnedFd(os.open(PURGED, flags, 0o600, dir_fd=self._root.fd))
            os.utime(file.fd, ns=(at_ms * 1_000_000, at_ms * 1_000_000))
            self._purged_ms = at_ms

    def _are_one(self, path: str, other: str) -> bool:
        return os.path.samestat(
            os.stat(path, dir_fd=self._root.fd), os.stat(other, dir_fd=self._root.fd)
        )

    def _unlink(self, entry: _Entry) -> bool:
        _before_unlink.hit()
        self._forget(entry)
        try:
            self._disk.unlink(entry.path, root=self._root.fd)
        except FileNotFoundError:
            return False
        return True

    def _forget(self, entry: _Entry) -> None:
        del self._entries[entry.name]
        self.size_bytes -= entry.size_bytes or 0

    def _adopt(self, text: str) -> None:
        """Take up an entry found at start; strangers in the folder are left alone."""
        match = _ENTRY.fullmatch(text)
        if match and text.endswith(COPY_SUFFIX):
            self._partial_copies.append(f"{FOLDER}/{text}")
            return
        try:
            name = parse_name(match[2]) if match else None
        except ValueError:
            name = None
        if match is None or name is None:
            return
        at_ms = int(match[1])
        entry = _Entry(name, at_ms, None, seen_age_s=clock.timestamp() - at_ms / 1000)
        if entry.path != f"{FOLDER}/{text}":
            return
        self._enter(entry)


def purged_until(drive: Path) -> float | None:
    """The Unix time after which all that the drive trashed is still there; None: all of it is."""
    try:
        return (drive / PURGED).stat().st_mtime
    except FileNotFoundError:
        return None


def _names(root: int) -> list[str]:
    try:
        fd = OwnedFd(os.open(FOLDER, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC, dir_fd=root))
    except FileNotFoundError:
        return []
    return os.listdir(fd.fd)


def _exists(path: str, root: OwnedFd) -> bool:
    try:
        os.stat(path, dir_fd=root.fd)
    except FileNotFoundError:
        return False
    return True
