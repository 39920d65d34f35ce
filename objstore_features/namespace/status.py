"""The state of the namespace as this cell knows it, for commands, REST and metrics."""

from __future__ import annotations

from typing import Any

from django.db.models import Count, Min, Q, QuerySet, Sum

from buckets.directory import CONFLICT, ROLE
from buckets.models import Bucket, BucketDocument, NamespaceEntry
from objstore_core.base import clock
from objstore_core.base.errors import NoSuchBucket
from objstore_core.base.observability import metrics
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_features.namespace import membership
from objstore_features.namespace.directory import placement
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import settings
from objstore_features.namespace.models import CellStatus, Holding, Mirror, PendingItem

# One PostgreSQL ends near this many versions, so a cell is full then whatever its drives say.
MAX_VERSIONS = 2_000_000_000
_MAX_LISTED = 20
_OWN = """
SELECT (SELECT coalesce(sum(size_bytes), 0)::float8 FROM drive WHERE state = 'active'),
       (SELECT coalesce(sum(free_bytes), 0)::float8 FROM drive WHERE state = 'active'),
       (SELECT coalesce(sum(versions), 0)::bigint FROM usage),
       (SELECT coalesce(sum(bytes), 0)::bigint FROM usage), namespace_incarnation()
"""
# Pending items are inserted in order, so each mirror's first is its oldest.
_LAG = """
SELECT coalesce(max(extract(epoch FROM now() - (
    SELECT since FROM namespace_pending WHERE mirror_id = m.id ORDER BY id LIMIT 1)))::float8, 0)
FROM namespace_mirror m WHERE purpose = 'standby'
"""


def own_report() -> dict[str, Any]:
    """What this cell tells the directory every second."""
    size_bytes, free_bytes, versions, stored_bytes, incarnation = statements.rows(_OWN)[0]
    return {
        "fill": max(1 - free_bytes / size_bytes if size_bytes else 1.0, versions / MAX_VERSIONS),
        "versions": versions,
        "bytes": stored_bytes,
        "standby_lag_s": round(statements.one(_LAG), 1),
        "failing_mirrors": Mirror.objects.exclude(last_error="").count(),
        "incarnation": incarnation,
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
    statuses = {row.name: row for row in CellStatus.objects.all()}
    down = [name for name in sorted(here.cells) if _state(here, name, statuses.get(name)) == "down"]
    found += [f"The cell {name} does not report to the directory." for name in down]
    for mirror in Mirror.objects.exclude(last_error="").order_by("bucket_name")[:_MAX_LISTED]:
        found.append(f"The {mirror.purpose} of {mirror} is held up. {mirror.last_error}")
    for name in _conflicts().values_list("bucket__name", flat=True)[:_MAX_LISTED]:
        found.append(
            f"Another cell holds the name {name}, so this cell's bucket is closed. Rename it with"
            " `objstore namespace resolve`."
        )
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


def of_mirror(mirror: Mirror) -> dict[str, Any]:
    left = PendingItem.objects.filter(mirror=mirror).aggregate(
        items=Count("id"), bytes=Sum("size", default=0), oldest=Min("since")
    )
    is_sending = mirror.purpose not in (Mirror.Purpose.WATCH, Mirror.Purpose.DROP)
    has_lag = is_sending and left["oldest"] is not None
    states = {Mirror.Purpose.WATCH.value: "verifying", Mirror.Purpose.DROP.value: "removing"}
    return {
        "bucket": mirror.bucket_name,
        "cell": mirror.cell,
        "purpose": mirror.purpose,
        "state": states.get(mirror.purpose, mirror.state),
        "sent_items": mirror.sent,
        "pending_items": left["items"] if is_sending else 0,
        "pending_bytes": left["bytes"] if is_sending else 0,
        "lag_s": round((clock.now() - left["oldest"]).total_seconds(), 1) if has_lag else 0.0,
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
    metrics.namespace_stuck.set(
        report["failing_mirrors"] + _conflicts().count() + _waiting().count()
    )


def _is_cut_off(here: Membership) -> bool:
    return not here.is_directory and here.silent_s > placement.SILENT_S


def _state(here: Membership, name: str, seen: CellStatus | None) -> str:
    if _is_cut_off(here):
        return {here.cell: "up", here.directory: "down"}.get(name, "unknown")
    is_recent = seen is not None and (clock.now() - seen.seen).total_seconds() < placement.SILENT_S
    return "up" if is_recent else "down"


def _conflicts() -> QuerySet[BucketDocument]:
    return BucketDocument.objects.filter(kind=ROLE, body=CONFLICT)


def _waiting() -> QuerySet[Holding]:
    """Homes with settings that are still dormant."""
    copies = BucketDocument.objects.filter(kind=ROLE).values("bucket_id")
    return Holding.objects.exclude(Q(dormant={}) | Q(pk__in=copies))
