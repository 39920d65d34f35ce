"""The cluster's hosts for status, the doctor and metrics, from the agent's view."""

from __future__ import annotations

from dataclasses import replace
from urllib.parse import unquote

from objstore_core.base import clock
from objstore_core.base.config import Config
from objstore_core.base.config import config as current_config
from objstore_core.base.io import strict_paths
from objstore_core.base.observability import metrics
from objstore_site.failover.reports import (
    Health,
    Report,
    View,
    disk_faults_of,
    health_of,
    read_view,
)
from objstore_site.failover.roster import Host, Roster
from objstore_site.failover.site import Site
from objstore_site.failover.tested_members import TestedHost, TestedMembers
from objstore_site.home.directory import Home
from storage_nodes.cluster.members import Database, Members, Mode


def current(config: Config | None = None) -> Members:
    """What this host knows. It reads only files of the home."""
    config = config or current_config()
    if (site := Site.of(config)) is None:
        return Members(mode=Mode.SINGLE if _is_embedded(config) else Mode.EXTERNAL)
    if (view := read_view(config.home)) is None:
        return from_reports(site, site.stored_roster(), {}, "")
    return replace(_members(view), has_own_redis=site.has_own_redis)


def from_reports(site: Site, roster: Roster, reports: dict[str, Report], primary: str) -> Members:
    """The same from the agents that answered, if any, while this host's is not running."""
    view = View(
        written_at=clock.timestamp(),
        roster=site.located(roster),
        up=tuple(reports),
        with_quorum=tuple(name for name, report in reports.items() if report.has_quorum),
        primary=primary,
        redis="",
        standbys=reports[primary].standbys if primary else (),
        is_failover_paused=any(report.is_failover_paused for report in reports.values()),
        health=health_of(reports),
    )
    return replace(_members(view), is_agent_silent=True, has_own_redis=site.has_own_redis)


def measure(view: View) -> None:
    """Set the gauges that must stay true while the database is down."""
    if not view.roster.is_ha:
        return
    members = _members(view).members
    up = sum(bool(host.is_up) for host in members)
    metrics.members.values = {("up",): up, ("down",): len(members) - up}
    metrics.database_primary.values = {
        (host.name,): int(host.database is Database.PRIMARY) for host in members
    }
    standbys = [host for host in members if host.lag_s is not None]
    metrics.standby_lag.values = {(host.name,): host.lag_s for host in standbys}
    metrics.standby_lag_bytes.values = {(host.name,): host.lag_bytes for host in standbys}


def _is_embedded(config: Config) -> bool:
    """The runner passes the embedded server's URL to its children as `DATABASE_URL` too."""
    home, url = Home(config.home), unquote(config.database.url)
    return not url or (strict_paths.is_dir(home.database) and f"host={home.sockets()}/" in url)


def _members(view: View) -> Members:
    roster = view.roster
    return TestedMembers(
        mode=Mode.HA if roster.is_ha else Mode.NO_HA,
        hosts=tuple(_host(view, host) for host in roster.hosts),
        primary=view.primary,
        anchor=roster.anchor,
        recovering=roster.recovering,
        is_failover_paused=view.is_failover_paused,
    )


def _host(view: View, host: Host) -> TestedHost:
    is_heard = host.name in view.up
    standby = next((one for one in view.standbys if one.name == host.name and is_heard), None)
    if host.name == view.primary:
        database = Database.PRIMARY
    elif not (host.is_member and is_heard and view.roster.is_ha):
        database = Database.NONE
    elif standby is None or not standby.is_streaming:
        database = Database.NOT_STREAMING
    else:
        database = Database.SYNCHRONOUS if standby.is_synchronous else Database.ASYNCHRONOUS
    # Without high availability, a host may run an earlier release, which has no agent.
    silence_means_down = view.roster.is_ha and bool(view.up)
    health = view.health.get(host.name, Health())
    # A member knows best what is wrong with it.
    faults = (one.faults.get(host.name) for one in (health, *view.health.values()))
    versions = (one.etcd_versions.get(host.name) for one in (health, *view.health.values()))
    return TestedHost(
        name=host.name,
        address=host.address,
        zone=host.profile.zone,
        role=host.role.value,
        is_up=is_heard or (False if silence_means_down else None),
        database=database,
        has_quorum=host.name in view.with_quorum,
        serves_redis=host.name == view.redis,
        lag_bytes=standby.lag_bytes if standby else None,
        lag_s=standby.lag_s if standby else None,
        obstacle=host.profile.obstacle,
        fault=next(filter(None, faults), ""),
        disk_fault=disk_faults_of(view.health).get(host.name, ""),
        is_other_store=any(host.name in one.other_stores for one in view.health.values()),
        activity=health.activity,
        etcd_version=next(filter(None, versions), ""),
        postgres_version=health.postgres_version,
        needs_restart=health.needs_restart,
    )
