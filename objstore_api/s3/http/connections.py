"""The connections of one process: made, watched over, and ended together.

Here: how many there may be, how long each may be idle, slow or deaf, and stopping. Not here: one
connection (objstore_api.s3.http.connection), the processes that listen
(objstore_site.processes.gateway).
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections import OrderedDict
from contextlib import suppress
from itertools import islice

from objstore_api.s3.http import unsent
from objstore_api.s3.http.connection import READ_BYTES, Connection
from objstore_api.s3.http.exchange import Application, bare_refusal
from objstore_core.base.io import descriptors, pauses
from objstore_core.base.observability import metrics

log = logging.getLogger("s3.connections")

_TELL_EVERY_S = 60.0
_DRAIN_POLL_S = 0.25
# For shards and the database, unless that is over half of what the process may open.
_OTHER_DESCRIPTORS = 2048
# A worker has one connection for so much of its share of the budget. Idle ones take less, and take
# it from the budget's margin.
PLAIN_BYTES, TLS_BYTES = 12 << 10, 96 << 10
_EVICTION_CANDIDATES = 16
_STALLED_S = 2.0


class Connections:
    """The connections of one process, and what they have in common.

    `refusing` answers what is no request: its scope says with `status` why, and holds of the
    request what could be read of it, empty where that is nothing.
    """

    def __init__(
        self,
        application: Application,
        *,
        keep_alive_s: float,
        head_s: float,
        stall_s: float,
        refusing: Application = bare_refusal,
        limit: int | None = None,
    ) -> None:
        self.application = application
        self.refusing = refusing
        self.buffer = memoryview(bytearray(READ_BYTES))  # each read is copied out of it at once
        self.open: set[Connection] = set()
        # Those without a request, the longest idle first.
        self.idle: OrderedDict[Connection, None] = OrderedDict()
        # Sockets that were accepted, and when, until their TLS handshake is over.
        self.connecting: OrderedDict[socket.socket, tuple[float, asyncio.Task[None]]] = (
            OrderedDict()
        )
        self.is_stopping = False
        self._all_gone: asyncio.Future[None] | None = None
        self._later: list[tuple[Connection, bytes]] = []
        self._keep_alive_s = keep_alive_s
        self._head_s = head_s
        self._stall_s = stall_s
        allowed = descriptors.allowed()
        self._descriptors = allowed - min(allowed // 2, _OTHER_DESCRIPTORS)
        self._most = limit or self._descriptors
        self._told_at = -_TELL_EVERY_S

    def __call__(self) -> Connection:
        """A protocol for a connection just accepted."""
        return Connection(self)

    async def watch(self) -> None:
        """End connections that sit idle, send their head too slowly, or do not read an answer."""
        every_s = min(self._keep_alive_s, self._head_s, self._stall_s) / 4
        while True:
            await asyncio.sleep(every_s)
            now = asyncio.get_running_loop().time()
            is_crowded = 2 * len(self.open) > min(self._most, self._descriptors // 2)
            stall_s = self._stall_s
            if self.open and not (is_crowded or self.is_stopping):
                stall_s = pauses.limit_s(stall_s)
            for one in list(self.open):
                one.look(now, self._keep_alive_s, self._head_s, stall_s)

    async def stop(self) -> None:
        """Take no further requests; return when those under way have been answered."""
        self.is_stopping = True
        self.write_now()
        for one in list(self.open):
            one.stop()
        if self.open:
            self._all_gone = asyncio.get_running_loop().create_future()
            await self._drain(self._all_gone)

    async def _drain(self, all_gone: asyncio.Future[None]) -> None:
        """Wait for connections to close, but not for close_notify from idle TLS clients."""
        previous: set[Connection] = set()
        while not all_gone.done():
            closing = [one for one in self.open if one.is_tls and one.answering is None]
            flushed = {one for one in closing if not unsent.size(one.transport)}
            # Checked twice, because the buffer between TLS and the kernel cannot be inspected.
            for one in flushed & previous:
                one.transport.abort()
            previous = flushed
            await asyncio.wait([all_gone], timeout=_DRAIN_POLL_S)

    def write_later(self, one: Connection, last: bytes) -> None:
        """Write the end of an answer when this turn of the loop is over.

        Each write wakes a client, which wants the processor at once: reads that are answered
        together cost less (`benchmarks.by_turns`). Writes come out of their commit together anyway,
        and the sooner the first client hears, the better.
        """
        if not self._later:
            one.loop.call_soon(self.write_now)
        self._later.append((one, last))

    def write_now(self) -> None:
        """Write what waits for the end of this turn."""
        later, self._later = self._later, []
        for one, last in later:
            if not one.transport.is_closing():
                one.transport.write(last)

    @property
    def is_full(self) -> bool:
        """Each request is left a second descriptor, for a spool or a connection to another cell."""
        count, busy = len(self.open) + len(self.connecting), len(self.open) - len(self.idle)
        return count >= self._most or count + busy >= self._descriptors

    def accepted(self, client: socket.socket, connecting: asyncio.Task[None]) -> None:
        """Count a socket from before its transport is made."""
        self.connecting[client] = (connecting.get_loop().time(), connecting)

    def evict(self) -> bool:
        """Close a stalled handshake, or else the longest idle connection."""
        now = asyncio.get_running_loop().time()
        if now - self._told_at >= _TELL_EVERY_S:
            self._told_at = now
            log.warning(
                "Connection limit reached; closing idle connections", extra={"open": len(self.open)}
            )
        self.write_now()
        if self.connecting and now - next(iter(self.connecting.values()))[0] > _STALLED_S:
            _hang_up(self.connecting.popitem(last=False)[0])
        elif (one := self._longest_idle()) is not None:
            self.gone(one)
            one.transport.abort()
        else:
            return False
        metrics.connections_evicted.add()
        return True

    def _longest_idle(self) -> Connection | None:
        """One whose client is still receiving a response goes to the back instead."""
        for one in list(islice(self.idle, _EVICTION_CANDIDATES)):
            # A TLS transport does not report the buffer below it, which fills after the kernel's.
            transport = one.transport
            if not (unsent.size(transport) if one.is_tls else transport.get_write_buffer_size()):
                return one
            self.idle.move_to_end(one)
        return None

    def came(self, one: Connection) -> None:
        """A connection has been made."""
        self.open.add(one)
        self.idle[one] = None
        metrics.connections.set(len(self.open))

    def gone(self, one: Connection) -> None:
        """A connection has ended."""
        self.open.discard(one)
        self.idle.pop(one, None)
        metrics.connections.set(len(self.open))
        if self._all_gone is not None and not self.open and not self._all_gone.done():
            self._all_gone.set_result(None)


def _hang_up(client: socket.socket) -> None:
    """Its transport then sees the end, and closes it."""
    with suppress(OSError):
        client.shutdown(socket.SHUT_RDWR)
