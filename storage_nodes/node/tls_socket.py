"""TLS for data channels, behind the socket methods that they use.

`ssl.SSLSocket` makes system calls for each 16 KiB record. Through memory buffers one call carries
many records, and a node's thread can take over a session that its HTTP server began.
"""

from __future__ import annotations

import asyncio
import io
import socket
import ssl
from collections.abc import Iterable
from typing import Any

# OpenSSL keeps a buffer of this size for each busy direction. It holds a cell and its header.
CHUNK_BYTES = 272 << 10


class Session(ssl.SSLObject):
    """A TLS session that knows its buffers of ciphertext."""

    incoming: ssl.MemoryBIO
    outgoing: ssl.MemoryBIO


class ServerContext(ssl.SSLContext):
    """Its connections have a `Session` as their `ssl_object`."""

    sslobject_class = Session

    def wrap_bio(
        self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *args: Any, **kwargs: Any
    ) -> Session:
        session = super().wrap_bio(incoming, outgoing, *args, **kwargs)
        assert isinstance(session, Session)
        session.incoming, session.outgoing = incoming, outgoing
        return session


class TlsSocket(io.RawIOBase):
    """Blocks if its socket does, and raises `BlockingIOError` if that does. For one thread.

    Bytes may wait here while the socket is not readable, so read until that error. Frames state
    their length, which shows a truncation, so no closing alert is sent or expected.
    """

    def __init__(
        self,
        connection: socket.socket,
        session: ssl.SSLObject,
        incoming: ssl.MemoryBIO,
        outgoing: ssl.MemoryBIO,
    ) -> None:
        self._socket, self._session = connection, session
        self._incoming, self._outgoing = incoming, outgoing
        self._unsent = memoryview(b"")
        self._encrypted_bytes = 0

    @classmethod
    async def connect(
        cls, connection: socket.socket, context: ssl.SSLContext, host: str
    ) -> TlsSocket:
        """Shake hands on a non-blocking socket, and verify that its peer is `host`."""
        loop, incoming, outgoing = asyncio.get_running_loop(), ssl.MemoryBIO(), ssl.MemoryBIO()
        session = context.wrap_bio(incoming, outgoing, server_hostname=host.removesuffix("."))
        while True:
            try:
                session.do_handshake()  # its last message leaves with the first request
                return cls(connection, session, incoming, outgoing)
            except ssl.SSLWantReadError:
                await loop.sock_sendall(connection, outgoing.read())
                incoming.write(await _receive(connection))

    async def exchange(self, request: bytes, limit: int) -> bytes:
        """Send a request, and return the first record of its response."""
        self._session.write(request)
        await asyncio.get_running_loop().sock_sendall(self._socket, self._outgoing.read())
        while True:
            try:
                return self._session.read(limit)
            except ssl.SSLWantReadError:
                self._incoming.write(await _receive(self._socket))

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()
        super().close()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self.recvmsg_into([buffer])[0]

    def recv(self, limit: int) -> bytes:
        """One record at most; empty at the end of the stream."""
        while self._incoming.pending or self._session.pending() or self._refill():
            try:
                return self._session.read(limit)
            except ssl.SSLWantReadError:
                continue
        return b""

    def recvmsg_into(self, buffers: Iterable[memoryview]) -> tuple[int]:
        """Decrypt what has arrived into the first buffer; 0 at the end of the stream."""
        place, filled, incoming = next(iter(buffers)), 0, self._incoming
        size = len(place)
        read: Any = self._session.read
        while filled < size and (
            incoming.pending or self._session.pending() or (not filled and self._refill())
        ):
            try:
                count = read(size - filled, place[filled:])
            except ssl.SSLWantReadError:
                continue
            if not count:
                break
            filled += count
        return (filled,)

    def sendall(self, content: bytes | memoryview) -> None:
        self._session.write(content)
        self._socket.sendall(self._outgoing.read())

    def sendmsg(self, buffers: Iterable[memoryview]) -> int:
        """How many bytes were sent. After `BlockingIOError`, offer the same bytes again."""
        if not self._unsent:
            parts, room = [], CHUNK_BYTES
            for buffer in buffers:
                parts.append(buffer[:room])
                if (room := room - len(buffer)) <= 0:
                    break
            self._encrypted_bytes = self._session.write(
                parts[0] if len(parts) == 1 else b"".join(parts)
            )
            self._unsent = memoryview(self._outgoing.read())
        while self._unsent:
            self._unsent = self._unsent[self._socket.send(self._unsent) :]
        self._unsent = memoryview(b"")  # an empty slice would keep the ciphertext in memory
        return self._encrypted_bytes

    def _refill(self) -> int:
        return self._incoming.write(self._socket.recv(CHUNK_BYTES))


async def _receive(connection: socket.socket) -> bytes:
    if received := await asyncio.get_running_loop().sock_recv(connection, 1 << 16):
        return received
    raise ConnectionError("The node closed the connection.")
