"""Ends this host's processes that still wait for a former primary. The runner restarts them.

A server closes all sessions when it gives up its role. If it is paused or waits for a disk, it
cannot, and its kernel goes on answering keepalives, so its clients would wait for ever.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
from contextlib import suppress
from pathlib import Path
from time import monotonic
from typing import NamedTuple

import psutil

from objstore_site.failover.roster import Profile
from objstore_site.home.membership import POSTGRES_PORT
from objstore_site.system import marks

log = logging.getLogger("objstore_site.ha.guards")

# Connections to a host that is cut off end by themselves within this time.
_STUCK_AFTER_S = 10.0


class _Session(NamedTuple):
    process: psutil.Process
    own_port: int
    server_ip: str


class StuckClients:
    def __init__(self, home: Path) -> None:
        self._home = home
        self._primary: Profile | None = None
        # By the address of a former primary: when it was replaced, and the sessions of that time.
        self._suspects: dict[str, tuple[float, set[_Session]]] = {}

    async def check(self, primary: Profile | None) -> None:
        """Call it regularly. It looks at processes only after a failover."""
        if primary is None:
            return
        former, self._primary = self._primary, primary
        if former and former.name != primary.name:
            self._suspects[former.address] = monotonic(), await asyncio.to_thread(self._sessions)
        self._suspects.pop(primary.address, None)
        for address, (since, sessions) in list(self._suspects.items()):
            if monotonic() - since >= _STUCK_AFTER_S:
                del self._suspects[address]
                await asyncio.to_thread(self._end, address, sessions)

    def _end(self, address: str, earlier: set[_Session]) -> None:
        """A later connection is no reason, because clients try standbys to find the primary."""
        lasting, ips = earlier & self._sessions(), set()
        if lasting:
            with suppress(OSError):  # the name of a stopped container does not resolve
                ips = {one[4][0] for one in socket.getaddrinfo(address, POSTGRES_PORT)}
        for process in {one.process for one in lasting if one.server_ip in ips}:
            log.warning("Ending process %d, which waits for the former primary", process.pid)
            with suppress(psutil.Error):
                process.kill()

    def _sessions(self) -> set[_Session]:
        found: set[_Session] = set()
        for process in marks.marked(self._home):
            with suppress(psutil.Error):
                is_server = "postgres" in process.name() or "patroni" in process.cmdline()
                if process.pid != os.getpid() and not is_server:
                    found.update(
                        _Session(process, one.laddr.port, one.raddr.ip)
                        for one in process.net_connections("tcp")
                        if one.status == psutil.CONN_ESTABLISHED and one.raddr.port == POSTGRES_PORT
                    )
        return found
