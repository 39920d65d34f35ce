"""Stops a primary before another can be promoted, so that it serves no stale reads."""

from __future__ import annotations

import asyncio
import json
import logging
import signal
from collections.abc import Mapping
from contextlib import suppress
from time import monotonic

import aiohttp
import psutil

from objstore_core.base import clock
from objstore_core.base.io import strict_paths
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.failover.etcd import LEADER, PATRONI_CONFIG, Etcd, EtcdError
from objstore_site.failover.guards import Patroni
from objstore_site.failover.members import patroni_file
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.system import pid_files

log = logging.getLogger("objstore_site.ha.guards")

# The primary is stopped this long before its lease ends.
_MARGIN_S = 4.0
# How long a primary may run when its lease cannot be read, but the other members vouch for it.
_VOUCHED_S = 6.0
# The same after the agent's start, and after a promotion.
_FIRST_S = 13.0
_ASK_WITHIN_S = 2.0


class Fence:
    """Goes by the lease in etcd: Patroni's REST API may answer while its main loop hangs."""

    def __init__(self, site: Site, etcd: Etcd, patroni: Patroni) -> None:
        self._site, self._etcd, self._patroni = site, etcd, patroni
        self._deadline: float | None = None
        self._is_paused = False

    async def check(self, roster: Roster, reports: Mapping[str, Report]) -> None:
        """Call it every second. It returns within `_MARGIN_S`."""
        if roster.anchor or not self._serves_as_primary():
            self._deadline = None
            return
        if self._deadline is None:
            self._deadline = monotonic() + _FIRST_S
        # Both at once, so that a silent etcd does not delay the decision.
        lease_end, is_vouched = await asyncio.gather(
            self._lease_end(roster), self._is_vouched_for(roster, reports)
        )
        if lease_end is not None:
            self._deadline = lease_end - _MARGIN_S
        elif is_vouched or self._is_paused:
            self._deadline = max(self._deadline, monotonic() + _VOUCHED_S)
        timeline = reports[self._site.name].wal_timeline
        has_successor = any(
            report.is_primary and report.wal_timeline > timeline > 0 and name != self._site.name
            for name, report in reports.items()
        )
        is_deposed = has_successor and lease_end is None
        if (is_deposed or monotonic() >= self._deadline) and self._serves_as_primary():
            self._stop()

    async def _lease_end(self, roster: Roster) -> float | None:
        """Until when no other member can be promoted; None if etcd does not say."""
        voters = self._site.located(roster).voters
        voters.sort(key=lambda one: one.name != self._site.name)
        self._etcd.use([one.address for one in voters])
        asked_at = monotonic()
        with suppress(EtcdError, TimeoutError):
            async with asyncio.timeout(_ASK_WITHIN_S):
                keys = await self._etcd.read(LEADER, PATRONI_CONFIG)
                settings = keys[PATRONI_CONFIG].value if PATRONI_CONFIG in keys else b"{}"
                self._is_paused = bool(json.loads(settings).get("pause"))
                leader = keys.get(LEADER)
                if leader and leader.value.decode() != self._site.name:
                    return asked_at
                # Paused, Patroni promotes nobody. Without a leader key, the last deadline stands,
                # since Patroni may be taking the key again after an outage of etcd.
                if leader and not self._is_paused:
                    return asked_at + await self._etcd.lease_left_s(leader.lease)
        return None

    async def _is_vouched_for(self, roster: Roster, reports: Mapping[str, Report]) -> bool:
        """Whether all other members still follow it, and its Patroni is keeping it that way."""
        assert self._deadline is not None
        if self._deadline - monotonic() > _VOUCHED_S:
            return False
        others = [reports.get(one.name) for one in roster.members if one.name != self._site.name]
        if not all(report and report.is_streaming for report in others):
            return False
        try:
            status = json.loads(await self._patroni.call("GET", "/patroni"))
        except aiohttp.ClientError, OSError, TimeoutError, ValueError:
            return False
        reaches_etcd = abs(clock.timestamp() - status.get("dcs_last_seen", 0)) < _VOUCHED_S
        return reaches_etcd or bool(status.get("failsafe_mode_is_active"))

    def _serves_as_primary(self) -> bool:
        """From the files, because a server that is too busy to answer the agent still serves."""
        data = self._site.home.database
        try:
            status = (data / "postmaster.pid").read_text().splitlines()[7].strip()
        except OSError, IndexError:
            return False
        is_standby = strict_paths.exists(data / "standby.signal")
        return status == "ready" and not is_standby and _postmaster(self._site) is not None

    def _stop(self) -> None:
        stop_primary(self._site)


def _postmaster(site: Site) -> psutil.Process | None:
    return EmbeddedPostgres(site.home.database, site.postgres_sockets).postmaster()


def stop_primary(site: Site) -> None:
    """End PostgreSQL at once, and Patroni, which the runner then starts again."""
    log.error("Patroni is not in control of the primary; stopping both")
    with suppress(psutil.Error):
        if postmaster := _postmaster(site):
            postmaster.send_signal(signal.SIGQUIT)
    with suppress(psutil.Error):
        process = pid_files.named_process(site.home.run / "patroni.pid")
        if process and process.cmdline()[-2:] == ["patroni", str(patroni_file(site.config))]:
            process.kill()
