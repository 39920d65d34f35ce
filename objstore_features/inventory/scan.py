"""Reads a bucket's versions in pages. Each page is one statement, so no transaction stays open."""

from __future__ import annotations

from uuid import UUID

from objects.engine import paging
from objects.store import Store
from objstore_core.base.db.pools import LISTING
from objstore_features.inventory.columns import Entry
from objstore_features.inventory.configuration import ALL, Report

PAGE_ROWS = 2000
# The key and rank of the last version that was read.
Position = tuple[str, int]

_FIRST_RANK = -(2**63)
_PAGE = """
SELECT key, rank, id, is_null, is_latest, is_marker, size, last_modified, etag, storage_class,
       parts IS NOT NULL, replication, encryption, lock_until, lock_mode, lock_hold, checksums, acl,
       (SELECT canonical_id FROM tenant WHERE tenant.id = owner_id), tags, headers,
       tiering ->> 'level', CASE WHEN storage_class = 'INTELLIGENT_TIERING' THEN (
           SELECT last_read FROM object_access WHERE version_id = version.id) END
  FROM version
 WHERE same(bucket_id, %(bucket)s) AND key < coalesce(%(upper)s, end_of_keys())
   AND {} LIMIT %(most)s
"""
_ALL = _PAGE.format("(key, rank) > (%(key)s, %(rank)s) ORDER BY key, rank")
_CURRENT = _PAGE.format("is_latest AND NOT is_marker AND key >= %(key)s ORDER BY key")
# A walk of the index, whatever the statistics say about a new bucket.
_SETTINGS = "SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off"


async def page(store: Store, bucket: UUID, report: Report, after: Position | None) -> list[Entry]:
    """The next versions in the order of their keys, the newest of a key first."""
    prefix = report.prefix or ""
    key, rank = after or (prefix, _FIRST_RANK)
    if after and report.versions != ALL:
        key += "\1"
    upper = paging.after_prefix(prefix)
    values = {"bucket": bucket, "key": key, "rank": rank, "upper": upper, "most": PAGE_ROWS}
    async with store.lanes.transaction(LISTING) as connection:
        await connection.execute(_SETTINGS, prepare=False)
        statement = _ALL if report.versions == ALL else _CURRENT
        cursor = await connection.execute(statement.encode(), values, prepare=False)
        return [Entry(*row) for row in await cursor.fetchall()]
