"""Finds the version that a manifest's entry stands for, with the reader's own rights."""

from __future__ import annotations

from contextlib import suppress
from uuid import UUID

from buckets.directory import COPIES
from objects.access import auditing, authorization
from objects.access.absence import Existing, authorize_existing, existing
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found, VersionView
from objects.services.large_objects import segments
from objects.services.large_objects.segments import Segment
from objects.store import Store
from objects.values import wire
from objects.values.swift_headers import ETAG_SUFFIX, StaticSummary
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import (
    AccessDenied,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
    SegmentUnavailable,
)
from objstore_core.base.io import progress

_EARLIER = """
    SELECT id, is_null FROM version
     WHERE same(bucket_id, %s) AND same(key, %s) AND NOT is_marker AND etag = %s
     ORDER BY rank LIMIT 1
"""


class SegmentFinder:
    """For the segments of one manifest, which are all in the tenant of its bucket."""

    def __init__(self, who: Requester, tenant_id: UUID) -> None:
        self.who, self._tenant_id = segments.within(who, tenant_id), tenant_id
        self._buckets: dict[str, str] = {}

    async def find(self, store: Store, segment: Segment) -> Existing:
        """The current version if it has the recorded content, or else an earlier one that has."""
        container, key = segment.place
        progress.advance()
        try:
            if container not in self._buckets:
                self._buckets[container] = await segments.bucket_of(
                    store, self._tenant_id, container
                )
            bucket = self._buckets[container]
            found = await authorization.authorize(store, self.who, "GetObject", bucket, key)
            if not _matches(found.version, segment) and (
                earlier := await self._earlier(store, found, segment)
            ):
                return earlier
            if (
                found.bucket
                and found.bucket.role in COPIES
                and not _matches(found.version, segment)
            ):
                raise segments.incomplete_here()
            current = existing(found, self.who, "GetObject", None)
        except (NoSuchBucket, NoSuchKey) as error:
            if isinstance(error, NoSuchBucket) and container in self._buckets:
                await segments.raise_if_held_elsewhere(store, self._buckets[container])
            raise SegmentUnavailable(f"The segment {segment.name} is missing.") from None
        if not _matches(current.version, segment):
            raise SegmentUnavailable(f"The segment {segment.name} has changed.")
        return current

    async def _earlier(self, store: Store, found: Found, segment: Segment) -> Existing | None:
        """Clients delete the old segments when they replace or delete a large object."""
        bucket, (_, key) = found.bucket, segment.place
        if bucket is None or not bucket.versioning:
            return None
        etag = segment.hash + (ETAG_SUFFIX if segment.sub_slo else "")
        if row := await store.lanes.fetch_one(MISC, _EARLIER, (bucket.id, key, etag)):
            parameters = Parameters(version_id=wire.shown(row[0], is_null=row[1]))
            with suppress(AccessDenied, NoSuchVersion), auditing.probing():
                earlier = await authorize_existing(
                    store, self.who, "GetObject", bucket.name, key, parameters
                )
                if _matches(earlier.version, segment):
                    return earlier
        return None


def _matches(version: VersionView | None, segment: Segment) -> bool:
    if version is None or version.is_marker:
        return False
    summary = StaticSummary.of(version.headers)
    # A plain object can have the ETag and size of a manifest, by holding the ETags of its segments.
    return (
        segment.sub_slo == (summary is not None)
        and segment.size == (version.size if summary is None else summary.size)
        and segment.hash == version.etag.removesuffix(ETAG_SUFFIX)
    )
