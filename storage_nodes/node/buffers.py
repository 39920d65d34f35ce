"""Limits the memory that a node holds for the bodies of reads and writes.

A body that does not fit is moved in small pieces, and its socket waits while each one is on its way
to the drive. No request waits for another's memory, so a hung drive or a client that was cut off
in the middle of a body holds up nobody else.
"""

from __future__ import annotations

import threading

# Any connection may hold this much. It is a multiple of every block size, as direct I/O requires.
PIECE_BYTES = 128 << 10


class BodyBuffers:
    """Shared by the event loop and the threads of the data channels."""

    def __init__(self, limit_bytes: int) -> None:
        self.limit_bytes = limit_bytes
        self.used_bytes = 0
        self._lock = threading.Lock()

    def reserve(self, length: int) -> int:
        """How many bytes of a body may be held at a time. Pass the result to `release`."""
        with self._lock:
            free_bytes = self.limit_bytes - self.used_bytes
            # At most half of what is free, which leaves large pieces to the next bodies too.
            size_bytes = min(length, max(1, free_bytes // 2 // PIECE_BYTES) * PIECE_BYTES)
            self.used_bytes += size_bytes
        return size_bytes

    def release(self, size_bytes: int) -> None:
        with self._lock:
            self.used_bytes -= size_bytes
