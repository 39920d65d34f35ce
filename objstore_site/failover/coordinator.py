"""Changes of membership, made by the agent on the primary's host.

Each step makes one small change from what etcd holds, so that another agent can continue after a
failover. Below three members, the anchor is etcd's only voter and commits wait for nobody. On the
way up, voters are added first, then commits wait for a standby, and only then may a standby be
promoted. The way down is the reverse, so a host is never promoted without every commit.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from time import monotonic
from typing import Any

from msgspec.structs import replace

from objstore_site.failover import selection
from objstore_site.failover.etcd import Etcd, Member
from objstore_site.failover.members import peer_url, synchronous_settings
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Role, Roster
from objstore_site.failover.selection import MEMBERS

log = logging.getLogger("objstore_site.ha.coordinator")

_LEARN_S = 120.0


@dataclass(frozen=True, kw_only=True)
class Situation:
    """What a step decides from. `reports` are those of the running hosts, by name."""

    roster: Roster
    own: Report
    reports: Mapping[str, Report]
    patroni_config: bytes
    sync_state: bytes
    # Whether this agent has listened for long enough to say that a host is down.
    knows_who_is_up: bool

    @property
    def streaming(self) -> set[str]:
        """The primary, and the standbys that have caught up with it."""
        names = {standby.name for standby in self.own.standbys if standby.is_streaming}
        return names | {self.own.profile.name}


class Coordinator:
    def __init__(self, etcd: Etcd, configure: Callable[[dict[str, Any]], Awaitable[None]]) -> None:
        self._etcd = etcd
        self._configure = configure
        self._learning_since: dict[str, float] = {}

    async def step(self, now: Situation) -> Roster:
        """The next roster, which equals the present one if nothing in it has to change."""
        roster = selection.admit(now.roster, [one.profile for one in now.reports.values()])
        if roster != now.roster or not roster.is_ha:
            return roster
        if recruit := selection.recruit(roster, now.reports):
            return roster.with_host(recruit.name, role=Role.STANDBY)
        roster = await self._align(now, await self._etcd.members())
        if roster != now.roster:
            return roster
        members = await self._etcd.members()
        if len(roster.members) >= MEMBERS:
            return await self._grow(now, members)
        return await self._shrink(now, members) if now.knows_who_is_up else roster

    async def leave_etcd(self, host: Host) -> None:
        """Take away a host's vote. It must keep running until then, or the quorum may be lost."""
        if member := _member_of(host, await self._etcd.members()):
            await self._etcd.remove(member)

    async def _align(self, now: Situation, members: list[Member]) -> Roster:
        """Make the roster and etcd's own member list agree."""
        roster, strangers = now.roster, list(members)
        for host in (one for one in now.roster.hosts if one.runs_etcd):
            member = _member_of(host, members)
            if member is None:
                roster = _without_vote(roster, host)
                continue
            strangers.remove(member)
            role = Role.LEARNER if member.is_learner else Role.VOTER
            roster = roster.with_host(host.name, role=role, etcd_id=member.id)
            if _has_lost_its_data(host, now.reports.get(host.name)):
                log.warning("%s has lost etcd's data and joins etcd again", host.name)
                strangers.append(member)
            elif member.peer_url != peer_url(host.address):
                await self._etcd.move(member, host.address)
        for member in strangers:
            await self._etcd.remove(member)
        return roster

    async def _grow(self, now: Situation, members: list[Member]) -> Roster:
        roster, primary = now.roster, now.own.profile.name
        if learner := next((one for one in members if one.is_learner), None):
            if monotonic() - self._learning_since.setdefault(learner.id, monotonic()) > _LEARN_S:
                await self._etcd.remove(learner)  # it may have lost its data, and gets a new seat
            else:
                await self._etcd.promote(learner)  # refused until it has caught up
            return await self._align(now, await self._etcd.members())
        ready = [
            host for host in roster.members if not host.runs_etcd and host.name in now.streaming
        ]
        # Two voters are less available than one, so the second waits until the third is ready.
        if ready and len(roster.voters) + len(ready) >= MEMBERS:
            added = await self._etcd.add_learner(ready[0].address)
            seat = roster.revision + 1
            return roster.with_host(ready[0].name, role=Role.LEARNER, etcd_id=added.id, seat=seat)
        if len(roster.voters) < MEMBERS:
            return roster
        if roster.anchor:
            if not _is_synchronous(now):
                await self._configure(synchronous_settings(is_on=True))
            # Until the primary has written this, Patroni would promote any standby.
            elif json.loads(now.sync_state or b"{}").get("leader") == primary:
                return replace(roster, anchor="")
        elif not json.loads(now.patroni_config or b"{}").get("check_timeline"):
            await self._configure(synchronous_settings(is_on=True))  # set by an earlier release
        elif retiree := selection.retiree(roster, now.streaming, primary):
            await self.leave_etcd(retiree)
            return roster.with_host(retiree.name, role=Role.CLIENT, etcd_id="")
        return roster

    async def _shrink(self, now: Situation, members: list[Member]) -> Roster:
        roster, primary = now.roster, now.own.profile.name
        if roster.anchor != primary:
            own = roster.find(primary)
            return replace(roster, anchor=primary) if own and own.role is Role.VOTER else roster
        for host in roster.hosts:
            if host.runs_etcd and host.name != primary:
                await self.leave_etcd(host)
                return _without_vote(roster, host)
        if len(members) == 1 and _is_synchronous(now):
            await self._configure(synchronous_settings(is_on=False))
        return roster


def _member_of(host: Host, members: list[Member]) -> Member | None:
    return next((one for one in members if one.id == host.etcd_id or one.name == host.name), None)


def _without_vote(roster: Roster, host: Host) -> Roster:
    return roster.with_host(host.name, role=Role.STANDBY, etcd_id="")


def _has_lost_its_data(host: Host, report: Report | None) -> bool:
    """A voter that has forgotten what it voted for must not vote again under the same id."""
    if report is None or report.has_etcd_data or host.role is not Role.VOTER:
        return False
    return report.roster.find(host.name) == host


def _is_synchronous(now: Situation) -> bool:
    return bool(json.loads(now.patroni_config or b"{}").get("synchronous_mode"))
