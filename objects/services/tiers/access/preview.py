"""What a setting would move, by the decision that the scan uses. It changes nothing."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

from buckets.access_levels import LEVELS, Levels
from buckets.configuration.intelligent_tiering import ArchiveRules
from buckets.models import Bucket
from buckets.values import BucketView
from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.services import buckets, table_guard
from objects.services.tiers.access import scan
from objects.store import Store
from objstore_core.base import clock

MAX_SECONDS = 10.0
MAX_IN_DAYS = 3650


async def authorized_bucket(store: Store, who: Requester, name: str) -> BucketView:
    """A preview counts objects by prefix and tag, so it also needs the right to list them."""
    await authorize_listing(store, who, "ListObjectVersions", name)
    return await buckets.get(store, who, name, "ListBucketIntelligentTieringConfigurations")


def of_levels(levels: Levels, in_days: int = 0) -> dict[str, Any]:
    """For the whole store, if these levels were mapped and nothing were read for `in_days`."""

    def views() -> Iterator[BucketView]:
        for row in Bucket.objects.select_related("tenant").order_by("name").iterator():
            yield replace(BucketView.of(row), access_levels=levels)

    return _moves(views(), in_days)


def of_rules(bucket: BucketView, rules: ArchiveRules | None, in_days: int = 0) -> dict[str, Any]:
    """For one bucket, with these archive rules or else its saved ones."""
    if rules is not None:
        bucket = replace(bucket, documents=bucket.documents | {rules.KIND: rules.dumps()})
    return _moves([bucket], in_days)


def _moves(views: Iterable[BucketView], in_days: int) -> dict[str, Any]:
    totals: dict[tuple[str, str], tuple[int, int]] = {}
    until, is_complete = clock.monotonic() + MAX_SECONDS, True
    for bucket, entries in _pages(views):
        if clock.monotonic() > until:
            is_complete = False
            break
        guard = table_guard.for_job(bucket) if entries else None
        for entry in entries:
            if level := scan.destination(bucket, entry, in_days=in_days, guard=guard):
                objects, size = totals.get((entry.level, level), (0, 0))
                totals[entry.level, level] = objects + 1, size + entry.size
    lines = [
        {"source": source, "destination": level, "objects": amount[0], "bytes": amount[1]}
        for source in LEVELS
        for level in LEVELS
        if (amount := totals.get((source, level)))
    ]
    return {
        "complete": is_complete,
        "objects": sum(objects for objects, _ in totals.values()),
        "bytes": sum(size for _, size in totals.values()),
        "moves": lines,
    }


def _pages(views: Iterable[BucketView]) -> Iterator[tuple[BucketView, list[scan.Entry]]]:
    for bucket in views:
        yield bucket, []  # so that the time is checked between empty buckets too
        for entries, _ in scan.pages(bucket.id):
            yield bucket, entries
