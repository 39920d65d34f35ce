"""`cluster upgrade-postgresql --major`, for a single store and for a cluster."""

from __future__ import annotations

import fcntl
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from msgspec.structs import replace

from objstore_core.base import clock
from objstore_core.base.config import Config
from objstore_core.base.errors import InvalidRequest
from objstore_site.embedded import postgres_upgrade, programs
from objstore_site.embedded.postgres_lock import DataDirectoryLock, in_use_message
from objstore_site.failover import data_directory
from objstore_site.failover.client import Agents, primary_of
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Host, Role, Roster
from objstore_site.failover.site import Site
from objstore_site.home import database_path
from objstore_site.home.directory import Home
from objstore_site.recovery import gate
from objstore_site.system.waiting import NotInTime, wait_until

_PAUSED_WITHIN_S = 300.0
# Ahead of any revision that the coordinator may publish meanwhile.
_REVISION_LEAD = 1000


def upgrade(config: Config, major: int, say: Callable[[str], None]) -> Path:
    """Returns where the former data directory is kept. A failure leaves everything as it was."""
    home, site = Home(config.home), Site.of(config)
    if site is not None and site.membership.is_ha:
        with _exclusively(site):
            return _upgrade_cluster(site, major, say)
    _require_older(home, major)
    home.prepare()
    home.lock()
    if DataDirectoryLock(home.database, home.sockets() / "postgresql").is_in_use():
        raise InvalidRequest(in_use_message(home.database))
    upgraded, data = _build(home, major, say), home.database
    former = data.with_name(f"{data.name}.{clock.now():%Y%m%dT%H%M%S.%f}")
    # In one step, since a start that found no data directory would create an empty database.
    database_path.exchange(upgraded, data)
    postgres_upgrade.install(upgraded, former)
    return former


def _require_older(home: Home, major: int) -> None:
    try:
        current = int((home.database / "PG_VERSION").read_text())
    except FileNotFoundError:
        raise InvalidRequest("This host has no embedded database.") from None
    if major <= current:
        raise InvalidRequest(f"The database has version {current}. Give a later one.")
    programs.postgresql(major)
    postgres_upgrade.require_room(home.database)


def _build(home: Home, major: int, say: Callable[[str], None]) -> Path:
    database_path.make_renamable(home.database_entry)
    sockets, log = home.sockets() / "postgresql", home.logs / "postgresql.log"
    return postgres_upgrade.build(home.database, major, sockets, log, say)


@contextmanager
def _exclusively(site: Site) -> Iterator[None]:
    with (site.directory / "recovery.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise InvalidRequest("An upgrade or a recovery is running on this host.") from None
        yield


def _upgrade_cluster(site: Site, major: int, say: Callable[[str], None]) -> Path:
    """The hosts pause, as for a recovery, and the standbys are then cloned in a new epoch."""
    agents = Agents(site)
    roster, reports = agents.survey()
    _require_whole_cluster(site, roster, reports)
    paused = replace(roster, recovering=site.name, revision=roster.revision + _REVISION_LEAD)
    outcome = replace(paused, recovering="", revision=paused.revision + 1)
    if not roster.recovering:
        _require_older(site.home, major)
        for host in roster.members:
            agents.call(
                host.profile, "fetch-postgresql", major, timeout_s=programs.FETCHED_WITHIN_S
            )
    try:
        say("Waiting for the hosts to pause.")
        _announce(site, agents, paused)
        reports = _wait_until_paused(agents, paused)
        data_directory.undo_replacement(site)  # after an attempt that was killed
        # The primary's role may have moved while the hosts were stopping.
        remedy = "Run this again on the primary's host once the cluster is back."
        gate.require_newest(site, roster, reports, remedy)
        _require_older(site.home, major)
        upgraded = _build(site.home, major, say)
        former = data_directory.replace_database(
            site, lambda: postgres_upgrade.install(upgraded, site.home.database)
        )
        assert former is not None
        hosts = tuple(
            Host(profile=host.profile, role=Role.VOTER if host.name == site.name else Role.CLIENT)
            for host in roster.hosts
        )
        outcome = replace(
            outcome, epoch=roster.epoch + 1, anchor=site.name, postgres_major=major, hosts=hosts
        )
    finally:
        _announce(site, agents, outcome)
    return former


def _require_whole_cluster(site: Site, roster: Roster, reports: dict[str, Report]) -> None:
    for host in roster.hosts:
        if host.name not in reports or reports[host.name].health is None:
            raise InvalidRequest(f"{host.name} is down, or runs an earlier release of objstore.")
    if roster.recovering not in ("", site.name):
        raise InvalidRequest(f"The cluster is paused by a command on {roster.recovering}.")
    if roster.recovering:
        if not data_directory.has_copy(site, roster.epoch):
            raise InvalidRequest("Run `objstore cluster recover` here to end the cluster's pause.")
        return
    if (primary := primary_of(roster, reports)) is None:
        raise InvalidRequest("The database has no primary. See `objstore cluster members`.")
    if primary.name != site.name:
        raise InvalidRequest(f"Run this on {primary.name}, which has the primary database.")


def _wait_until_paused(agents: Agents, paused: Roster) -> dict[str, Report]:
    reports: dict[str, Report] = {}

    def are_paused() -> bool:
        reports.update(agents.survey()[1])
        found = [reports.get(host.name) for host in paused.hosts]
        return all(one and one.is_paused and one.roster == paused for one in found)

    try:
        wait_until(are_paused, what="the hosts to pause", timeout_s=_PAUSED_WITHIN_S, every_s=1)
    except NotInTime as error:
        raise InvalidRequest(f"The upgrade {error}, and has changed nothing.") from None
    return reports


def _announce(site: Site, agents: Agents, roster: Roster) -> None:
    """Hosts that miss this learn it from the others."""
    if roster.is_newer_than(site.stored_roster()):
        site.store_roster(roster)
    for host in roster.hosts:
        with suppress(InvalidRequest):
            agents.call(host.profile, "adopt", roster)
