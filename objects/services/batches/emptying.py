"""Emptying a bucket: its versions, delete markers and open uploads, one page at a time."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from buckets.values import BucketView
from objects.access import authorization
from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.services.batches.batch import Result
from objects.services.batches.batch_plan import Item
from objects.services.listings import history
from objects.services.multipart_uploads import multipart, uploads
from objects.services.versions import delete
from objects.store import Store
from objects.values import wire
from objects.values.draft import Conditions
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import (
    AccessDenied,
    InvalidRequest,
    NoSuchUpload,
    PreconditionFailed,
    StoreError,
)
from objstore_core.base.names import made_at

OPERATION = "empty"

_CONTENTS = """
SELECT count(*) FILTER (WHERE is_latest AND NOT is_marker),
       count(*) FILTER (WHERE NOT is_latest AND NOT is_marker),
       count(*) FILTER (WHERE is_marker),
       coalesce(sum(size), 0)::bigint,
       count(*) FILTER (WHERE lock_hold OR retention_holds(lock_until)
                            AND lock_mode = 'COMPLIANCE'),
       count(*) FILTER (WHERE NOT lock_hold AND retention_holds(lock_until)
                            AND lock_mode = 'GOVERNANCE'),
       (SELECT count(*) FROM upload WHERE bucket_id = %(bucket)s AND state = 'open'),
       count(*) > %(most)s
FROM (SELECT is_latest, is_marker, size, lock_hold, lock_mode, lock_until FROM version
      WHERE same(bucket_id, %(bucket)s) ORDER BY key, rank LIMIT %(most)s + 1) v
"""
# Backwards, a key's oldest version comes first, so a job that stops halfway uncovers no old data.
_VERSIONS = """
SELECT key, rank, id, is_null, is_latest, is_marker FROM version
WHERE same(bucket_id, %s) AND (key, rank) < (coalesce(%s, end_of_keys()), %s::bigint)
ORDER BY key DESC, rank DESC LIMIT %s
"""
_KEYS_WITH_DATA = """
SELECT name FROM unnest(%s::text[]) AS name,
LATERAL (SELECT FROM version WHERE bucket_id = %s AND key = name AND NOT is_marker LIMIT 1) v
"""
_ANY_UPLOAD = "SELECT 1 FROM upload WHERE bucket_id = %s AND state = 'open' LIMIT 1"
_MARKER_KEPT = "The delete marker was kept, because it hides a version that could not be deleted."


@dataclass(frozen=True, slots=True)
class Contents:
    """If `truncated`, counting stopped after `history.MAX_COUNTED_VERSIONS`."""

    objects: int
    noncurrent_versions: int
    delete_markers: int
    bytes: int
    # Under a legal hold or compliance retention.
    locked_versions: int
    # Under governance retention only.
    governed_versions: int
    open_uploads: int
    truncated: bool


@dataclass(frozen=True, slots=True)
class Page:
    """`next` is the position to continue from, as JSON, or None after the last page."""

    results: list[Result]
    next: list[Any] | None


class _Version(NamedTuple):
    key: str
    rank: int
    id: UUID
    is_null: bool
    is_latest: bool
    is_marker: bool


async def check(store: Store, who: Requester, name: str) -> BucketView:
    """Require the right to list all that the bucket holds. Each deletion has its own check."""
    bucket = (await authorization.find(store, who, name)).bucket
    operation = history.LIST_VERSIONS if bucket and bucket.versioning else "ListObjects"
    _, bucket = await authorize_listing(store, who, operation, name, "")
    if bucket.plan.is_warehouse:
        raise InvalidRequest("Turn off the bucket's Iceberg catalog before you empty it.")
    if bucket.plan.has_mfa_delete:
        raise InvalidRequest("Turn off the bucket's MFA Delete before you empty it.")
    return bucket


async def contents(store: Store, who: Requester, name: str) -> Contents:
    """Count what emptying the bucket would delete, and what object lock would keep."""
    scope = {"bucket": (await check(store, who, name)).id, "most": history.MAX_COUNTED_VERSIONS}
    (row,) = await store.lanes.fetch(LISTING, _CONTENTS, scope)
    return Contents(*row)


async def abort_uploads(
    store: Store,
    who: Requester,
    name: str,
    *,
    position: list[Any] | None,
    limit: int,
    started_at: datetime,
) -> Page:
    """Abort the next `limit` uploads, except those begun after `started_at`."""
    bucket = await check(store, who, name)
    if await store.lanes.fetch_one(LISTING, _ANY_UPLOAD, (bucket.id,)) is None:
        return Page([], None)
    key, upload_id = position or ("", None)
    try:
        listed = await uploads.list_uploads(
            store,
            who,
            name,
            prefix=None,
            delimiter=None,
            key_marker=key,
            upload_id_marker=upload_id,
            limit=limit,
        )
    except AccessDenied:
        denied = AccessDenied("The open uploads were kept, because you may not list them.")
        return Page([_result(name, "", denied)], None)
    results = []
    for upload in listed.uploads:
        # `initiated` has whole seconds only.
        if made_at(UUID(upload.upload_id)) > started_at:
            continue
        try:
            await multipart.abort(store, who, name, upload.key, upload.upload_id)
        except NoSuchUpload:
            continue
        except StoreError as error:
            results.append(_result(name, upload.key, error))
        else:
            results.append(_result(name, upload.key))
    return Page(results, list(listed.next) if listed.next else None)


async def delete_versions(
    store: Store,
    who: Requester,
    name: str,
    *,
    position: list[Any] | None,
    limit: int,
    before_seq: int,
    bypass_governance: bool,
) -> Page:
    """Delete the next `limit` versions, except those written since `before_seq`."""
    bucket = await check(store, who, name)
    rows = await store.lanes.fetch(LISTING, _VERSIONS, (bucket.id, *(position or (None, 0)), limit))
    versions = [one for one in map(_Version._make, rows) if -one.rank < before_seq]
    noncurrent = [one for one in versions if not one.is_latest]
    results = await _delete(store, who, bucket, noncurrent, bypass_governance)
    for result in results:
        # The page will be retried, and until then the current versions must cover the old ones.
        if result.error is not None and result.error.public.status >= 500:
            raise result.error
    markers = [one.key for one in versions if one.is_latest and one.is_marker]
    hiding = {
        key for (key,) in await store.lanes.fetch(LISTING, _KEYS_WITH_DATA, (markers, bucket.id))
    }
    results += [_result(name, key, InvalidRequest(_MARKER_KEPT)) for key in sorted(hiding)]
    current = [one for one in versions if one.is_latest and one.key not in hiding]
    results += await _delete(store, who, bucket, current, bypass_governance)
    return Page(results, list(rows[-1][:2]) if len(rows) == limit else None)


async def _delete(
    store: Store, who: Requester, bucket: BucketView, versions: list[_Version], bypass: bool
) -> list[Result]:
    entries = [
        delete.Entry(
            key=one.key,
            version_id=wire.shown(one.id, is_null=one.is_null) if bucket.versioning else None,
            conditions=Conditions(if_version=one.id),
            bypass_governance=bypass,
        )
        for one in versions
    ]
    outcomes = await delete.delete_many(store, who, bucket.name, entries)
    return [
        _result(bucket.name, entry.key, outcome if isinstance(outcome, StoreError) else None)
        for entry, outcome in zip(entries, outcomes, strict=True)
        # A newer write has replaced this null version, and stays.
        if not isinstance(outcome, PreconditionFailed)
    ]


def _result(bucket: str, key: str, error: StoreError | None = None) -> Result:
    return Result(Item("delete", bucket, key), "failed" if error else "succeeded", error=error)
