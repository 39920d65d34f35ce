"""The part of the agent that notices damage in this host's database, and begins its repair."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from time import monotonic
from urllib.parse import quote

from msgspec.structs import replace

from objstore_core.base import clock, notices
from objstore_core.base.config import environment
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.isolation import python_command
from objstore_site.embedded.postgres import USER
from objstore_site.embedded.suspicion import Suspicion
from objstore_site.failover import damage_mark, damage_plan, database
from objstore_site.failover.client import Agents
from objstore_site.failover.damage_plan import Action, Repair
from objstore_site.failover.guards import Condition
from objstore_site.failover.merge_trigger import Attempt, rebuild_subject
from objstore_site.failover.reports import Report
from objstore_site.failover.site import Site
from objstore_site.failover.standby_scrub import StandbyScrub

log = logging.getLogger("objstore_site.ha.guards")

_READ_EVERY_S = 5.0


class DamageMonitor:
    """`repair` is None unless this host runs a damaged primary."""

    def __init__(self, site: Site) -> None:
        self._site, logs = site, site.home.logs
        self.repair: Repair | None = None
        # The timeline on which this host's primary has passed its last check, or 0, and when.
        self.verified_timeline, self.verified_at = 0, 0.0
        self._standby = StandbyScrub(site)
        # Under Patroni, PostgreSQL writes to Patroni's log.
        self._suspicion = Suspicion(site.home, logs / "postgresql.log", logs / "patroni.log")
        self._page_check: asyncio.Task[str] | None = None
        self._waiting = Condition()
        self._queued_timeline = 0
        self._read_at = 0.0

    async def check(
        self, own: Report, primary: Report | None, reports: Mapping[str, Report]
    ) -> None:
        """One round, which lasts as long as a switch if it makes one."""
        self._post_notice(primary)
        self._suspicion.read_logs(is_checking=bool(self._page_check) or self._standby.is_running)
        self._collect_page_check(own)
        self._check_standby(own, primary)
        if primary is None or primary.profile.name != self._site.name:
            self.repair, self.verified_timeline, self._read_at = None, 0, 0.0
            mark = damage_mark.read(self._site, own.roster.epoch)
            if primary and primary.has_quorum and mark and not mark.is_deposed:
                damage_mark.write(self._site, replace(mark, is_deposed=True))
            if primary:
                self._waiting.duration_s(False)
            return
        if monotonic() >= self._read_at:
            self._read_at = monotonic() + _READ_EVERY_S
            with suppress(InvalidRequest):  # if damage is the cause, the log shows it
                await self._follow_record(own)
        if not damage_mark.read(self._site, own.roster.epoch):
            self.repair = None
            self._waiting.duration_s(False)
            if self._page_check is None and self._suspicion.take():
                self._page_check = asyncio.create_task(self._check_pages())
        elif own.damage:
            await self._repair(own, reports)

    def _check_standby(self, own: Report, primary: Report | None) -> None:
        if own.is_streaming and not self._standby.is_running and self._suspicion.take():
            (self._site.home.run / notices.DAMAGE_FILE).unlink(missing_ok=True)
            self._suspicion.back_off()
            self._standby.request()
        if damage := self._standby.poll(own, primary):
            self._mark(own, damage)

    async def _follow_record(self, own: Report) -> None:
        site = self._site
        found = await database.last_check(site.postgres_sockets)
        self.verified_timeline = own.wal_timeline if found and not found.damage else 0
        self.verified_at = found.began_at if found else 0.0
        if found is None:
            if own.wal_timeline > max(1, self._queued_timeline):
                await database.queue_check(site.postgres_sockets)
                self._queued_timeline = own.wal_timeline
        elif found.damage:
            self._mark(own, found.damage)
        elif (mark := damage_mark.read(site, own.roster.epoch)) and mark.found_at < found.began_at:
            damage_mark.clear(site)

    def _mark(self, own: Report, damage: str) -> None:
        if damage_mark.read(self._site, own.roster.epoch) is None:
            log.error("This host's copy of the database is damaged. %s", damage)
            damage_mark.write(
                self._site,
                damage_mark.Mark(damage=damage, epoch=own.roster.epoch, found_at=clock.timestamp()),
            )

    async def _check_pages(self) -> str:
        sockets = quote(str(self._site.postgres_sockets), safe="")
        url = f"postgresql://{USER}@/objstore?host={sockets}&target_session_attrs=primary"
        variables = {
            "DATABASE_URL": url,
            "OBJSTORE_DATABASE_HOSTS_FILE": "",
            "DJANGO_SETTINGS_MODULE": "objstore_site.settings",
        }
        process = await asyncio.create_subprocess_exec(
            *python_command("objstore_site.failover.page_check"),
            env=environment(variables),
            stdout=asyncio.subprocess.PIPE,
        )
        return (await process.communicate())[0].decode()

    def _collect_page_check(self, own: Report) -> None:
        if self._page_check is not None and self._page_check.done():
            finished, self._page_check = self._page_check, None
            self._suspicion.back_off()
            if damage := finished.result():
                self._mark(own, damage)

    async def _repair(self, own: Report, reports: Mapping[str, Report]) -> None:
        is_complete = all(host.name in reports for host in own.roster.hosts)
        repair = damage_plan.decide(
            own,
            reports,
            waited_s=self._waiting.duration_s(is_complete and not own.is_failover_paused),
            has_rebuild_failed=Attempt.read(self._site) == Attempt(rebuild_subject(own.roster)),
        )
        if repair != self.repair:
            log.warning("The primary database is damaged. %s", repair.advice)
        self.repair = repair
        if repair.action is Action.SWITCH:
            host = self._site.own_entry(own.roster)
            await asyncio.to_thread(Agents(self._site).switch_over, host, repair.successor)

    def _post_notice(self, primary: Report | None) -> None:
        notice = None
        if primary is not None and primary.damage:
            problem = f"The database on {primary.profile.name} is damaged. {primary.damage}"
            notice = notices.Notice(problem, primary.repair_advice, is_critical=True)
        elif self._standby.keeps_failing:
            log_file = self._site.home.logs / "agent.log"
            notice = notices.Notice(
                f"The standby on {self._site.name} cannot be checked.", f"{log_file} says why."
            )
        notices.post(self._site.home.path, notices.DAMAGE, notice)
