"""Counts the space of unfinished files where `fallocate` reserves nothing, as on ZFS."""

from __future__ import annotations

import os
import threading
from weakref import WeakKeyDictionary

from storage_nodes.node.disk import OwnedFd


class PromisedSpace:
    """Keeps concurrent uploads out of one drive's reserve. It is thread-safe."""

    def __init__(self) -> None:
        self._sizes: WeakKeyDictionary[OwnedFd, int] = WeakKeyDictionary()
        self._lock = threading.Lock()

    def add(self, file: OwnedFd, size_bytes: int) -> None:
        """Call it after allocating. A file that has got its blocks is left out."""
        if _missing_bytes(file, size_bytes):
            with self._lock:
                self._sizes[file] = size_bytes

    def discard(self, file: OwnedFd) -> None:
        """The file is published or abandoned."""
        with self._lock:
            self._sizes.pop(file, None)

    def unwritten_bytes(self) -> int:
        """What the file system still reports as free."""
        if not self._sizes:
            return 0
        with self._lock:
            files = list(self._sizes.items())
        return sum(_missing_bytes(*one) for one in files)


def _missing_bytes(file: OwnedFd, size_bytes: int) -> int:
    return max(0, size_bytes - os.fstat(file.fd).st_blocks * 512)
