"""What a member's agent does where Patroni alone would be slow, stuck or unsafe."""

from __future__ import annotations

import asyncio
import logging
import signal
from collections.abc import Mapping
from contextlib import suppress
from time import monotonic
from typing import Any

import aiohttp
import psutil

from objstore_site.failover.database import DatabaseState
from objstore_site.failover.etcd import LEADER, Entry, Etcd
from objstore_site.failover.members import PATRONI_PORT, patroni_url
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Roster
from objstore_site.failover.site import Site
from objstore_site.hosts.membership import POSTGRES_PORT
from objstore_site.local.postgres import EmbeddedPostgres

log = logging.getLogger("objstore_site.ha.guards")

# It ends before another host can be promoted, which takes a lease of 20 s.
_PATRONI_SILENT_S = 13.0
# Patroni has this long to demote a primary once another host holds the lease.
_DEPOSED_S = 3.0
# How long a standby may fail to stream before it is cloned again: if the WAL that it needs is
# known to be gone, and otherwise.
_WAL_GONE_S = 10.0
_STUCK_S = 900.0


class Patroni:
    """This host's Patroni, through its REST API."""

    def __init__(self, session: aiohttp.ClientSession, address: str) -> None:
        self._session = session
        self._url = patroni_url(address)

    async def call(self, method: str, path: str, body: dict[str, Any] | None = None) -> bytes:
        """Raises `aiohttp.ClientError` or `TimeoutError`."""
        timeout = aiohttp.ClientTimeout(total=2)
        async with self._session.request(
            method, self._url + path, json=body, timeout=timeout, raise_for_status=True
        ) as response:
            return await response.read()

    async def configure(self, settings: dict[str, Any]) -> None:
        await self.call("PATCH", "/config", settings)

    async def is_alive(self) -> bool:
        try:
            await self.call("GET", "/liveness")
        except (aiohttp.ClientError, TimeoutError):
            return False
        return True


class Condition:
    """How long something has been true without a break."""

    def __init__(self) -> None:
        self._since: float | None = None

    def duration_s(self, is_true: bool) -> float:
        if not is_true:
            self._since = None
            return 0.0
        if self._since is None:
            self._since = monotonic()
        return monotonic() - self._since


class Fence:
    """Stops a primary whose Patroni hangs, before it could serve stale reads."""

    def __init__(self, site: Site, patroni: Patroni) -> None:
        self._site = site
        self._patroni = patroni
        self._silent, self._deposed = Condition(), Condition()

    async def check(self, roster: Roster, state: DatabaseState, leader: str) -> None:
        has_rivals = state.is_primary and not roster.anchor
        is_deposed = has_rivals and leader not in ("", self._site.name)
        is_silent = has_rivals and not await self._patroni.is_alive()
        deposed_s, silent_s = (
            self._deposed.duration_s(is_deposed),
            self._silent.duration_s(is_silent),
        )
        if deposed_s < _DEPOSED_S and silent_s < _PATRONI_SILENT_S:
            return
        log.error("Patroni is not in control of the primary; stopping both")
        server = EmbeddedPostgres(self._site.home.database, self._site.postgres_sockets)
        with suppress(psutil.Error):
            if postmaster := server.postmaster():
                postmaster.send_signal(signal.SIGQUIT)
        with suppress(OSError, ValueError, psutil.Error):
            process = psutil.Process(int((self._site.home.run / "patroni.pid").read_text()))
            if "patroni" in process.cmdline():
                process.kill()


class Recloner:
    """Has Patroni clone a standby again when it can no longer catch up with a running primary."""

    def __init__(self, patroni: Patroni) -> None:
        self._patroni = patroni
        self._stalled = Condition()
        self._lsn = 0

    async def check(self, state: DatabaseState, primary: Report | None) -> None:
        is_stalled = (
            not (state.is_primary or state.is_streaming) and state.received_lsn == self._lsn
        )
        self._lsn = state.received_lsn
        stalled_s = self._stalled.duration_s(primary is not None and is_stalled)
        is_wal_gone = primary is not None and 0 < state.received_lsn < primary.oldest_wal_lsn
        if stalled_s > (_WAL_GONE_S if is_wal_gone else _STUCK_S):
            self._stalled.duration_s(False)
            # Patroni refuses this while it is cloning or rewinding.
            await self._patroni.call("POST", "/reinitialize", {})
            log.warning("This standby cannot catch up, so it is cloned again")


async def refuses_everything(host: Host) -> bool:
    """Whether the host's kernel says that its PostgreSQL, Patroni and agent are not running."""

    async def refuses(port: int) -> bool:
        try:
            async with asyncio.timeout(0.5):
                _, writer = await asyncio.open_connection(host.address, port)
        except (OSError, TimeoutError) as error:
            return isinstance(error, ConnectionRefusedError)
        writer.close()
        return False

    ports = (POSTGRES_PORT, PATRONI_PORT, host.profile.agent_port)
    return all(await asyncio.gather(*map(refuses, ports)))


async def release_dead_leader(
    etcd: Etcd, leader: Entry, roster: Roster, reports: Mapping[str, Report]
) -> None:
    """End the lease of a killed primary early; Patroni then chooses the successor as usual.

    Every other member must find it dead and must not be streaming from it, so even a primary that
    only seems dead could not get a commit acknowledged.
    """
    name = leader.value.decode()
    witnesses = [reports.get(host.name) for host in roster.members if host.name != name]
    agree = all(report and report.dead_leader == leader.revision for report in witnesses)
    if agree and not roster.anchor and await etcd.swap(LEADER, leader.revision, None):
        log.warning("The primary on %s is dead; its lease is released", name)
