"""Reclones a standby that is damaged or cannot catch up, and never leaves it without a copy."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from time import monotonic

from objstore_core.base.io import strict_paths
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.failover import clones, damage_plan, pending_mark
from objstore_site.failover.base_backup import CloneError, Source
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.etcd import CLONING, Entry, Etcd
from objstore_site.failover.guards import Condition
from objstore_site.failover.reports import Report
from objstore_site.failover.site import Site
from objstore_site.home import database_path

log = logging.getLogger("objstore_site.ha.guards")

# How long a standby may stand still, although replication connections work, before it is cloned:
# if the WAL that it needs is gone, if it runs but does not stream, and if it does not even run.
_WAL_GONE_S = 10.0
_NOT_STREAMING_S = 120.0
_STUCK_S = 900.0
# The same if its control file is unreadable, and how often it may fail to start.
_UNREADABLE_S, _FAILED_STARTS = 30.0, 5
_TEST_EVERY_S = 3.0
_RETRY_AFTER_S = 60.0
_STOPPED_WITHIN_S = 180.0
_AWAITS_COMPARISON = (
    "Its database from before the recovery is compared with the primary first. If that takes long,"
    " logs/comparison.log there says why."
)


@dataclass(frozen=True, kw_only=True)
class Observation:
    """What the agent saw in one round. `reports` are those of the running hosts."""

    state: DatabaseState
    own: Report
    primary: Report | None
    reports: Mapping[str, Report]
    # The key that says whose turn it is to be cloned.
    turn: Entry | None
    # Whether collection is held for this copy, which may have the last commits.
    is_awaited: bool = False
    # Whether the data directory is from before a recovery, and the runner has yet to compare it.
    has_former_copy: bool = False
    # Changes while a recovery, a rewind or a first clone advances.
    work: object = None


class Recloner:
    """Members take turns through a key in etcd, and a turn lasts until the clone streams."""

    def __init__(self, site: Site, etcd: Etcd) -> None:
        self._site, self._etcd = site, etcd
        # A sentence for status while the standby does not stream.
        self.activity = ""
        # Whether this host has the turn, or is asking for it.
        self.is_cloning = False
        # Whether the runner should stop the database and call `clones.swap_in`, or move it.
        self.wants_stop = False
        self._stalled, self._abandoned = Condition(), Condition()
        self._seen: object = None
        self._starts: set[int] = set()
        self._next_test_at = 0.0
        self._copying: asyncio.Task[None] | None = None
        self._source = ""
        self._has_clone = False

    async def check(self, now: Observation) -> None:
        self.wants_stop = False
        state, primary = now.state, now.primary
        is_replaced = now.own.damage and (
            self.is_cloning or damage_plan.may_replace(now.own, primary)
        )
        if state.is_primary or (state.is_streaming and not is_replaced):
            if state.is_streaming and strict_paths.exists(clones.replaced(self._site)):
                if not _is_caught_up(now):
                    return
                kept = await asyncio.to_thread(clones.retire_replaced, self._site)
                fate = f"kept in {kept}" if kept else "deleted"
                log.warning("The clone is streaming, so the copy that it replaced is %s", fate)
            await self._give_up(now, "")
        elif now.has_former_copy:
            await self._give_up(now, _AWAITS_COMPARISON)
        elif now.own.is_failover_paused:
            await self._give_up(now, "It is not cloned again while Patroni is paused.")
        elif primary is None and self.is_cloning:
            self._stalled.duration_s(False)  # one late report must not undo hours of copying
        elif primary is None or primary.profile.name == self._site.name:
            await self._give_up(now, "")
        elif primary.damage:
            await self._give_up(now, "It is not cloned from a damaged primary.")
        elif not now.own.has_quorum:
            self._stalled.duration_s(False)  # neither the turn nor a pause is known
        elif self._copying is not None or self._has_clone:
            await self._follow_clone(now, primary)
        elif await self._needs_clone(now, primary):
            await self._begin(now, primary)

    async def _needs_clone(self, now: Observation, primary: Report) -> bool:
        seen = (now.state.received_lsn, now.work)
        if seen != self._seen:
            self._seen = seen
            self._stalled.duration_s(False)
        if monotonic() < self._next_test_at:
            return False
        self._next_test_at = monotonic() + _TEST_EVERY_S
        try:
            await Source(self._site, primary.profile.address).test_replication()
        except CloneError as error:
            await self._give_up(now, str(error))
            return False
        if now.own.awaits_comparison and not self.is_cloning:
            # An awaited copy has not tried to stream yet.
            self._stalled.duration_s(not now.is_awaited)
            return False
        if now.own.wal_timeline > primary.wal_timeline > 0:
            await self._give_up(now, "Its copy has a later timeline than the primary, and is kept.")
            return False
        if damage_plan.may_replace(now.own, primary) and not self.is_cloning:
            return True
        lsn = now.state.received_lsn
        # A copy that is still awaited after its comparison has diverged, and commits wait for it.
        is_urgent = now.is_awaited and not (self.is_cloning or primary.standbys)
        limit_s = _WAL_GONE_S if is_urgent or lsn < primary.oldest_wal_lsn else _NOT_STREAMING_S
        if not lsn:
            is_patient = now.own.wal_lsn and not is_urgent
            limit_s = _STUCK_S if is_patient else min(_STUCK_S, _UNREADABLE_S)
        if self._stalled.duration_s(True) <= limit_s and not self._keeps_failing(now):
            return False
        if self.is_cloning:
            await self._fail(now, "The clone does not stream either.")
            return False
        return True

    def _keeps_failing(self, now: Observation) -> bool:
        """Each attempt looks like progress. Patroni writes the settings before it."""
        with suppress(OSError):
            self._starts.add((self._site.home.database / "postgresql.conf").stat().st_mtime_ns)
        return len(self._starts) > _FAILED_STARTS and not now.state.received_lsn

    async def _begin(self, now: Observation, primary: Report) -> None:
        holder = now.turn.value.decode() if now.turn else ""
        if holder not in ("", self._site.name):
            report = now.reports.get(holder)
            is_idle = report is None or not report.is_cloning
            # Its report may be a few seconds older than the key.
            if self._abandoned.duration_s(is_idle) <= _WAL_GONE_S:
                self.activity = f"It is cloned again after {holder}."
                return
        self._abandoned.duration_s(False)
        if clones.needs_move(self._site):
            self.wants_stop = True
            return
        revision = now.turn.revision if now.turn else 0
        if await self._etcd.swap(CLONING, revision, self._site.name.encode()):
            cause = "is damaged" if now.own.damage else "cannot catch up"
            log.warning("This standby %s, so it is cloned again", cause)
            self._starts.clear()
            self.is_cloning, self._source = True, primary.profile.name
            self.activity = "It is being cloned again, beside its old copy."
            self._copying = asyncio.create_task(self._copy(now, primary))

    async def _copy(self, now: Observation, primary: Report) -> None:
        site, own = self._site, now.own
        if now.is_awaited:
            await asyncio.to_thread(_keep_uncompared, site)
        # The runner stops a damaged standby, which would confirm commits that the clone lacks.
        server = EmbeddedPostgres(site.home.database, site.postgres_sockets)
        deadline = monotonic() + _STOPPED_WITHIN_S
        while own.damage and server.postmaster():
            if monotonic() > deadline:
                raise CloneError("The damaged standby does not stop.")
            await asyncio.sleep(0.5)
        await asyncio.to_thread(clones.discard, site, clones.verified(site))
        source = Source(site, primary.profile.address)
        await source.clone(clones.unfinished(site), primary.roster.postgres_major)
        clones.unfinished(site).rename(clones.verified(site))

    async def _follow_clone(self, now: Observation, primary: Report) -> None:
        if not self._has_turn(now) or primary.profile.name != self._source:
            await self._give_up(now, "")
        elif self._copying is None:
            self.wants_stop = self._has_clone = strict_paths.exists(clones.verified(self._site))
            self._stalled.duration_s(False)
        elif self._copying.done():
            error, self._copying = self._copying.exception(), None
            self._has_clone = error is None
            if error is not None:
                await self._fail(now, str(error))

    async def _fail(self, now: Observation, reason: str) -> None:
        self._next_test_at = monotonic() + _RETRY_AFTER_S
        await self._give_up(now, reason)

    async def _give_up(self, now: Observation, reason: str) -> None:
        """Drop any clone that is not in use, and pass the turn on."""
        if reason and reason != self.activity:
            log.warning("This standby does not stream, and keeps its copy. %s", reason)
        self.activity, self._has_clone = reason, False
        self._starts.clear()
        self._stalled.duration_s(False)
        if self._copying is not None:
            self._copying.cancel()
            await asyncio.gather(self._copying, return_exceptions=True)
            self._copying = None
        if strict_paths.exists(clones.unfinished(self._site)) or strict_paths.exists(
            clones.verified(self._site)
        ):
            await asyncio.to_thread(clones.discard_unused, self._site)
        self.is_cloning = False
        if now.turn and self._has_turn(now):
            await self._etcd.swap(CLONING, now.turn.revision, None)

    def _has_turn(self, now: Observation) -> bool:
        return now.turn is not None and now.turn.value.decode() == self._site.name


def _keep_uncompared(site: Site) -> None:
    data = site.home.database
    if database_path.has_files(data) and not (
        clones.is_kept(site) or strict_paths.exists(clones.replaced(site))
    ):
        pending_mark.write(site, pending_mark.unmergeable())
        clones.keep_after_swap(site)
        log.warning("This copy cannot be compared with the primary. %s", pending_mark.ADVICE)


def _is_caught_up(now: Observation) -> bool:
    standbys = now.primary.standbys if now.primary else ()
    return any(one.name == now.own.profile.name and one.is_streaming for one in standbys)
