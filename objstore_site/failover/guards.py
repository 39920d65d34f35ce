"""What a member's agent does where Patroni alone would be slow, stuck or unsafe."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from time import monotonic
from typing import Any

import aiohttp

from objstore_site.failover.etcd import LEADER, Entry, Etcd
from objstore_site.failover.members import PATRONI_PORT, patroni_url
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Roster
from objstore_site.home.membership import POSTGRES_PORT

log = logging.getLogger("objstore_site.ha.guards")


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
        except aiohttp.ClientError, TimeoutError:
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


async def refuses_everything(host: Host) -> bool:
    """Whether the host's kernel says that its PostgreSQL, Patroni and agent are not running.

    A firewall can say the same, so this alone is no proof; see `witness.py`.
    """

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
