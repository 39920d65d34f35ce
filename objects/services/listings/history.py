"""Reading a bucket's history: its state at an earlier time, and version statistics.

Versions are timed in whole seconds, so an instant includes every write of its second.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.engine import paging
from objects.metadata.found import BucketView
from objects.services.large_objects.listed import show_assembled
from objects.store import Store
from objects.values import wire
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import InvalidBucketState, NoSuchKey
from objstore_core.base.names import check_key

LIST_VERSIONS = "ListObjectVersions"
MAX_EXAMINED_KEYS = 10_000
MAX_COUNTED_VERSIONS = 1_000_000

_LIST = "SELECT * FROM list_at(%s, %s, %s, %s, %s, %s, %s, %s)"
_VERSION_AT = """
SELECT id, is_null FROM version_at(%s, %s, %s)
WHERE NOT is_marker AND (superseded_at <= %s) IS NOT TRUE
"""
_LAST_CONTENT = """
SELECT id, is_null FROM version
WHERE same(bucket_id, %s) AND same(key, %s) AND NOT is_marker ORDER BY rank LIMIT 1
"""
_STATISTICS = """
SELECT count(*) FILTER (WHERE is_latest AND NOT is_marker),
       coalesce(sum(size) FILTER (WHERE is_latest), 0)::bigint,
       count(*) FILTER (WHERE NOT is_latest AND NOT is_marker),
       coalesce(sum(size) FILTER (WHERE NOT is_latest), 0)::bigint,
       count(*) FILTER (WHERE is_marker), min(last_modified), max(last_modified),
       count(*) > %(most)s
FROM (SELECT is_latest, is_marker, size, last_modified FROM version
      WHERE same(bucket_id, %(bucket)s)
        AND key_within(key, %(start)s, coalesce(%(upper)s, end_of_keys()))
      ORDER BY key, rank LIMIT %(most)s + 1) v
"""


@dataclass(frozen=True, slots=True)
class Statistics:
    """If `truncated`, counting stopped after `MAX_COUNTED_VERSIONS`."""

    current_versions: int
    current_bytes: int
    noncurrent_versions: int
    noncurrent_bytes: int
    delete_markers: int
    oldest: datetime | None
    newest: datetime | None
    truncated: bool


async def list_at(
    store: Store,
    who: Requester,
    name: str,
    at: datetime,
    *,
    prefix: str = "",
    delimiter: str | None = None,
    after: str = "",
    limit: int = 1000,
) -> paging.Page:
    """The objects that were current at `at`. A page may be short and still have a next one."""
    _, bucket = await authorize_listing(store, who, LIST_VERSIONS, name, prefix, delimiter, limit)
    _require_history(bucket)
    walk = paging.bounds(prefix, after, delimiter)
    if walk is None or limit <= 0:
        return paging.Page([], [], False, None)
    scope = (bucket.id, prefix, paging.holdable(delimiter), walk.start, walk.upper)
    rows = await store.lanes.fetch(LISTING, _LIST, (*scope, at, limit + 1, MAX_EXAMINED_KEYS))
    truncated = len(rows) > limit or (bool(rows) and rows[-1][0] == "stop")
    rows = rows[:limit]
    page = paging.Page(
        [row[1:] for row in rows if row[0] == "object"],
        [row[1] for row in rows if row[0] == "prefix"],
        truncated,
        rows[-1][1] if truncated else None,
    )
    await show_assembled(store, who, bucket, page.entries, of_versions=False, at=at)
    return page


async def version_id_at(
    store: Store, who: Requester, name: str, key: str, at: datetime | None
) -> str:
    """The version that was current at `at`; without it, the newest that is not a delete marker.

    This reveals version ids, so it needs the right to list them. Reading needs its own check.
    """
    _, bucket = await authorize_listing(store, who, LIST_VERSIONS, name, check_key(key))
    _require_history(bucket)
    if at is None:
        row = await store.lanes.fetch_one(LISTING, _LAST_CONTENT, (bucket.id, key))
    else:
        row = await store.lanes.fetch_one(LISTING, _VERSION_AT, (bucket.id, key, at, at))
    if row is None:
        raise NoSuchKey(key=key)
    return wire.shown(row[0], is_null=row[1])


async def list_versions(
    store: Store,
    who: Requester,
    name: str,
    *,
    prefix: str = "",
    key: str | None = None,
    delimiter: str | None = None,
    after: tuple[str, str | None] = ("", None),
    limit: int = 1000,
) -> paging.VersionPage:
    """The versions below a prefix or of exactly one key, newest first within each key."""
    if key is not None:
        prefix, delimiter = key, None
    _, bucket = await authorize_listing(store, who, LIST_VERSIONS, name, prefix, delimiter, limit)
    page = await paging.versions_of(store, bucket, prefix, delimiter, *after, limit)
    await show_assembled(store, who, bucket, page.entries, of_versions=True)
    if key is not None and page.entries and page.entries[-1][0] != key:
        return paging.VersionPage([row for row in page.entries if row[0] == key], [], False, None)
    return page


async def statistics(
    store: Store, who: Requester, name: str, *, prefix: str = "", key: str | None = None
) -> Statistics:
    """Count the versions below a prefix or of exactly one key."""
    start, upper = (prefix, paging.after_prefix(prefix)) if key is None else (key, key + "\1")
    _, bucket = await authorize_listing(store, who, LIST_VERSIONS, name, start and check_key(start))
    scope = {"bucket": bucket.id, "start": start, "upper": upper, "most": MAX_COUNTED_VERSIONS}
    (row,) = await store.lanes.fetch(LISTING, _STATISTICS, scope)
    return Statistics(*row)


def require_restorable(bucket: BucketView) -> None:
    """Without versioning, a restore would destroy the version that it replaces."""
    if bucket.versioning != "Enabled":
        raise InvalidBucketState("Enable versioning on the bucket before restoring.")


def _require_history(bucket: BucketView) -> None:
    if not bucket.versioning:
        raise InvalidBucketState("The bucket has no history: versioning was never enabled.")
