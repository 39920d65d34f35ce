"""What other members' watchdogs have reported, and the sessions that hang with such a disk."""

from __future__ import annotations

import logging
import os
import socket
from contextlib import suppress
from pathlib import Path
from time import monotonic

import psutil

from objstore_site.failover.reports import HANGS
from objstore_site.home.membership import POSTGRES_PORT
from objstore_site.system import marks

log = logging.getLogger("objstore_site.ha.guards")

_FRESH_S = 10.0
# Requests give up their connections by themselves within this time.
_STUCK_AFTER_S = 10.0


class DiskFaults:
    def __init__(self) -> None:
        self._heard: dict[str, tuple[str, float]] = {}
        self._primary = ""
        self._former: tuple[str, float] | None = None

    def record(self, name: str, fault: str) -> None:
        if self.fresh().get(name) != fault:
            log.warning("The disk of the home or the database on %s %s", name, fault)
        self._heard[name] = fault, monotonic()

    def fresh(self) -> dict[str, str]:
        """The faults that still last, by host."""
        oldest = monotonic() - _FRESH_S
        return {name: fault for name, (fault, at) in self._heard.items() if at > oldest}

    def take_hung_predecessor(self, primary: str, faults: dict[str, str]) -> str:
        """Once, some time after a failover: the former primary's name, if its disk hangs."""
        if primary and primary != self._primary:
            self._former, self._primary = (self._primary, monotonic()), primary
        if self._former is None or monotonic() - self._former[1] < _STUCK_AFTER_S:
            return ""
        (name, _), self._former = self._former, None
        return name if faults.get(name) == HANGS else ""


def end_stuck_clients(home: Path, address: str) -> None:
    """Kill this host's processes that still wait for that server. The runner restarts them.

    A backend that waits for a disk survives SIGKILL, and its kernel answers keepalives.
    """
    server = {one[4][:2] for one in socket.getaddrinfo(address, POSTGRES_PORT)}
    for process in marks.marked(home):
        with suppress(psutil.Error):
            if process.pid == os.getpid() or "postgres" in process.name():
                continue
            connections = [] if "patroni" in process.cmdline() else process.net_connections("tcp")
            if any(one.raddr in server and one.status == "ESTABLISHED" for one in connections):
                log.warning("Ending process %d, which waits for the former primary", process.pid)
                process.kill()
