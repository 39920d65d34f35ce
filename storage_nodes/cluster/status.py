"""The cluster as an operator sees it: tolerance, capacity, states. Reads only.

Here: putting the rows together. Not here: the judgement (`tolerance`), the page for people
(`cluster_text`), keeping the rows true (`health`).
"""

from collections.abc import Iterable
from dataclasses import asdict
from datetime import timedelta
from typing import Any

from django.db import connection

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.db.standbys import STANDBYS, Standbys
from objstore_core.django_helpers import statements
from objstore_core.jobs import feed_status, instance, sleep_state, trusted_clock
from storage_nodes.cluster import copy_holds, default_policy, exposure, holds, lost_data, survey
from storage_nodes.cluster.capacity import is_full
from storage_nodes.cluster.inventory import DRIVES, DriveView, drive_views
from storage_nodes.cluster.placement import in_group
from storage_nodes.cluster.redundancy import LOST
from storage_nodes.cluster.retired import current_nodes
from storage_nodes.cluster.tolerance import Tolerance, tolerance
from storage_nodes.models import Drive, Node
from storage_nodes.node.keyfile import load
from storage_nodes.policy import OFFERED, StoragePolicy, policy

# When nobody has looked at the nodes for so long, the states below are history.
_STALE_AFTER_S = 15.0


def status(*, scan: bool = False, may_scan: bool = True) -> dict[str, Any]:
    """Everything about the cluster; its keys are an interface. Options: see `survey.current`."""
    views = _views()
    segment_size = config().coding.segment_size
    policies = list(map(policy, _policies(views)))
    default = policies[0]
    full = is_full(in_group(views, default), default.copies_fast, segment_size)
    # A full store takes no new data, which says nothing about the redundancy of what it has.
    usable = [view for view in views if view.can_take(0 if full else segment_size)]
    judged = [tolerance(usable, one) for one in policies]
    standbys = Standbys(*statements.rows(STANDBYS)[0])
    nodes = list(current_nodes().select_related("zone").order_by("name"))
    listed = Drive.objects.filter(node__in=nodes).select_related("node__zone")
    drives = list(listed.order_by("node__name", "path"))
    measured = survey.current(scan=scan, may_scan=may_scan)
    lost = lost_data.counts()
    measured["segments"]["unreadable"] += lost["segments"]
    promise = _promise(judged[0], standbys.confirmed)
    promise = _limited_by_open_packs(promise, tolerance(usable, default.staged()))
    return {
        "cluster": str(load(config().nodes.key_file).cluster),
        "tolerance": _limited_by_journal(promise, measured["stored"]["journal"]),
        "policies": [asdict(one) for one in judged],
        "metadata": {
            "synchronous_standbys": standbys.confirmed,
            "required_standbys": standbys.required,
            "writes_blocked": standbys.blocks_writes,
            "reason": standbys.describe(),
        },
        "collection": holds.current().to_dict() | {"copy_holds": copy_holds.current()},
        "clock": asdict(trusted_clock.hold()),
        "ownership": asdict(instance.hold()),
        "feed": _feed(),
        "full": full,
        "capacity": _capacity(views),
        "unknown_disks": _unknown_disks(views),
        **measured,
        "lost": lost,
        "observed": _observed(),
        "groups": _groups(views, default),
        "zones": _zones(drives, views),
        "nodes": [_node(node) for node in nodes],
        "drives": [drive_line(drive) for drive in drives],
    }


def drive_line(drive: Drive) -> dict[str, Any]:
    """One drive, as commands show it."""
    is_silent = drive.node.state == Node.State.DOWN and drive.state not in LOST
    return {
        "id": drive.pk,
        "zone": drive.node.zone.name,
        "node": drive.node.name,
        "path": drive.path,
        "state": drive.state,
        "group": drive.group,
        "weight": drive.weight,
        "size_bytes": drive.size_bytes,
        "free_bytes": drive.free_bytes,
        "trash_bytes": drive.trash_bytes,
        "drained_at": drive.drained_at,
        "uuid": str(drive.uuid),
        "reason": "Unreachable: its node is down." if is_silent else drive.reason,
    }


def _promise(judged: Tolerance, standbys: int) -> dict[str, Any]:
    """What may be told to a user: the weaker of shards and metadata."""
    return {
        "policy": judged.policy,
        "drives": judged.drives,
        "nodes": judged.nodes,
        "zones": judged.zones,
        "disks": min(judged.disks, standbys),
        "until_coded": judged.until_coded,
        "reason": judged.reason,
    }


def _limited_by_open_packs(promise: dict[str, Any], fresh: Tolerance) -> dict[str, Any]:
    """Small writes go to packs that may have been placed before the cluster grew."""
    packs = exposure.of_open_packs(promise["policy"])
    lower = {
        name: max(0, spare)
        for name in ("nodes", "zones")
        if (spare := packs[name]) is not None and spare < min(promise[name], getattr(fresh, name))
    }
    reason = "Small objects still go to a pack that spans too few nodes; it is sealed in seconds."
    return promise | lower | {"reason": reason} if lower else promise


def _limited_by_journal(promise: dict[str, Any], journal: dict[str, int | None]) -> dict[str, Any]:
    """The database may be lost with a host, and then data is only as safe as the journal."""
    spares = {name: max(0, spare or 0) for name, spare in journal.items()}
    lower = {name: spare for name, spare in spares.items() if spare < promise[name]}
    reason = (
        "The journal has no snapshot yet; see `objstore jobs list --family journal`."
        if journal["drives"] is None
        else "The journal's copies survive fewer losses than the shards."
    )
    return promise | lower | {"reason": f"{promise['reason']} {reason}"} if lower else promise


def _policies(views: list[DriveView]) -> list[str]:
    """The default first, then what is offered, then the default on every other group."""
    default = policy(default_policy.current())
    grouped = sorted(default.in_group(view.group).name for view in views)
    return list(dict.fromkeys([default.name, *OFFERED, *grouped]))


def _groups(views: list[DriveView], default: StoragePolicy) -> list[dict[str, Any]]:
    lines = []
    for name in sorted({view.group for view in views}):
        members = [view for view in views if view.group == name]
        full = is_full(members, default.copies_fast, config().coding.segment_size)
        lines.append({"name": name, "drives": len(members), **_capacity(members), "full": full})
    return lines


def _views() -> list[DriveView]:
    with connection.cursor() as cursor:
        cursor.execute(DRIVES)
        return drive_views(cursor.fetchall())


def _capacity(views: Iterable[DriveView]) -> dict[str, int]:
    """Sizes count once per file system."""
    present = [view for view in views if view.state in ("active", "draining", "fenced")]
    disks = {view.disk for view in present}
    file_systems = {view.file_system: view for view in present}
    size = sum(view.size_bytes for view in file_systems.values())
    free = sum(view.free_bytes for view in file_systems.values())
    return {"disks": len(disks), "size_bytes": size, "free_bytes": free}


def _unknown_disks(views: list[DriveView]) -> int:
    """How many of the disks in `_capacity` are file systems whose physical disks are unknown."""
    present = [view for view in views if view.state not in LOST]
    return len({view.disk for view in present} - {view.disk for view in present if view.disks})


def _zones(drives: list[Drive], views: list[DriveView]) -> list[dict[str, Any]]:
    by_zone: dict[int, list[DriveView]] = {}
    for view in views:
        by_zone.setdefault(view.zone, []).append(view)
    found = {drive.node.zone_id: drive.node.zone.name for drive in drives}
    return [
        {"name": name, "drives": len(by_zone.get(zone, [])), **_capacity(by_zone.get(zone, []))}
        for zone, name in sorted(found.items(), key=lambda each: each[1])
    ]


def _node(node: Node) -> dict[str, Any]:
    return {
        "name": node.name,
        "zone": node.zone.name,
        "state": node.state,
        "address": node.address,
        "last_seen": node.last_seen,
    }


def _feed() -> dict[str, Any]:
    blocker = feed_status.blocker()
    return {
        "journal_lag_s": feed_status.journal_lag_s(),
        "blocker": asdict(blocker) if blocker else None,
        "consumers": [asdict(consumer) for consumer in feed_status.consumers()],
    }


def _observed() -> dict[str, Any]:
    """Whether anybody has looked at the nodes lately."""
    latest = max((node.last_seen for node in Node.objects.all() if node.last_seen), default=None)
    fresh = latest is not None and abs(clock.now() - latest) < timedelta(seconds=_STALE_AFTER_S)
    asleep = latest is not None and not fresh and sleep_state.is_asleep()
    return {"last_seen": latest, "fresh": fresh or asleep, "asleep": asleep}
