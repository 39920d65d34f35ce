"""Walks a bucket's INTELLIGENT_TIERING versions through an index, and finds those due to move."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

import orjson
from django.db import transaction

from buckets.access_levels import (
    FREQUENT,
    INTELLIGENT_TIERING,
    MIN_SIZE_BYTES,
    due_level,
    is_colder,
)
from buckets.values import BucketView
from objects.maintenance.indexes import BY_AGE, DAY, STATE
from objects.models import ObjectAccess
from objects.services import table_guard
from objects.services.tiers import moves
from objects.services.tiers.access import queueing
from objects.store import Store
from objects.tiers import last_read
from objects.values import read_days
from objects.values.tier_state import Tiering
from objstore_core.django_helpers import statements

PAGE_VERSIONS = 1000
# The state, day, key and rank of the last version that was read, as JSON values.
Position = list[Any]

_AT_ONCE = 100
_START = ("-infinity", "", 0)
_USE_INDEXES = "SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off"
_PAGE = f"""
    SELECT {DAY}::text, key, rank, id, is_null, size, storage_policy, tags::text, tiering::text,
           (SELECT last_read FROM object_access WHERE version_id = version.id), is_marker
      FROM version
     WHERE same(bucket_id, %s) AND {STATE} = %s AND storage_class = '{INTELLIGENT_TIERING}'
       AND {BY_AGE}
       AND ({DAY}, key, rank) > (%s::date, %s, %s)
     ORDER BY {DAY}, key, rank LIMIT %s
"""
_FORGET = f"""
    WITH page AS (
        SELECT version_id FROM object_access WHERE version_id > %s ORDER BY version_id LIMIT 5000
    ), forgotten AS (
        DELETE FROM object_access WHERE version_id = ANY (ARRAY(
            SELECT version_id FROM page WHERE NOT EXISTS (
                SELECT FROM version WHERE id = page.version_id
                   AND storage_class = '{INTELLIGENT_TIERING}' OFFSET 0)))
    )
    SELECT version_id FROM page ORDER BY version_id DESC LIMIT 1
"""


class Entry(NamedTuple):
    key: str
    id: UUID
    is_null: bool
    size: int
    storage_policy: str
    tags: dict[str, str]
    tiering: Tiering
    last_read: datetime | None

    @property
    def level(self) -> str:
        return self.tiering.level or FREQUENT

    @property
    def is_tracked(self) -> bool:
        return self.size >= MIN_SIZE_BYTES


def pages(bucket_id: UUID, after: Position | None = None) -> Iterator[tuple[list[Entry], Position]]:
    """Current versions, then noncurrent ones. Each page comes with the position after it."""
    position = after or ["c", *_START]
    while True:
        with transaction.atomic():
            statements.changed(_USE_INDEXES)
            rows = statements.rows(_PAGE, bucket_id, *position, PAGE_VERSIONS)
        if rows:
            position = [position[0], *rows[-1][:3]]
            yield [_entry(row) for row in rows if not row[-1]], position
        if len(rows) < PAGE_VERSIONS:
            if position[0] == "n":
                return
            position = ["n", *_START]


def destination(
    bucket: BucketView, entry: Entry, *, in_days: int = 0, guard: table_guard.Guard | None = None
) -> str | None:
    """The level to queue the version for, if any. It is the present one if that was remapped."""
    is_queued = entry.tiering.target is not None and not moves.is_misdirected(bucket, entry.tiering)
    if not entry.is_tracked or is_queued:
        return None
    idle = read_days.idle_days(entry.last_read) + in_days
    due = last_read.level_due(bucket, entry.key, entry.tags, idle)
    if guard is not None and guard.protects(entry.key):
        due = due_level(bucket.access_levels, {}, idle)  # without the archive levels
    if is_colder(due, entry.level):
        return due
    # The frequent level is only filled by writes and reads, since it may be small.
    place = None if entry.level == FREQUENT else bucket.access_levels.get(entry.level)
    if place is None:
        return None
    is_in_place = place.tier == (entry.tiering.tier or "") and (
        place.tier or entry.storage_policy == bucket.policy_for(INTELLIGENT_TIERING, entry.level)
    )
    return None if is_in_place else entry.level


def start_tracking(bucket_id: UUID, entries: Sequence[Entry]) -> None:
    """Count the versions without a record as read today: they are new, or the store was rebuilt."""
    today = read_days.today()
    unknown = sorted(one.id for one in entries if one.is_tracked and one.last_read is None)
    ObjectAccess.objects.bulk_create(
        (ObjectAccess(version_id=one, bucket_id=bucket_id, last_read=today) for one in unknown),
        ignore_conflicts=True,
    )


async def queue_moves(store: Store, bucket: BucketView, entries: Sequence[Entry]) -> int:
    """Queue the versions that are due; how many. Each move checks the last read again.

    Moves to a level's former place are replaced or cancelled here, because the `transition` job
    never reaches them if that is a tier which is down.
    """

    async def queue(entry: Entry, level: str | None) -> bool:
        name = queueing.VersionName(bucket.name, entry.key, entry.id, entry.is_null)
        found = await queueing.look_up(store, name)
        if found is None or moves.subject(found)[1].tiering != entry.tiering:
            return False
        if level is None:
            await moves.cancel(store, found)
            return False
        return await queueing.queue(store, found, level)

    guard = await table_guard.load_for_job(store, bucket)
    due = [
        (one, level)
        for one in entries
        if (level := destination(bucket, one, guard=guard))
        or moves.is_misdirected(bucket, one.tiering)
    ]
    queued = 0
    for start in range(0, len(due), _AT_ONCE):
        queued += sum(await asyncio.gather(*(queue(*one) for one in due[start : start + _AT_ONCE])))
    return queued


def forget_departed(after: UUID) -> UUID | None:
    """Delete a page of records whose versions are gone or in another class. None at the end."""
    last: UUID | None = statements.one(_FORGET, after)
    return last


def _entry(row: Sequence[Any]) -> Entry:
    _, key, _, version_id, is_null, size, storage_policy, tags, tiering, read_at, _ = row
    state = Tiering(**orjson.loads(tiering or "null") or {})
    return Entry(key, version_id, is_null, size, storage_policy, orjson.loads(tags), state, read_at)
