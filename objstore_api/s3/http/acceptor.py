"""Accepts the connections of one listening socket, which several workers share.

libuv accepts one connection for each turn of the loop, and a busy loop would leave a crowd, and
everyone behind it, in the kernel's backlog.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from objstore_api.s3.http.connections import Connections

log = logging.getLogger("s3.connections")

_AT_ONCE = 64
# Over TLS, each costs a millisecond of CPU and a large buffer.
_TLS_AT_ONCE = 8
# A full worker leaves new connections to the others for this long.
_YIELD_S = 0.005
_RETRY_S = 0.1


class Acceptor:
    """`tls` has the TLS arguments of `connect_accepted_socket`, if any."""

    def __init__(
        self,
        listener: socket.socket,
        connections: Connections,
        on_accept: Callable[[], None] | None,
        tls: dict[str, Any],
    ) -> None:
        self._listener, self._connections = listener, connections
        self._on_accept, self._tls = on_accept, tls
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        listener.setblocking(False)
        self._loop.add_reader(listener.fileno(), self._on_readable)

    def close(self) -> None:
        """Accept no more. Connections that were accepted go on."""
        if self._timer is not None:
            self._timer.cancel()
        if self._listener.fileno() >= 0:
            self._loop.remove_reader(self._listener.fileno())
            self._listener.close()

    def _on_readable(self) -> None:
        if self._connections.is_full:
            self._pause(_YIELD_S)
        else:
            self._accept()

    def _pause(self, duration_s: float) -> None:
        self._loop.remove_reader(self._listener.fileno())
        self._timer = self._loop.call_later(duration_s, self._resume)

    def _resume(self) -> None:
        self._loop.add_reader(self._listener.fileno(), self._on_readable)
        self._accept()

    def _accept(self) -> None:
        connections = self._connections
        was_full = connections.is_full
        for _ in range(_TLS_AT_ONCE if self._tls else _AT_ONCE):
            if connections.is_full and not was_full:
                return
            try:
                client, _ = self._listener.accept()
            except BlockingIOError, ConnectionAbortedError:
                return
            except OSError as error:
                log.warning("Cannot accept a connection: %s", error)
                connections.evict()
                self._pause(_RETRY_S)
                return
            if self._on_accept is not None:
                self._on_accept()
            if connections.is_full and not connections.evict():
                client.close()  # after a mere shutdown, its request could still be read and run
                continue
            connections.accepted(client, self._loop.create_task(self._connect(client)))

    async def _connect(self, client: socket.socket) -> None:
        try:
            with suppress(OSError):  # the client has left, or has failed the handshake
                await self._loop.connect_accepted_socket(self._connections, client, **self._tls)
        finally:
            self._connections.connecting.pop(client, None)
