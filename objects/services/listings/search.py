"""Searches a bucket's current objects, in key order. Shows what the caller may list and read.

If one filter's index yields few keys, only those are examined. Otherwise a page scans a bounded
range of keys, so it may be short and still have a next page. Neither relies on planner statistics.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any
from uuid import UUID

from psycopg.errors import QueryCanceled

from objects.access.authorization import allows
from objects.access.listings import authorize_listing
from objects.access.parameters import NO_PARAMETERS
from objects.access.requester import Requester
from objects.engine import paging
from objects.metadata.found import Found, VersionView
from objects.services.listings.search_query import Filter, Query, filters
from objects.store import Store
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import DeadlineExceeded

MAX_CANDIDATES = 5000
MAX_SCANNED_KEYS = 50_000
_MIN_FETCH = 200

_SETTINGS = """
SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL enable_bitmapscan = on;
SET LOCAL plan_cache_mode = force_custom_plan; SET LOCAL jit = off
"""
_VALID_INDEXES = """
SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = 'version'::regclass AND indisvalid
"""
# The key, then the row of a `VersionView` without parts and locations.
COLUMNS = """
key, id, is_latest, is_marker, is_null, size, etag, last_modified, headers::text, metadata::text,
tags::text, checksums::text, NULL, storage_class, storage_policy,
json_build_object('acl', acl, 'owner_id', owner_id)::text, NULL
"""
_CURRENT = "version WHERE same(bucket_id, %s) AND is_latest AND NOT is_marker"
_RANGE = f"{_CURRENT} AND key_within(key, %s, coalesce(%s, end_of_keys()))"


@dataclass(frozen=True, slots=True)
class Match:
    """Show `tags`, not `version.tags`: it is None if the caller may not read them."""

    key: str
    version: VersionView
    tags: dict[str, str] | None


@dataclass(frozen=True, slots=True)
class Page:
    """`next` is the key to continue after. It never singles out a hidden match."""

    matches: list[Match]
    next: str | None


async def search(
    store: Store, who: Requester, name: str, query: Query, *, after: str = "", limit: int = 100
) -> Page:
    """One page of matches, reflecting every write acknowledged before the call."""
    found, bucket = await authorize_listing(
        store, who, "ListObjects", name, query.prefix, limit=limit
    )
    walk = paging.bounds(query.prefix, after, None)
    if walk is None:
        return Page([], None)
    conditions, last = list(filters(query)), None
    keys = await _candidates(store, bucket.id, conditions)
    if keys is None and (last := await _scan_end(store, bucket.id, walk)):
        walk = replace(walk, upper=last + "\1")
    matches: list[Match] = []
    count = max(limit + 1, _MIN_FETCH)
    while True:
        rows = await _matching(store, bucket.id, walk, conditions, keys, count)
        for row in rows:
            match = _visible(found, who, row[0], VersionView(row[1:]))
            if match is None or (query.tags and match.tags is None):
                continue
            if len(matches) == limit:
                return Page(matches, matches[-1].key)
            matches.append(match)
        if len(rows) < count:
            return Page(matches, last)
        walk = replace(walk, start=rows[-1][0] + "\1")


def _visible(found: Found, who: Requester, key: str, version: VersionView) -> Match | None:
    candidate = Found(found.question, found.caller, found.bucket, version, {})
    if not allows(candidate, who, "GetObject", key, NO_PARAMETERS):
        return None
    has_tags = allows(candidate, who, "GetObjectTagging", key, NO_PARAMETERS)
    return Match(key, version, version.tags if has_tags else None)


async def _candidates(store: Store, bucket: UUID, conditions: list[Filter]) -> list[str] | None:
    """A sorted superset of the matching keys, or None if no indexed filter is selective."""
    valid = {name for (name,) in await store.lanes.fetch(LISTING, _VALID_INDEXES)}
    for sql, values, index, order in conditions:
        if index not in valid:
            continue
        scope = f"AND bucket_id = %s ORDER BY {order}" if order else ""
        statement = f"SELECT key, bucket_id = %s FROM version WHERE {sql} {scope} LIMIT %s"
        parameters = (bucket, *values, *([bucket] if order else []), MAX_CANDIDATES + 1)
        rows = await _fetch(store, statement, parameters)
        if len(rows) <= MAX_CANDIDATES:
            return sorted({key for key, is_in_bucket in rows if is_in_bucket})
    return None


async def _scan_end(store: Store, bucket: UUID, walk: paging.Bounds) -> str | None:
    statement = f"SELECT key FROM {_RANGE} ORDER BY key OFFSET %s LIMIT 1"
    rows = await _fetch(store, statement, (bucket, walk.start, walk.upper, MAX_SCANNED_KEYS - 1))
    return rows[0][0] if rows else None


async def _matching(
    store: Store,
    bucket: UUID,
    walk: paging.Bounds,
    conditions: list[Filter],
    keys: list[str] | None,
    count: int,
) -> list[tuple[Any, ...]]:
    # No index can serve `IS TRUE`, which leaves the planner only the order of keys.
    holds = "".join(f" AND ({condition.sql}) IS TRUE" for condition in conditions)
    values = [value for condition in conditions for value in condition.values]
    if keys is None:
        statement = f"SELECT {COLUMNS} FROM {_RANGE} {holds} ORDER BY key LIMIT %s"
        return await _fetch(store, statement, (bucket, walk.start, walk.upper, *values, count))
    keys = [key for key in keys if key >= walk.start and (walk.upper is None or key < walk.upper)]
    statement = f"""
        SELECT v.* FROM unnest(%s::text[]) WITH ORDINALITY AS k (name, place),
        LATERAL (SELECT {COLUMNS} FROM {_CURRENT} AND same(key, k.name) {holds} LIMIT 1) v
        ORDER BY k.place LIMIT %s
    """
    return await _fetch(store, statement, (keys, bucket, *values, count))


async def _fetch(store: Store, statement: str, values: Sequence[object]) -> list[tuple[Any, ...]]:
    try:
        async with (
            asyncio.timeout(store.config.database.answer_timeout_s),
            store.lanes.transaction(LISTING) as connection,
        ):
            await connection.execute(_SETTINGS, prepare=False)
            cursor = await connection.execute(statement.encode(), values, prepare=False)
            return await cursor.fetchall()
    except (TimeoutError, QueryCanceled) as error:
        raise DeadlineExceeded() from error
