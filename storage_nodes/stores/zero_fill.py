"""Writes zeros ahead of small appends to a pack, so that those that follow flush only once.

The first write to a preallocated block changes the file's extents, so making it durable also takes
a commit of the file system's journal. PostgreSQL fills its WAL files for the same reason.
"""

from __future__ import annotations

import mmap
from collections.abc import Sequence
from functools import cache

from storage_nodes.stores.base import Buffer

FILL_BYTES = 1 << 20
# For larger appends, or with quicker flushes, writing each byte twice is not worth the gain.
SMALL_BYTES = 256 << 10
SLOW_FLUSH_S = 0.006
SLOW_IN_A_ROW = 8


class ZeroFill:
    """Belongs to the one writer of a file that is preallocated up to `limit`."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._filled_to = self._slow_flushes = 0

    @property
    def is_disk_slow(self) -> bool:
        """Whether all recent small appends took about a turn of a hard disk."""
        return self._slow_flushes >= SLOW_IN_A_ROW

    def record(self, length: int, took_s: float) -> None:
        """Note how long a durable write took."""
        if took_s < SLOW_FLUSH_S:
            self._slow_flushes = 0
        elif length <= SMALL_BYTES:
            self._slow_flushes += 1

    def pad(self, offset: int, buffers: Sequence[Buffer], end: int) -> Sequence[Buffer]:
        """What to write instead of `buffers`. Nothing has been written from `end` on."""
        if not self.is_disk_slow or not self._filled_to < end < self._limit:
            return buffers
        length = sum(map(len, buffers))
        if length > SMALL_BYTES or offset + length != end:
            return buffers
        self._filled_to = min(end + FILL_BYTES, self._limit)
        return [*buffers, _zeros()[: self._filled_to - end]]


@cache
def _zeros() -> memoryview:
    """Aligned for direct I/O. Pages that are never written take no memory."""
    return memoryview(mmap.mmap(-1, FILL_BYTES, flags=mmap.MAP_PRIVATE))
