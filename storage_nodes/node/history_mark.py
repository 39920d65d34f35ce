"""The newest database history that wrote to a drive, and the permission to remove files there.

A marked drive removes nothing unless a database that covers its mark has said so within the last
minute. See docs/formats/node-protocol.md.
"""

from __future__ import annotations

import os
import threading
from contextlib import suppress
from uuid import NAMESPACE_OID, UUID, uuid5

import msgspec

from objstore_core.base.clock import monotonic
from storage_nodes.node.disk import Disk, OwnedFd

FILE = "history.json"
VERSION = 1
PERMISSION_S = 60.0
# The position in a mark for commits that cannot be read. Only an operator gives them up.
UNREADABLE = -1
_REREAD_EVERY_S = 3600.0
_DRAFT = f"{FILE}.new"
_MAX_BYTES = 4096


class Mark(msgspec.Struct, frozen=True, kw_only=True):
    """`position` and `journaled` are transaction ids of that history."""

    version: int = VERSION
    history: UUID
    position: int
    # The journal at that time, if it had a snapshot, and how far its files reached.
    lineage: UUID | None = None
    journaled: int = 0


class MarkRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The body of the operation `mark`. Without a new `mark`, it only holds removals."""

    seen: Mark | None
    mark: Mark | None
    may_remove: bool


def read(root: int) -> Mark | None:
    """The mark of the drive whose directory is open as `root`; None if it was never marked.

    A file that is damaged, or of a newer format, counts as the mark of an unknown history.
    """
    content = b""
    try:
        file = OwnedFd(os.open(FILE, os.O_RDONLY | os.O_CLOEXEC, dir_fd=root))
        with suppress(OSError):
            os.posix_fadvise(file.fd, 0, 0, os.POSIX_FADV_DONTNEED)  # reach the disk
        content = os.read(file.fd, _MAX_BYTES)
        if (mark := msgspec.json.decode(content, type=Mark)).version <= VERSION:
            return mark
    except FileNotFoundError:
        return None
    except OSError, msgspec.DecodeError:
        pass
    return Mark(history=uuid5(NAMESPACE_OID, content.hex()), position=0)


class HistoryMark:
    """The mark of one attached drive. Thread-safe."""

    def __init__(self, disk: Disk, root: OwnedFd) -> None:
        self._disk = disk
        self._root = root
        self._lock = threading.Lock()
        self.mark = read(root.fd)
        self._reread_at = monotonic() + _REREAD_EVERY_S
        # None until a database has spoken. Those of earlier releases never do.
        self._permitted_until: float | None = None if self.mark is None else 0.0

    @property
    def may_remove(self) -> bool:
        return self._permitted_until is None or monotonic() < self._permitted_until

    @property
    def permitted_s(self) -> float | None:
        """For how much longer files may be removed."""
        until = self._permitted_until
        return None if until is None else max(0.0, until - monotonic())

    def hold(self) -> None:
        """Remove nothing until `advance` permits it again."""
        self._permitted_until = 0.0

    def advance(self, seen: Mark | None, new: Mark, *, may_remove: bool) -> bool:
        """Durably replace the mark that the caller has checked. False if it is another by now."""
        with self._lock:
            if self.mark != seen:
                return False
            if new != self.mark or self._is_file_damaged():
                self._write(new)
                self.mark = new
            self._permitted_until = monotonic() + PERMISSION_S if may_remove else 0.0
            return True

    def _is_file_damaged(self) -> bool:
        if monotonic() < self._reread_at:
            return False
        self._reread_at = monotonic() + _REREAD_EVERY_S
        return read(self._root.fd) != self.mark

    def _write(self, mark: Mark) -> None:
        disk, root = self._disk, self._root.fd
        file = OwnedFd(disk.open(_DRAFT, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, root=root))
        disk.write(file.fd, 0, [msgspec.json.encode(mark) + b"\n"])
        disk.fsync(file.fd)
        disk.rename(_DRAFT, FILE, root=root)
        disk.fsync(root)
