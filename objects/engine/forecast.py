"""Predicts the refusal of a write whose bytes an API acknowledges before it commits them."""

from __future__ import annotations

from uuid import UUID

from buckets import directory
from buckets.configuration.audit import BucketAudit
from buckets.storage_classes import STANDARD
from buckets.values import BucketView
from objects.store import Store
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import AuditUnavailable, StorageFull

_QUOTA = """
SELECT coalesce(forecast_quota(%(bucket)s, %(key)s, %(size)s::bigint, NULL, NULL),
                forecast_quota(%(bucket)s, %(key)s, %(size)s::bigint, %(upload)s::uuid, 0))
"""
_FULL_BACKLOG = """
SELECT 1 FROM audit_trail
WHERE id = audit_trail_id(%s, %s::jsonb) AND backlog >= (document ->> 'max_backlog')::bigint
"""


async def require_writable(store: Store, bucket: BucketView) -> None:
    """Raise if the bucket can take no object at all now."""
    if bucket.role:
        raise directory.unavailable(bucket.name)
    if _is_full(store, bucket):
        await store.segments.make_room()
        if _is_full(store, bucket):
            raise StorageFull()
    audit = bucket.documents.get(BucketAudit.KIND)
    if audit and await store.lanes.fetch_one(MISC, _FULL_BACKLOG, (bucket.id, audit)):
        raise AuditUnavailable()


def _is_full(store: Store, bucket: BucketView) -> bool:
    segments = store.segments
    return segments.is_database_full or segments.is_full(bucket.policy_for(STANDARD), bucket.ack)


async def quota_outcome(
    store: Store, bucket: BucketView, key: str, size_bytes: int, *, in_parts: bool
) -> str | None:
    """None if so many more bytes fit. Parts must fit beside the object that they will replace."""
    upload = UUID(int=0) if in_parts else None
    parameters = {"bucket": bucket.id, "key": key, "size": size_bytes, "upload": upload}
    [(outcome,)] = await store.lanes.fetch(MISC, _QUOTA, parameters)
    return str(outcome) if outcome else None
