"""The load client's connections, plain or with TLS, which receive into the caller's buffer."""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections.abc import Callable
from functools import cache, partial

from storage_nodes.node.tls_socket import TlsSocket


class PlainStream:
    def __init__(self, connection: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        self.send = partial(loop.sock_sendall, connection)
        self.receive = partial(loop.sock_recv_into, connection)
        self.close = connection.close
        self.acknowledge = partial(connection.setsockopt, socket.SOL_TCP, socket.TCP_QUICKACK, 1)


class TlsStream:
    def __init__(self, connection: TlsSocket) -> None:
        self._connection, self._loop = connection, asyncio.get_running_loop()
        self.close = connection.close

    async def send(self, content: bytes | memoryview) -> None:
        rest = memoryview(content)
        while rest:
            try:
                rest = rest[self._connection.sendmsg([rest]) :]
            except BlockingIOError:
                await self._wait(self._loop.add_writer, self._loop.remove_writer)

    async def receive(self, place: memoryview) -> int:
        while True:
            try:
                return self._connection.readinto(place)
            except BlockingIOError:
                await self._wait(self._loop.add_reader, self._loop.remove_reader)

    async def _wait(self, watch: Callable[..., object], forget: Callable[..., object]) -> None:
        ready = asyncio.Event()
        watch(self._connection.fileno(), ready.set)
        try:
            await ready.wait()
        finally:
            forget(self._connection.fileno())


Stream = PlainStream | TlsStream


@cache
def client_context() -> ssl.SSLContext:
    """Trusts `AWS_CA_BUNDLE`, or else the system's authorities."""
    return ssl.create_default_context(cafile=os.environ.get("AWS_CA_BUNDLE"))


async def connect(host: str, port: int, *, uses_tls: bool) -> Stream:
    connection = socket.socket()
    try:
        connection.setblocking(False)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        await asyncio.get_running_loop().sock_connect(connection, (host, port))
        if uses_tls:
            return TlsStream(await TlsSocket.connect(connection, client_context(), host))
        return PlainStream(connection)
    except BaseException:
        connection.close()
        raise
