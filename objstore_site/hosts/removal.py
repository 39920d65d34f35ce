"""`cluster remove-host`, and the drives of a host that a wiped one has replaced."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection

from django.db import transaction

from objstore_core.base.errors import InvalidRequest
from objstore_core.base.wording import counted
from objstore_core.jobs.models import Job
from objstore_core.tenants import audit
from objstore_site.failover import selection
from objstore_site.failover.client import Agents, offers_drives, primary_of
from objstore_site.failover.reports import Report, can_hand_over
from objstore_site.failover.roster import Host, Profile, Roster
from objstore_site.failover.site import Site
from objstore_site.hosts import credential_handover
from objstore_site.system.waiting import NotInTime, wait_until
from storage_nodes.cluster import draining, drives, holds, redundancy
from storage_nodes.models import Drive, Node

_HANDOVER_WITHIN_S = 90.0
_ELECTION_WITHIN_S = 15.0


def remove_host(
    site: Site | None,
    name: str,
    *,
    force: bool,
    wait: Callable[[Job], object],
    actor: str,
    say: Callable[[str], object] = lambda line: None,
) -> list[int]:
    """Remove a host's drives, credentials and membership; returns the drives' ids. Repeatable.

    The drives of a running host are drained first. Those of a host that is down are removed only
    if all data can be read without them, unless `force` is given.
    """
    agents = Agents(site) if site else None
    roster, reports = _survey_after_election(agents) if agents else (None, {})
    host = _find(roster, name) if roster else None
    profile = host.profile if host else _find_removed(roster, name)
    nodes = list(Node.objects.filter(name__in=(profile and profile.nodes) or [name]))
    if profile is None and not nodes:
        raise InvalidRequest(f"There is no host {name}. `objstore cluster members` lists them.")
    if roster and host:
        _require_dispensable(roster, reports, host)
    used = [drive for node in nodes for drive in draining.drives_of(node)]
    if not force:
        holds.refuse_to_give_up([drive.pk for drive in used])
    is_running = _any_is_up(nodes)
    if host and host.profile.nodes:
        # Its agent may be restarting, or behind a firewall, while its drives are in use.
        is_running = host.name in reports or (is_running and offers_drives(host.profile))
    if is_running:
        _drain(used, wait, actor)
    else:
        give_up(nodes, force=force, actor=actor)
    audit.record(actor, "cluster.remove_host", host.name if host else name)
    # First, because a switchover or this host's own removal ends the connection to the database.
    for line in credential_handover.take_from(profile.name if profile else name, actor=actor):
        say(line)
    if agents and host:
        _end_membership(agents, host)
    return [drive.pk for drive in used]


@transaction.atomic
def give_up(nodes: Collection[Node], *, force: bool = False, actor: str) -> None:
    """Remove all drives of nodes that will not come back, or none. Repair restores their shards."""
    Node.objects.filter(pk__in=[node.pk for node in nodes]).update(state=Node.State.DOWN)
    used = [drive for node in nodes for drive in draining.drives_of(node)]
    if not force and (needed := max((redundancy.needing(one.pk) for one in used), default=0)):
        raise InvalidRequest(
            f"At least {counted(needed, 'segment')} cannot be read without this host. Bring it or"
            " other hosts back, or use --force if its data is lost for good."
        )
    Drive.objects.filter(pk__in=[drive.pk for drive in used]).update(state=Drive.State.REMOVED)
    for drive in used:
        audit.record(actor, "drive.remove", str(drive.pk), path=drive.path, was=drive.state)


def replaced_nodes(site: Site | None, own: Collection[Node]) -> list[Node]:
    """The nodes that these new ones replace: those of the host that had their address and port."""
    names = set(
        Node.objects.filter(address__in=[node.address for node in own]).values_list(
            "name", flat=True
        )
    )
    if site is not None:
        roster = site.stored_roster()
        former = selection.predecessor(roster, site.profile)
        for profile in [*roster.removed, *([former.profile] if former else [])]:
            if names.intersection(profile.nodes):
                names.update(profile.nodes)
    return list(Node.objects.filter(name__in=names - {node.name for node in own}))


def _survey_after_election(agents: Agents) -> tuple[Roster, dict[str, Report]]:
    """When the host of etcd's leader has just failed, the primary briefly reports no quorum."""
    deadline = time.monotonic() + _ELECTION_WITHIN_S
    while True:
        roster, reports = agents.survey()
        is_claimed = any(report.is_primary for report in reports.values())
        if primary_of(roster, reports) or not is_claimed or time.monotonic() > deadline:
            return roster, reports
        time.sleep(0.5)


def _find(roster: Roster, text: str) -> Host | None:
    matches = [
        host for host in roster.hosts if text in (host.name, host.address, *host.profile.nodes)
    ]
    if len(matches) > 1:
        raise InvalidRequest(f"Several hosts have the address {text}. Give the host's name.")
    return matches[0] if matches else None


def _find_removed(roster: Roster | None, text: str) -> Profile | None:
    """The host that an earlier run of the command removed."""
    removed = reversed(roster.removed) if roster else ()
    return next((one for one in removed if text in (one.name, one.address)), None)


def _any_is_up(nodes: Collection[Node]) -> bool:
    return any(node.state == Node.State.UP for node in nodes)


def _require_dispensable(roster: Roster, reports: dict[str, Report], host: Host) -> None:
    if host.name == roster.anchor:
        remedy = (
            "Add hosts until there are three members"
            if roster.is_ha
            else "Run `objstore cluster enable-ha` on three hosts"
        )
        raise InvalidRequest(
            f"{host.name} runs the only database that may be the primary. {remedy} first."
        )
    down = [one.name for one in roster.voters if one.name not in (host.name, *reports)]
    if host.runs_etcd and down:
        raise InvalidRequest(f"{', '.join(down)} is down. Start or remove that host first.")
    if primary_of(roster, reports) is None and roster.revision:
        raise InvalidRequest("The database has no primary, or its agent does not answer.")


def _drain(used: list[Drive], wait: Callable[[Job], object], actor: str) -> None:
    present = [drive for drive in used if drive.state != Drive.State.GONE]
    if present:
        for job in draining.start(present, actor=actor):
            wait(job)
    with transaction.atomic():
        for drive in Drive.objects.filter(pk__in=[drive.pk for drive in used]):
            drives.remove(drive, actor=actor)


def _end_membership(agents: Agents, host: Host) -> None:
    failure = "there is no primary"

    def is_removed() -> bool:
        nonlocal failure
        roster, reports = agents.survey()
        primary = primary_of(roster, reports)
        try:
            if primary is not None and primary.name == host.name:
                if not can_hand_over(reports[primary.name]):
                    raise InvalidRequest("no standby has caught up")
                agents.switch_over(primary)
            elif primary is not None:
                agents.call(reports[primary.name].profile, "remove", host.name)
                return True
        except InvalidRequest as error:
            failure = error.message
        return False

    try:
        wait_until(is_removed, what="", timeout_s=_HANDOVER_WITHIN_S, every_s=1)
    except NotInTime:
        raise InvalidRequest(
            f"The drives are removed, but the host is still listed ({failure}). Run this again."
        ) from None
