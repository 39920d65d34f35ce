"""Pairs the two halves with which a prefix's restore undoes a rename.

One half brings the old name back, and the other deletes the new name. Renames are forgotten after
a day, and many clients copy and delete instead, so the halves are recognized by their content.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime

from buckets.values import BucketView
from objects.engine import paging
from objects.services.batches.batch import Result
from objects.services.batches.batch_plan import Item
from objects.store import Store
from objects.values import wire
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import OperationAborted

# Versions that are searched on each side of a page. No index finds a version by its content.
MAX_SEARCHED = 100_000

_OLD_NAMES = """
WITH nearby AS (
    (SELECT key, id, is_null, etag, size, last_modified, superseded_at FROM version
     WHERE same(bucket_id, %(bucket)s) AND key_within(key, %(prefix)s, %(first)s)
     ORDER BY key DESC LIMIT %(most)s)
    UNION ALL
    (SELECT key, id, is_null, etag, size, last_modified, superseded_at FROM version
     WHERE same(bucket_id, %(bucket)s)
       AND key_within(key, %(first)s, coalesce(%(upper)s, end_of_keys()))
     ORDER BY key LIMIT %(most)s)
), added AS (
    SELECT key, etag, size, row_number() OVER (PARTITION BY etag, size ORDER BY key) AS place
    FROM version WHERE among(id, %(ids)s)
), gone AS (
    SELECT old.*, n.id AS newest,
           row_number() OVER (PARTITION BY old.etag, old.size ORDER BY old.key) AS place
    FROM nearby old, LATERAL newest_version(%(bucket)s, old.key) n
    WHERE old.last_modified <= %(at)s AND old.superseded_at > %(at)s
      AND old.etag = ANY (ARRAY(SELECT etag FROM added)) AND n.etag IS DISTINCT FROM old.etag
      AND (-n.rank >= %(before)s::bigint) IS NOT TRUE
)
SELECT added.key, gone.key, gone.id, gone.is_null, gone.newest
FROM added JOIN gone USING (etag, size, place)
"""


async def find_pairs(
    store: Store,
    bucket: BucketView,
    prefix: str,
    at: datetime,
    items: Sequence[Item],
    before_seq: int | None,
) -> dict[Item, Item]:
    """The restore that belongs to each delete of a new name. It may be on another page."""
    deletes = {item.key: item for item in items if item.is_undo}
    if not deletes:
        return {}
    scope = {
        "bucket": bucket.id,
        "prefix": prefix,
        "upper": paging.after_prefix(prefix),
        "first": min(deletes),
        "most": MAX_SEARCHED,
        "ids": [item.if_version for item in deletes.values()],
        "at": at,
        "before": before_seq,
    }
    rows = await store.lanes.fetch(LISTING, _OLD_NAMES, scope)
    return {
        deletes[new]: Item(
            "restore", bucket.name, old, wire.shown(version, is_null=is_null), if_version=newest
        )
        for new, old, version, is_null, newest in rows
    }


async def run_paired(
    run: Callable[..., Awaitable[list[Result]]], items: Sequence[Item], pairs: dict[Item, Item]
) -> list[Result]:
    """Run a page's items. A pair's delete is checked before its restore, and runs after it."""
    paired = {item.key for pair in pairs.items() for item in pair}
    on_page = {item.key for item in items}
    results = await run([item for item in items if item.key not in paired])
    allowed, restored = [], []
    for checked in await run(list(pairs), dry_run=True):
        if checked.error:
            results += [checked, _skipped(pairs[checked.item])]
        else:
            allowed.append(checked.item)
    for delete, result in zip(allowed, await run([pairs[one] for one in allowed]), strict=True):
        results.append(result)
        if result.error:
            results.append(_skipped(delete))
        else:
            restored.append(delete)
    results += await run(restored)
    # A key of another page that is still unchanged is reported there.
    return [one for one in results if one.item.key in on_page or one.status == "succeeded"]


def _skipped(item: Item) -> Result:
    reason = "The object was renamed, and its other name could not be restored or removed."
    return Result(item, "failed", error=OperationAborted(reason))
