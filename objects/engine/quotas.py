"""Refuses a large write before its body is read. The commit enforces quotas (sql/quotas.sql)."""

from __future__ import annotations

from uuid import UUID

from buckets.values import BucketView
from objects.metadata.outcomes import quota_exceeded
from objects.store import Store
from objstore_core.base.db.pools import MISC
from objstore_core.base.io.streams import SMALL

_FORECAST = "SELECT forecast_quota(%s, %s, %s::bigint, %s::uuid, %s::integer)"


async def check_room(
    store: Store,
    bucket: BucketView,
    key: str,
    size_bytes: int | None,
    upload_id: UUID | None = None,
    part_number: int | None = None,
) -> None:
    """Raise `QuotaExceeded` if the object or part would not fit now."""
    if not bucket.has_quota or size_bytes is None or size_bytes <= SMALL:
        return
    parameters = (bucket.id, key, size_bytes, upload_id, part_number)
    [(outcome,)] = await store.lanes.fetch(MISC, _FORECAST, parameters)
    if outcome is not None:
        raise quota_exceeded(outcome)
