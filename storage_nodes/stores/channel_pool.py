"""The data channels to one drive. They open in the background, as requests need them."""

from __future__ import annotations

import asyncio
import socket
from contextlib import ExitStack, suppress
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import NodeUnreachable
from objstore_core.base.io import linux
from objstore_core.base.io.keepalive import probe_when_idle
from storage_nodes.formats.channel import FILES_PROTOCOL, PROTOCOL, VERSION_2
from storage_nodes.formats.shard_name import FileName
from storage_nodes.node import capability, tls
from storage_nodes.node.tls_socket import TlsSocket
from storage_nodes.stores.breaker import Breaker
from storage_nodes.stores.channel import Channel
from storage_nodes.stores.flushes import Flushes

_MAX_CHANNELS = 4
# After a refusal, as by a node of an earlier release.
_RETRY_S = 5.0
_WAIT_FOR_FIRST_S = 2.0


class Ticket:
    """A file's name and handle with a capability, which is renewed well before it expires."""

    __slots__ = ("_drive", "_handle", "_issued", "_name", "_operation", "_secret", "_text")

    def __init__(
        self, secret: bytes, operation: str, drive: UUID, name: FileName, handle: str
    ) -> None:
        self._secret, self._operation, self._drive = secret, operation, drive
        self._name, self._handle = name, handle
        self._issued, self._text = 0.0, b""

    def current(self) -> bytes:
        now = clock.timestamp()
        if not 0 <= now - self._issued < capability.LIFETIME_S / 6:
            granted = capability.issue(
                self._secret,
                operation=self._operation,
                subject=str(self._drive),
                name=self._name,
                now=now,
            )
            self._issued, self._text = now, f"{self._name} {self._handle} {granted}".encode()
        return self._text


class ChannelPool:
    """For `read`, `write` or `files`: a read must not queue behind an fsync."""

    def __init__(
        self,
        operation: str,
        drive: UUID,
        breaker: Breaker,
        secret: bytes,
        timeout_s: float,
        *,
        uses_tls: bool,
    ) -> None:
        self._operation, self._drive, self._breaker = operation, drive, breaker
        self._secret, self._timeout_s, self._uses_tls = secret, timeout_s, uses_tls
        # Reads that share a channel share its system calls.
        self._depth = 8 if operation == "read" else 1
        self._channels: list[Channel] = []
        self._opening: asyncio.Task[None] | None = None
        self._not_before = 0.0
        self.flushes = Flushes()

    def ticket(self, name: FileName, handle: str = "-", operation: str = "") -> Ticket:
        return Ticket(self._secret, operation or self._operation, self._drive, name, handle)

    def stat_ticket(self, name: FileName) -> Ticket:
        return Ticket(self._secret, "stat", self._drive, name, "-")

    async def acquire(self) -> Channel | None:
        """Like `pick`, but waits briefly for a first TLS channel that is being opened.

        Over HTTP, each of the waiting requests would need a handshake of its own.
        """
        channel = self.pick()
        if channel or not self._uses_tls or self._opening is None or self._opening.done():
            return channel
        with suppress(TimeoutError, NodeUnreachable):
            async with self._breaker.guard():
                await asyncio.wait([self._opening], timeout=_WAIT_FOR_FIRST_S)
        return self.pick()

    def pick(self) -> Channel | None:
        """None: use HTTP this time."""
        if self._breaker.is_open:
            return None
        for channel in self._channels:
            if channel.is_open and len(channel.pending) < self._depth:
                return channel
        self._channels = [channel for channel in self._channels if channel.is_open]
        may_open = len(self._channels) < _MAX_CHANNELS and clock.monotonic() >= self._not_before
        if may_open and (self._opening is None or self._opening.done()):
            self._opening = asyncio.create_task(self._open())
        return min(self._channels, key=lambda channel: len(channel.pending), default=None)

    def close(self) -> None:
        self._not_before = float("inf")
        if self._opening is not None:
            self._opening.cancel()
        for channel in self._channels:
            channel.close()

    async def _open(self) -> None:
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(self._timeout_s):
                for family, *_, address in await loop.getaddrinfo(
                    *self._breaker.address, type=socket.SOCK_STREAM
                ):
                    with ExitStack() as cleanup, suppress(OSError):
                        connection = cleanup.enter_context(socket.socket(family))
                        connection.setblocking(False)
                        linux.tune_tcp(connection, socket.TCP_NODELAY, 1)
                        probe_when_idle(connection)
                        await loop.sock_connect(connection, address)
                        channel = await self._upgrade(connection)
                        channel.flushes = self.flushes
                        self._channels.append(channel)
                        cleanup.pop_all()
                        return
        except OSError:
            pass  # requests go over HTTP, which reports what is wrong
        self._not_before = clock.monotonic() + _RETRY_S

    async def _upgrade(self, connection: socket.socket) -> Channel:
        loop = asyncio.get_running_loop()
        granted = capability.issue(
            self._secret,
            operation="channel",
            subject=str(self._drive),
            name=None,
            now=clock.timestamp(),
        )
        protocol = FILES_PROTOCOL if self._operation == "files" else PROTOCOL
        request = (
            f"GET /drives/{self._drive}/channel HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\n"
            f"Upgrade: {protocol}\r\nAuthorization: Objstore {granted}\r\n\r\n"
        )
        secured = None
        if self._uses_tls:
            context, host = tls.client_context(self._secret), self._breaker.address[0]
            secured = await TlsSocket.connect(connection, context, host)
            response = await secured.exchange(request.encode(), 4096)
        else:
            await loop.sock_sendall(connection, request.encode())
            response = await loop.sock_recv(connection, 4096)
        if not (response.startswith(b"HTTP/1.1 101 ") and response.endswith(b"\r\n\r\n")):
            raise ConnectionError("The node refused the channel.")
        has_stat = VERSION_2.encode() in response
        return Channel(secured or connection, self._breaker, self._timeout_s, has_stat=has_stat)
