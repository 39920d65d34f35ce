"""Queries on buckets as Swift containers: the name map, and listings with headers."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from objects.engine import paging
from objects.store import Store
from objstore_core.base.db.pools import LISTING, MISC

# A mapped name comes first: a gateway of an earlier release may have created a bucket of that name.
_BUCKET = """
    SELECT name FROM (SELECT name, tenant_id, container_name FROM namespace_bucket
                      UNION ALL SELECT name, tenant_id, container_name FROM bucket) known
     WHERE tenant_id = %(tenant)s
       AND (container_name = %(name)s OR name = %(name)s AND container_name IS NULL)
     ORDER BY container_name IS NULL LIMIT 1
"""
_LIST = "SELECT * FROM list_container(%s, %s, %s, %s, %s, %s, %s, %s)"


@dataclass(frozen=True, kw_only=True, slots=True)
class ListQuery:
    """Swift's listing parameters. With `reverse`, `marker` is the upper bound."""

    limit: int
    prefix: str | None = None
    delimiter: str | None = None
    marker: str = ""
    end_marker: str = ""
    reverse: bool = False
    # For `path=`: common prefixes are left out.
    only_objects: bool = False


class ListedObject(NamedTuple):
    key: str
    version_id: UUID
    last_modified: datetime
    etag: str
    size: int
    headers: dict[str, str]


async def bucket_name(store: Store, tenant_id: UUID, container: str) -> str | None:
    if "\0" in container:
        return None
    row = await store.lanes.fetch_one(MISC, _BUCKET, {"tenant": tenant_id, "name": container})
    return None if row is None else str(row[0])


async def list_objects(store: Store, bucket_id: UUID, query: ListQuery) -> list[ListedObject | str]:
    """Current objects and common prefixes, in the order of the query."""
    prefix, delimiter = query.prefix or "", paging.holdable(query.delimiter)
    after, before = query.marker, query.end_marker
    if query.reverse:
        after, before = before, after
    if query.only_objects:
        after = max(after, prefix)
    walk = paging.bounds(prefix, after, None if query.only_objects else delimiter)
    if walk is None or query.limit <= 0:
        return []
    start, upper = walk.start, walk.upper
    if after < prefix or not after:
        start = prefix
    if before:
        # No key holds NUL, so the keys before "a\0" are those up to "a".
        kept, nul, _ = before.partition("\0")
        before = kept + "\1" if nul else kept
        upper = before if upper is None else min(upper, before)
    given = (bucket_id, prefix, delimiter, start, upper, query.reverse, query.only_objects)
    rows = await store.lanes.fetch(LISTING, _LIST, (*given, query.limit))
    return [row[0] if row[1] is None else ListedObject(*row) for row in rows]
