"""Links and moves the files of a drive, also where the file system cannot.

Without hard links, a file is renamed after a check that the name is free. That is safe because
one process holds the drive's lock. Between two branches of a union file system, where both calls
fail with EXDEV, a file is copied. Callers sync the directories.
"""

from __future__ import annotations

import errno
import os
import threading
from contextlib import AbstractContextManager, suppress

from objstore_core.base.io.files import NO_HARD_LINK, require_unused
from storage_nodes.node.disk import OUT_OF_SPACE, Disk, OwnedFd

COPY_SUFFIX = ".copy"
_CHUNK_BYTES = 1 << 20
_LOCKS = 64


class NoSpaceToCopy(OSError):
    """A file had to be copied, and the copy does not fit. Nothing has changed."""


class SourceUnreadable(OSError):
    """A file had to be copied, and reading it failed with EIO. Nothing has changed."""


class Naming:
    """Thread-safe. Paths are relative to the drive, and sources must be durable."""

    def __init__(self, disk: Disk, root: OwnedFd, *, trusts_directory_sync: bool = True) -> None:
        self._disk = disk
        self._root = root
        self._trusts_directory_sync = trusts_directory_sync
        self._locks = [threading.RLock() for _ in range(_LOCKS)]

    def lock(self, target: str) -> AbstractContextManager[bool]:
        """Held by whoever creates the name `target`."""
        return self._locks[hash(target) % _LOCKS]

    def link_or_move(self, source: str, target: str) -> None:
        """`source` may remain. Raises FileExistsError if `target` exists."""
        with self.lock(target):
            if not self._try_link(source, target):
                self.move(source, target)

    def link_or_copy(self, source: str, target: str) -> None:
        """`source` remains. Raises FileExistsError if `target` exists."""
        with self.lock(target):
            if not self._try_link(source, target):
                self._copy(source, target)

    def move(self, source: str, target: str) -> None:
        """Replace `target` atomically. A crash may leave both names."""
        with self.lock(target):
            try:
                self._disk.rename(source, target, root=self._root.fd)
            except OSError as error:
                if error.errno != errno.EXDEV:
                    raise
                self._copy(source, target)
                self._sync(os.path.dirname(target))
                self._disk.unlink(source, root=self._root.fd)
            else:
                self.flush_name(target)

    def flush_name(self, path: str) -> None:
        """Sync a file that has a new name, if syncing its directory may do nothing.

        mergerfs ignores the fsync of a directory. That of the file commits its branch's journal.
        """
        if not self._trusts_directory_sync:
            with suppress(FileNotFoundError):  # it has been trashed meanwhile
                self._sync(path)

    def _try_link(self, source: str, target: str) -> bool:
        try:
            self._disk.link(source, target, root=self._root.fd)
        except OSError as error:
            if error.errno not in NO_HARD_LINK:
                raise
            require_unused(target, dir_fd=self._root.fd)
            return False
        self.flush_name(target)
        return True

    def _copy(self, source: str, target: str) -> None:
        disk, root, partial = self._disk, self._root.fd, target + COPY_SUFFIX
        original = OwnedFd(disk.open(source, os.O_RDONLY, root=root))
        try:
            copy = OwnedFd(disk.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, root=root))
            offset = 0
            while chunk := _read_chunk(original, offset):
                offset += disk.write(copy.fd, offset, [chunk])
            disk.fsync(copy.fd)
            disk.rename(partial, target, root=root)
        except OSError as error:
            with suppress(OSError):
                disk.unlink(partial, root=root)
            if error.errno in OUT_OF_SPACE:
                raise NoSpaceToCopy(error.errno, error.strerror) from error
            raise
        self.flush_name(target)

    def _sync(self, path: str) -> None:
        opened = OwnedFd(self._disk.open(path, os.O_RDONLY, root=self._root.fd))
        self._disk.fsync(opened.fd)


def _read_chunk(file: OwnedFd, offset: int) -> bytes:
    try:
        return os.pread(file.fd, _CHUNK_BYTES, offset)
    except OSError as error:
        if error.errno == errno.EIO:
            raise SourceUnreadable(error.errno, error.strerror) from error
        raise
