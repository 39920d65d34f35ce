"""The state of the namespace as this cell knows it, for commands, REST and metrics."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db.models import Count, Q, QuerySet, Sum
from django.db.models.functions import Now

from buckets.directory import ROLE
from buckets.models import Bucket, BucketDocument, NamespaceEntry
from objstore_core.base import clock
from objstore_core.base.errors import NoSuchBucket
from objstore_core.base.observability import metrics
from objstore_core.base.version import (
    announcement,
)
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_features.namespace import membership, notices, reconcile, resolving
from objstore_features.namespace.directory import marks, placement
from objstore_features.namespace.failover import confirmation, service, sightings
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import lag, settings
from objstore_features.namespace.models import (
    CellStatus,
    Holding,
    Lease,
    Mirror,
    Notice,
    PendingItem,
    SyncState,
)

# One PostgreSQL ends near this many versions, so a cell is full then whatever its drives say.
MAX_VERSIONS = 2_000_000_000
_MAX_LISTED = 20
_OWN = """
SELECT (SELECT coalesce(sum(size_bytes), 0)::float8 FROM drive WHERE state = 'active'),
       (SELECT coalesce(sum(free_bytes + trash_bytes), 0)::float8 FROM drive
         WHERE state = 'active'),
       (SELECT coalesce(sum(versions), 0)::bigint FROM usage),
       (SELECT coalesce(sum(bytes), 0)::bigint FROM usage), namespace_incarnation()
"""
# A report names this many of the standbys that are furthest behind.
_MAX_LAGS = 200


def own_report() -> dict[str, Any]:
    """What this cell tells the directory every second."""
    size_bytes, free_bytes, versions, stored_bytes, incarnation = statements.rows(_OWN)[0]
    lags, state = _standby_lags(), SyncState.objects.get()
    return {
        "fill": max(1 - free_bytes / size_bytes if size_bytes else 1.0, versions / MAX_VERSIONS),
        "versions": versions,
        "bytes": stored_bytes,
        "standby_lag_s": lags[0][1] if lags else 0.0,
        "lags": {str(bucket_id): lag_s for bucket_id, lag_s in lags[:_MAX_LAGS] if lag_s},
        "other_lag_s": lags[_MAX_LAGS][1] if len(lags) > _MAX_LAGS else 0.0,
        "failing_mirrors": Mirror.objects.exclude(last_error="").count(),
        "has_notices": Notice.objects.exists() or resolving.closed_copies().exists(),
        "is_rejoining": state.is_rejoining,
        "incarnation": incarnation,
        **announcement(),
        "copy": {"origin": state.origin, "position": state.position},
        "mark": marks.own(),
    }


def describe() -> dict[str, Any]:
    here = membership.require()
    return {
        "id": here.id,
        "cell": here.cell,
        "directory": here.directory,
        "term": here.term,
        "directory_silent_s": 0.0 if here.is_directory else round(here.silent_s, 1),
        "cells": cells(here),
        "auto_failover": service.describe(),
        "problems": problems(here),
    }


def cells(here: Membership) -> list[dict[str, Any]]:
    """A cell that is cut off from the directory knows nothing recent of the others."""
    statuses = {row.name: row for row in CellStatus.objects.all()}
    homes = dict(NamespaceEntry.objects.values_list("cell").annotate(count=Count("*")).order_by())
    lines = []
    for name, cell in sorted(here.cells.items()):
        seen = statuses.get(name)
        report = own_report() if name == here.cell else seen.report if seen else {}
        lines.append(
            {
                "name": name,
                "region": cell.region,
                "state": _state(here, name, seen),
                "is_directory": name == here.directory,
                "buckets": homes.get(name, 0),
                **{key: report.get(key) for key in ("fill", "versions", "bytes", "standby_lag_s")},
                "failing_mirrors": report.get("failing_mirrors"),
                "accepts_buckets": cell.accepts_buckets,
                "default_standby": cell.default_standby or None,
                "addresses": list(cell.addresses),
                "last_seen": seen.seen if seen else None,
            }
        )
    return lines


def problems(here: Membership) -> list[str]:
    """What an operator of this cell should attend to."""
    found = []
    if _is_cut_off(here):
        effect = "refuses requests" if here.is_isolated else "serves with its last identities"
        found.append(
            f"The directory in {here.directory} has not answered for {here.silent_s:.0f} s. This"
            f" cell {effect}."
        )
    if here.is_directory and (reason := statements.one("SELECT namespace_paused()")):
        found.append(reason)
    elif here.is_rejoining:
        found.append("This cell has gone back in time, and has not heard from the directory since.")
    found += [
        f"This cell refuses requests for {counted(count, 'bucket')} that may have failed over to"
        f" {cell} while it was down. Make sure that both cell ports run and reach each other. If"
        f" {cell} is lost or took nothing over, run `objstore namespace confirm {cell}` here."
        for cell, count in confirmation.waiting_buckets(here).items()
    ]
    if here.other_secret:
        found.append("A rotation is unfinished. Run `objstore namespace rotate-secret`.")
    statuses = {row.name: row for row in CellStatus.objects.all()}
    down = [name for name in sorted(here.cells) if _state(here, name, statuses.get(name)) == "down"]
    found += [f"The cell {name} does not report to the directory." for name in down]
    for mirror in Mirror.objects.exclude(last_error="").order_by("bucket_name")[:_MAX_LISTED]:
        found.append(f"The {mirror.purpose} of {mirror} is held up. {mirror.last_error}")
    found += map(resolving.describe_closed, resolving.closed_copies()[:_MAX_LISTED])
    found += _lease_problems(here) + notices.lines()
    found += [
        f"The cell {name} needs attention. Run `objstore namespace status` there."
        for name, row in sorted(statuses.items())
        if name != here.cell and row.report.get("has_notices")
    ]
    for holding in _waiting()[:_MAX_LISTED]:
        bucket = Bucket.objects.get(pk=holding.pk)
        lacking = ", ".join(settings.missing(bucket.tenant_id, holding.dormant))
        found.append(
            f"{counted(len(holding.dormant), 'setting')} of {bucket.name} cannot be applied"
            f" ({', '.join(holding.dormant)}). This cell lacks {lacking or 'a free destination'}."
        )
    return found


def of_bucket(name: str) -> dict[str, Any]:
    """Its mirrors are those of this cell, so ask its home."""
    membership.require()
    if (entry := NamespaceEntry.objects.filter(name=name).first()) is None:
        raise NoSuchBucket(f"There is no bucket {name}.")
    return {
        "bucket": name,
        "cell": entry.cell,
        "region": entry.region,
        "standby": entry.standby or None,
        "failed_over_from": entry.failed_from or None,
        "mirrors": [
            of_mirror(one) for one in Mirror.objects.filter(bucket_id=entry.id).order_by("cell")
        ],
    }


def of_mirror(mirror: Mirror, lags: dict[UUID, float] | None = None) -> dict[str, Any]:
    lags = lag.of_mirrors(mirror.bucket_id) if lags is None else lags
    left = PendingItem.objects.filter(mirror=mirror).aggregate(
        items=Count("id"), bytes=Sum("size", default=0)
    )
    is_sending = mirror.purpose not in (Mirror.Purpose.WATCH, Mirror.Purpose.DROP)
    states = {Mirror.Purpose.WATCH.value: "verifying", Mirror.Purpose.DROP.value: "removing"}
    return {
        "bucket": mirror.bucket_name,
        "cell": mirror.cell,
        "purpose": mirror.purpose,
        "state": states.get(mirror.purpose, mirror.state),
        "sent_items": mirror.sent,
        "pending_items": left["items"] if is_sending else 0,
        "pending_bytes": left["bytes"] if is_sending else 0,
        "lag_s": lags.get(mirror.id, 0.0),
        "last_error": mirror.last_error,
    }


def measure() -> None:
    """Set the gauges, if this store has joined a namespace."""
    if (here := membership.load()) is None:
        return
    statuses = {row.name: row for row in CellStatus.objects.all()}
    states = {name: _state(here, name, statuses.get(name)) for name in here.cells}
    metrics.namespace_cell_up.values = {
        (name,): int(state == "up") for name, state in states.items() if state != "unknown"
    }
    metrics.namespace_directory_silence.set(0.0 if here.is_directory else here.silent_s)
    report = own_report()
    metrics.namespace_standby_lag.set(report["standby_lag_s"])
    lost = Notice.objects.filter(kind=Notice.Kind.LOST).count()
    closed = resolving.closed_copies().count() + sum(confirmation.waiting_buckets(here).values())
    metrics.namespace_stuck.set(report["failing_mirrors"] + closed + lost + _waiting().count())
    counts = dict(Notice.objects.values_list("kind").annotate(count=Count("*")).order_by())
    metrics.namespace_notices.values = {(kind,): counts.get(kind, 0) for kind in Notice.Kind.values}
    metrics.namespace_lease_site_up.values = {
        (site["name"],): int(site["is_up"]) for site in service.describe()["sites"]
    }


def _standby_lags() -> list[tuple[UUID, float]]:
    """Each bucket's id and lag, the longest first."""
    standbys = Mirror.objects.filter(Q(purpose=Mirror.Purpose.STANDBY) | Q(keeps_copy=True))
    buckets = dict(standbys.values_list("id", "bucket_id"))
    lags = lag.of_mirrors() if buckets else {}
    return sorted(((buckets[id_], lags.get(id_, 0.0)) for id_ in buckets), key=lambda one: -one[1])


def _lease_problems(here: Membership) -> list[str]:
    described = service.describe()
    down = [site for site in described["sites"] if not site["is_up"]]
    found = [
        f"The lease service does not answer at {site['address']} ({site['name'].lstrip('_')})."
        for site in down
    ]
    if described["state"] == "starting":
        found.append("Automatic failover starts once all three sites and every cell have answered.")
    elif len(down) > 1:
        found.append("Nothing fails over by itself until two sites of the lease service answer.")
    refused = Mirror.objects.exclude(leased="").exclude(
        cell__in=Lease.objects.filter(valid_until__gt=Now()).values("peer")
    )
    if count := refused.count():
        found.append(
            f"Without a lease, this cell refuses writes to {counted(count, 'bucket')}. If the other"
            " sites are lost, run `objstore namespace set --auto-failover off`."
        )
    if here.is_armed and (count := reconcile.unopened(here).count()):
        found.append(
            f"This cell opens {counted(count, 'bucket')} once the former home has stopped writing."
            " If the lease service is lost too, turn automatic failover off."
        )
    return found + (_takeover_problems(here) if here.is_armed else [])


def _takeover_problems(here: Membership) -> list[str]:
    report = SyncState.objects.get().lease_report or {}
    unseen = {*report.get("without_lease", ())} - {*sightings.seen_cells(here), here.cell}
    found = [
        f"{cell} has had no lease since this cell regained contact with the lease service, so this"
        " cell does not take over from it by itself. If it is down, fail it over by the commands."
        for cell in sorted(unseen)
        if cell == here.directory
        or NamespaceEntry.objects.filter(cell=cell, standby=here.cell).exists()
    ]
    if count := Holding.objects.exclude(lacks_drives_since=None).count():
        found.append(
            f"This cell has lost too many drives to serve its copies of {counted(count, 'bucket')}."
            " See `objstore cluster status`. If the drives are lost for good, replace them, and"
            " then remove each standby and add it again."
        )
    return found


def _is_cut_off(here: Membership) -> bool:
    return not here.is_directory and here.silent_s > placement.SILENT_S


def _state(here: Membership, name: str, seen: CellStatus | None) -> str:
    if _is_cut_off(here):
        return {here.cell: "up", here.directory: "down"}.get(name, "unknown")
    is_recent = seen is not None and (clock.now() - seen.seen).total_seconds() < placement.SILENT_S
    return "up" if is_recent else "down"


def _waiting() -> QuerySet[Holding]:
    """Homes with settings that are still dormant."""
    copies = BucketDocument.objects.filter(kind=ROLE).values("bucket_id")
    return Holding.objects.exclude(Q(dormant={}) | Q(pk__in=copies))
