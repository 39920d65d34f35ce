"""What a process inherits when `objstore run` starts it on demand, and when it may exit again.

The runner keeps the listening sockets open, so clients wait in the backlog between two processes.
"""

from __future__ import annotations

import mmap
import socket
from collections.abc import Callable, Sequence
from time import monotonic
from typing import Protocol

# The pools that the dispatcher can wake, in the order of its sockets.
WORKER_POOLS = ("storage", "external", "journal")
_CHECK_EVERY_S = 1.0
_DRAIN_POLL_S = 0.1

# Empty unless the runner passed some: a server's listening sockets, a worker's wake-up socket,
# or the dispatcher's ends of those, followed by the socket for its lines about problems.
sockets: list[socket.socket] = []


class _Server(Protocol):
    def close(self) -> None: ...


class IdleTimer:
    """The time since the last use, shared with the processes that are forked afterwards."""

    def __init__(self, idle_s: float) -> None:
        self._idle_s = idle_s
        self._used_at = memoryview(mmap.mmap(-1, 8)).cast("d")
        self.touch()

    def touch(self) -> None:
        self._used_at[0] = monotonic()

    def has_expired(self, *, is_busy: bool) -> bool:
        """Call it periodically."""
        if is_busy:
            self.touch()
        return not is_busy and monotonic() - self._used_at[0] >= self._idle_s

    async def close_when_idle(
        self, servers: Callable[[], Sequence[_Server]], is_busy: Callable[[], bool]
    ) -> None:
        """Return when the servers are closed and have no connection. Touch it at each accept."""
        import asyncio  # noqa: PLC0415  the metrics port has no event loop

        while not self.has_expired(is_busy=is_busy()):  # noqa: ASYNC110  no event says so
            await asyncio.sleep(_CHECK_EVERY_S)
        for server in servers():
            server.close()
        # A connection may have been accepted in this very turn of the loop.
        await asyncio.sleep(_DRAIN_POLL_S)
        while is_busy():  # noqa: ASYNC110
            await asyncio.sleep(_DRAIN_POLL_S)
