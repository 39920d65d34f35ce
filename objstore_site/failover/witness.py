"""Tells a primary that has died from one behind a firewall that rejects connections.

Both refuse new connections. But only the primary's own kernel ends an open connection with a FIN,
as it does when the process dies. A firewall answers with a reset or an ICMP error, or not at all.
"""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from time import monotonic

import psycopg

from objstore_site.failover.base_backup import Source
from objstore_site.failover.site import Site

# The states of Linux's `tcp_info`.
_ESTABLISHED, _CLOSE_WAIT = 1, 8
# After this, the server may have been started again, and its lease would have expired anyway.
_VALID_S = 15.0


class Witness:
    """Keeps an idle session open on the primary."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._address = ""
        self._connection: psycopg.AsyncConnection | None = None
        self._closed_at: float | None = None

    async def saw_exit(self, address: str, *, may_connect: bool) -> bool:
        """Whether the server at `address` has just closed the session. Empty means no server."""
        if address != self._address:
            await self._disconnect()
            self._address, self._closed_at = address, None
        if self._connection is not None and (state := self._tcp_state()) != _ESTABLISHED:
            self._closed_at = monotonic() if state == _CLOSE_WAIT else None
            await self._disconnect()
        if self._connection is None and address and may_connect:
            with suppress(psycopg.Error):
                self._connection = await psycopg.AsyncConnection.connect(
                    Source(self._site, address).conninfo("objstore witness"),
                    password=self._site.membership.cluster_password,
                    connect_timeout=2,
                )
                self._closed_at = None
        return self._closed_at is not None and monotonic() - self._closed_at < _VALID_S

    def _tcp_state(self) -> int:
        assert self._connection is not None
        with socket.socket(fileno=os.dup(self._connection.fileno())) as duplicate:
            return duplicate.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0]

    async def _disconnect(self) -> None:
        if self._connection is not None:
            await self._connection.close()
        self._connection = None
