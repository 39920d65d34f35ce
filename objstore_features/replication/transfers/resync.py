"""A pass over a bucket's versions that brings their backlog up to date. It calls no destination."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_features.replication.models import Link, Resync, Tombstone
from objstore_features.replication.transfers import backlog
from objstore_features.replication.transfers.table_files import TableFiles

PAGE = 200
# With this rank, a page starts after all versions of its key.
AFTER_KEY = -(2**63)

# A key's oldest version comes first, because that is the order in which they must be sent.
_NEXT_KEYS = """
    SELECT DISTINCT key FROM (
        SELECT key FROM version WHERE same(bucket_id, %s) AND key > %s ORDER BY key LIMIT %s) page
    ORDER BY key
"""
_VERSIONS = """
    SELECT id, key, rank FROM version WHERE same(bucket_id, %s) AND key = ANY (%s) AND rank < %s
     ORDER BY key, rank DESC LIMIT %s
"""
_RESYNC = "SELECT resync_version(id, %s::uuid[]) FROM unnest(%s::uuid[]) id"
_OF_CELL = """
    SELECT dormant ? 'replication', replication_paused::text FROM namespace_holding
     WHERE bucket_id = %s
"""
_SELECT_MISSED = "SELECT select_missed(id, %s::jsonb) FROM unnest(%s::uuid[]) id"
_END_PAUSE = """
    UPDATE namespace_holding SET replication_paused = NULL
     WHERE bucket_id = %s AND replication_paused IS NOT NULL AND NOT dormant ? 'replication'
"""


def step(request: Resync, key: str, rank: int) -> tuple[str, int] | None:
    """Resync the versions after a position. Returns the next position, or None at the end."""
    return _step(request, key, rank, TableFiles(request))


@transaction.atomic
def _step(request: Resync, key: str, rank: int, tables: TableFiles) -> tuple[str, int] | None:
    bucket_id = request.bucket_id
    rows = statements.rows(_VERSIONS, bucket_id, [key], rank, PAGE)
    if not rows:
        keys = [row[0] for row in statements.rows(_NEXT_KEYS, bucket_id, key, PAGE)]
        rows = statements.rows(_VERSIONS, bucket_id, keys, 0, PAGE)
    if not rows:
        return None
    ids = [row[0] for row in rows]
    backlog.lock_keys(ids, bucket_id)
    # Without links, the pass would forget what waits. Another begins when the rules apply again.
    is_dormant, paused = next(iter(statements.rows(_OF_CELL, bucket_id)), (False, None))
    if is_dormant:
        return None
    backfill = [
        link.id
        for link in Link.objects.filter(bucket_id=bucket_id).defer("report")
        if link.destination in request.backfill or not link.is_tracked
    ]
    if paused:
        statements.rows(_SELECT_MISSED, paused, ids)
    statements.rows(_RESYNC, backfill, ids)
    tables.queue([(row[0], row[1]) for row in rows])
    return rows[-1][1], rows[-1][2]


@transaction.atomic
def finish(request: Resync) -> bool:
    """End the pass. False if another was requested meanwhile."""
    backlog.lock_keys((), request.bucket_id)  # a change of home takes the next two in either order
    backlog.lock()
    if not Resync.objects.filter(bucket_id=request.bucket_id, token=request.token).delete()[0]:
        return False
    Link.objects.filter(bucket_id=request.bucket_id, is_tracked=False).update(is_tracked=True)
    statements.changed(_END_PAUSE, request.bucket_id)
    return True


def purge_tombstones(bucket_id: UUID) -> int:
    """Delete some tombstones of a deleted bucket, and return how many."""
    some = Tombstone.objects.filter(bucket_id=bucket_id).values("id")[:1000]
    return Tombstone.objects.filter(id__in=some).delete()[0]
