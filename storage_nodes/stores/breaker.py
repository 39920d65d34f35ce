"""A circuit breaker that notices a host which is cut off long before requests time out.

It probes with a TCP connection. The host's kernel answers that however busy the node or its drives
are, so load does not open the breaker.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from objstore_core.base.errors import NodeUnreachable

log = logging.getLogger(__name__)

CHECK_EVERY_S = 0.4
# Long enough for one lost SYN to be sent again.
PROBE_S = 1.5


class Breaker:
    """Of one node. Belongs to one event loop."""

    def __init__(self, host: str, port: int) -> None:
        self.address = (host, port)
        self.is_open = False
        self.has_answered = False
        self._waiting: set[Callable[[], None]] = set()
        self._watcher: asyncio.Task[None] | None = None

    def watch(self, abort: Callable[[], None]) -> None:
        """Call `abort` if the breaker opens before `forget`."""
        self._waiting.add(abort)
        if self._watcher is None or self._watcher.done():
            self._watcher = asyncio.create_task(self._watch())

    def forget(self, abort: Callable[[], None]) -> None:
        self._waiting.discard(abort)

    @asynccontextmanager
    async def guard(self) -> AsyncIterator[None]:
        """`NodeUnreachable` if it is open; `TimeoutError` if it opens during the block."""
        if self.is_open:
            raise NodeUnreachable("The node's host is unreachable.")
        async with asyncio.timeout(None) as limit:

            def abort() -> None:
                limit.reschedule(0)

            self.watch(abort)
            try:
                yield
            finally:
                self.forget(abort)

    def close(self) -> None:
        if self._watcher is not None:
            self._watcher.cancel()

    async def _watch(self) -> None:
        while self._waiting or self.is_open:
            self.has_answered = False
            await asyncio.sleep(CHECK_EVERY_S)
            if self.is_open or (self._waiting and not self.has_answered):
                is_cut_off = await asyncio.to_thread(self._is_cut_off) and not self.has_answered
                if is_cut_off != self.is_open:
                    log.warning(
                        "The node at %s:%d is %s",
                        *self.address,
                        "unreachable" if is_cut_off else "reachable again",
                    )
                self.is_open = is_cut_off
                while is_cut_off and self._waiting:
                    self._waiting.pop()()

    def _is_cut_off(self) -> bool:
        try:
            socket.create_connection(self.address, PROBE_S).close()
        except OSError as error:
            return isinstance(error, TimeoutError) or error.errno in (
                errno.EHOSTUNREACH,
                errno.ENETUNREACH,
            )
        return False
