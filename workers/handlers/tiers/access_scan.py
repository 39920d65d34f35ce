"""Queues INTELLIGENT_TIERING versions that have gone unread, and sums up each bucket's levels."""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from typing import Any
from uuid import UUID

from buckets.models import AccessLevel, Bucket
from buckets.values import BucketView
from objects import blocking
from objects.models import AccessSummary
from objects.services.tiers.access import report, scan
from objstore_core.jobs.catalogue import ACCESS_SCAN
from objstore_core.jobs.step import Step
from workers.helpers import moving
from workers.runtime.context import Context
from workers.runtime.registry import handles

_FIRST = str(UUID(int=0))


@handles(ACCESS_SCAN)
def access_scan(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The cursor holds the last finished bucket, and the position and totals within the next."""
    if not AccessLevel.objects.exists() and not AccessSummary.objects.exists():
        return
    moving.require_index("version_age")
    state = deepcopy(cursor) or {"after": _FIRST, "within": None, "forgotten": _FIRST, "done": 0}
    buckets = Bucket.objects.select_related("tenant").order_by("id")
    while row := buckets.filter(id__gt=state["after"]).first():
        for _ in _scan_bucket(row, state):
            yield Step(done=state["done"], cursor=deepcopy(state))
        state |= {"after": str(row.id), "within": None}
        yield Step(done=state["done"], cursor=deepcopy(state))
    AccessSummary.objects.exclude(bucket_id__in=Bucket.objects.values("id")).delete()
    while last := scan.forget_departed(UUID(state["forgotten"])):
        state["forgotten"] = str(last)
        yield Step(done=state["done"], cursor=deepcopy(state))


def _scan_bucket(row: Bucket, state: dict[str, Any]) -> Iterator[None]:
    within = state["within"]
    if within is None or within["bucket"] != str(row.id):
        within = state["within"] = {"bucket": str(row.id), "position": None, "totals": {}}
    bucket = None
    for entries, position in scan.pages(row.id, within["position"]):
        bucket = bucket or BucketView.of(row)
        if bucket.access_levels:
            scan.start_tracking(bucket.id, entries)
        blocking.call(scan.queue_moves, bucket, entries)
        report.count(within["totals"], entries)
        within["position"] = position
        state["done"] += len(entries)
        yield
    report.save(row.id, within["totals"])
