"""Bringing versions that were read back to the frequent level, within a daily budget per bucket."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from uuid import UUID

from django.db import transaction
from django.db.models import F, Sum

from buckets.access_levels import ARCHIVE_TIERS, FREQUENT, INTELLIGENT_TIERING, LEVELS
from buckets.models import Bucket
from buckets.values import BucketView
from objects.models import AccessSummary, ObjectAccess, Version
from objects.services.tiers import moves
from objects.services.tiers.access import queueing
from objects.services.tiers.access.queueing import VersionName
from objects.store import Store
from objects.values import read_days
from objects.values.tier_state import Tiering
from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from storage_nodes.models import Drive
from storage_nodes.policy import DEFAULT_GROUP, policy

PAGE_VERSIONS = 100
# Promotions leave this share of the frequent level's drives to clients' writes.
KEEP_FREE = 0.1

_NEXT_BUCKET = """
    SELECT bucket_id FROM object_access WHERE wants_promotion AND bucket_id > %s
     ORDER BY bucket_id LIMIT 1
"""


def next_bucket(after: UUID) -> UUID | None:
    """The next bucket that has reads to act on."""
    bucket_id: UUID | None = statements.one(_NEXT_BUCKET, after)
    return bucket_id


@transaction.atomic
def claim(bucket_id: UUID) -> list[VersionName]:
    """Take a page of requests, and return the versions to promote, which the caller settles.

    Versions that were read on more days come first. A request beyond the budget is dropped, and
    the next day's read repeats it. The budget is spent first, so a crash cannot exceed it.
    """
    summary, _ = AccessSummary.objects.select_for_update().get_or_create(bucket_id=bucket_id)
    if summary.promoted_on != (today := read_days.today()):
        summary.promoted_on, summary.promoted_bytes = today, 0
    waiting = ObjectAccess.objects.filter(bucket_id=bucket_id, wants_promotion=True)
    ids = list(waiting.order_by("-read_days").values_list("pk", flat=True)[:PAGE_VERSIONS])
    columns = ("key", "is_null", "size", "tiering")
    rows = Version.objects.filter(bucket_id=bucket_id).only(*columns).in_bulk(ids)
    bucket = Bucket.objects.filter(pk=bucket_id).first()
    if bucket is None:
        settle(ids)
        return []
    budget = budget_bytes(summary) if _has_room(BucketView.of(bucket)) else 0
    chosen, settled = [], []
    for version_id in ids:
        row = rows.get(version_id)
        state = Tiering(**(row and row.tiering) or {})
        # It can only have been read before it was archived, so the move is undone at any cost.
        is_mistake = state.level in ARCHIVE_TIERS
        if row is None or state.next_level == FREQUENT or (state.target and not state.next_level):
            settled.append(version_id)
        elif is_mistake or summary.promoted_bytes < budget:
            summary.promoted_bytes += row.size
            chosen.append(VersionName(bucket.name, row.key, row.id, row.is_null))
        else:
            settled.append(version_id)
            metrics.access_promotions.add(("over_budget",))
    summary.save(update_fields=["promoted_on", "promoted_bytes"])
    settle(settled)
    return chosen


def settle(version_ids: Sequence[UUID]) -> None:
    """Mark these requests as dealt with."""
    ObjectAccess.objects.filter(pk__in=version_ids).update(wants_promotion=False)


def budget_bytes(summary: AccessSummary) -> int:
    """What the bucket may promote in a day. The last version may overshoot it."""
    settings = config().tiering
    cold_bytes = sum(summary.totals.get(level, (0, 0))[1] for level in LEVELS[1:])
    return max(settings.promote_bytes, int(cold_bytes * settings.promote_percent / 100))


def _has_room(bucket: BucketView) -> bool:
    group = policy(bucket.policy_for(INTELLIGENT_TIERING)).group
    space = Drive.objects.filter(group=group, state=Drive.State.ACTIVE).aggregate(
        size=Sum("size_bytes", default=0), free=Sum(F("free_bytes") + F("trash_bytes"), default=0)
    )
    return group == DEFAULT_GROUP or bool(space["free"] >= KEEP_FREE * space["size"])


async def promote(store: Store, names: Sequence[VersionName]) -> None:
    """Queue the versions for the frequent level, unless they are there."""

    async def promote_one(name: VersionName) -> None:
        while (found := await queueing.look_up(store, name)) is not None:
            bucket, version = moves.subject(found)
            state = version.tiering
            is_in_place = version.storage_policy == bucket.policy_for(INTELLIGENT_TIERING)
            is_leaving_class = state.target is not None and state.next_level is None
            if is_leaving_class or (is_in_place and not state.level and not state.next_level):
                return
            if await queueing.queue(store, found, FREQUENT):
                metrics.access_promotions.add(("queued",))
                return

    await asyncio.gather(*map(promote_one, names))
