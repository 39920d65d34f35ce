"""Gives the manifests in an S3 or REST listing the size and ETag that HEAD shows."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from typing import Any

from buckets.values import BucketView
from objects.access import auditing
from objects.access.requester import Requester
from objects.services.large_objects import segments
from objects.store import Store
from objects.values.swift_headers import DYNAMIC, ETAG_SUFFIX, StaticSummary
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import (
    AccessDenied,
    CellUnavailable,
    NoSuchBucket,
    SegmentUnavailable,
)

# Past so many segments for one page, its other dynamic manifests keep their own size.
MAX_SEGMENTS_PER_PAGE = 100_000

_HEADERS = """
    SELECT key, CASE WHEN is_null THEN 'null' ELSE replace(id::text, '-', '') END,
           CASE WHEN %(at)s::timestamptz IS NULL THEN is_latest
                ELSE id = (SELECT id FROM version_at(v.bucket_id, v.key, %(at)s)) END, headers
      FROM version v
     WHERE same(bucket_id, %(bucket)s) AND key = ANY (%(keys)s) AND etag LIKE '%%-01'
"""


async def show_assembled(
    store: Store,
    who: Requester,
    bucket: BucketView,
    rows: list[Any],
    *,
    of_versions: bool,
    at: datetime | None = None,
) -> None:
    """Change the `ObjectRow`s or `VersionRow`s in place. Without manifests, this is no query."""
    etag_at = 5 if of_versions else 2
    places = [place for place, row in enumerate(rows) if row[etag_at][-3:] == ETAG_SUFFIX]
    if not places:
        return
    stored: dict[tuple[str, str | None], dict[str, str]] = {}
    keys = [rows[place][0] for place in places]
    for key, wire_id, is_current, headers in await store.lanes.fetch(
        LISTING, _HEADERS, {"bucket": bucket.id, "keys": keys, "at": at}
    ):
        if of_versions or is_current:
            stored[key, wire_id if of_versions else None] = headers
    budget = MAX_SEGMENTS_PER_PAGE
    for place in places:
        row = rows[place]
        headers = stored.get((row[0], row[1] if of_versions else None), {})
        etag, size = row[etag_at : etag_at + 2]
        if (summary := StaticSummary.of(headers)) is not None:
            etag, size = summary.etag + ETAG_SUFFIX, summary.size
        elif DYNAMIC in headers and budget > 0:
            # The requester cannot read such an object either.
            with suppress(AccessDenied, CellUnavailable, NoSuchBucket), auditing.probing():
                try:
                    listed = await segments.list_dynamic(
                        store, who, bucket.tenant_id, headers[DYNAMIC]
                    )
                except SegmentUnavailable:
                    budget -= segments.MAX_DYNAMIC_SEGMENTS
                    continue
                budget -= len(listed)
                etag, size = segments.etag_of(listed) + ETAG_SUFFIX, sum(s.size for s in listed)
        rows[place] = (*row[:etag_at], etag, size, *row[etag_at + 2 :])
