"""The agent's side of the watchdog."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import socket
import sys
from contextlib import suppress
from time import monotonic

from objstore_core.base.errors import InvalidRequest
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.failover import watchdog
from objstore_site.failover.client import Agents
from objstore_site.failover.members import ETCD_CLIENT_PORT
from objstore_site.failover.reports import IS_FULL, Report
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.system import pid_files

log = logging.getLogger("objstore_site.ha.guards")

_RESOLVE_EVERY_S, _SWITCH_EVERY_S = 10.0, 30.0


class WatchdogLink:
    """Keeps the watchdog running and informed, and switches over while a full primary still can."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._process: asyncio.subprocess.Process | None = None
        self._ips: dict[str, str] = {}
        self._resolve_at = self._switch_at = 0.0
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def is_started(self) -> bool:
        return self._process is not None

    async def tell(self, fault: str, own: Report, peers: list[Report], *, is_leader: bool) -> None:
        """`peers` are the other hosts that are up."""
        roster, site = own.roster, self._site
        if monotonic() >= self._resolve_at:
            self._resolve_at = monotonic() + _RESOLVE_EVERY_S
            self._in_background(asyncio.create_task(self._resolve(roster)))
        fails_over = not (roster.anchor or roster.recovering or own.is_failover_paused)
        fails_over = fails_over and len(roster.voters) > watchdog.NEEDED_STANDBYS
        if fault == IS_FULL and own.is_primary and fails_over:
            self._switch_over(own, peers)
        others = [one.profile for one in roster.members if one.name != site.name]
        state = {
            "name": site.name,
            "fault": fault,
            "is_primary": own.is_primary or is_leader,
            "fails_over": fails_over,
            "agents": [
                (self._ips[one.name], one.agent_port) for one in others if one.name in self._ips
            ],
            "etcd_port": ETCD_CLIENT_PORT,
            "servers": self._servers(),
        }
        if (process := await self._watchdog()) and process.stdin:
            process.stdin.write(json.dumps(state).encode() + b"\n")

    def _switch_over(self, own: Report, peers: list[Report]) -> None:
        healthy = {one.profile.name for one in peers if one.can_write and not one.damage}
        by_lag = sorted(own.standbys, key=lambda one: one.lag_bytes)
        current = [one.name for one in by_lag if one.is_streaming and one.is_synchronous]
        able = [name for name in current if name in healthy]
        if len(able) >= watchdog.NEEDED_STANDBYS and monotonic() >= self._switch_at:
            self._switch_at = monotonic() + _SWITCH_EVERY_S
            log.warning("The database's disk is full; switching to %s", able[0])
            self._in_background(asyncio.create_task(self._switch(own.roster, able[0])))

    async def _switch(self, roster: Roster, successor: str) -> None:
        with suppress(InvalidRequest, OSError):  # the watchdog then stops this primary
            agents = Agents(self._site)
            await asyncio.to_thread(agents.switch_over, self._site.own_entry(roster), successor)

    async def _resolve(self, roster: Roster) -> None:
        """The resolver reads files, so the watchdog gets IP addresses."""
        for host in roster.members:
            with suppress(OSError):
                loop = asyncio.get_running_loop()
                found = await loop.getaddrinfo(host.address, 0, type=socket.SOCK_STREAM)
                self._ips[host.name] = str(found[0][4][0])

    def _in_background(self, task: asyncio.Task[None]) -> None:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _servers(self) -> dict[str, tuple[int, str]]:
        """Patroni comes first, since it would start PostgreSQL again."""
        home, found = self._site.home, {}
        for name in ("patroni", "etcd"):
            process = pid_files.named_process(home.run / f"{name}.pid")
            if process and watchdog.process_fields(process.pid)[1:2] == [str(os.getppid())]:
                found[name] = process.pid
        if server := EmbeddedPostgres(home.database, self._site.postgres_sockets).postmaster():
            found["postgres"] = server.pid
        return {name: (pid, watchdog.start_time(pid)) for name, pid in found.items()}

    async def _watchdog(self) -> asyncio.subprocess.Process | None:
        """It waits for etcd, because the runner writes this run's certificates before that."""
        if self._process is None or self._process.returncode is not None:
            self._process = None
            if "etcd" in self._servers():
                files = (self._site.directory / name for name in ("authority.pem", "host.pem"))
                command = (sys.executable, "-I", "-S", watchdog.__file__, *map(str, files))
                self._process = await asyncio.create_subprocess_exec(
                    *command, stdin=asyncio.subprocess.PIPE
                )
        return self._process
