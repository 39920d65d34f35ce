"""A batch operation on every key below a prefix, one page at a time."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from uuid import UUID

from objects.access.authorization import look_up
from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.engine import paging
from objects.metadata.found import BucketView
from objects.services import other_cells
from objects.services.batches import batch, batch_cells
from objects.services.batches.batch import Result
from objects.services.batches.batch_log import log_listing
from objects.services.batches.batch_plan import Item
from objects.services.batches.undo_renames import find_pairs, run_paired
from objects.services.listings import history
from objects.store import Store
from objects.values import wire
from objstore_core.base.db.pools import LISTING
from objstore_core.base.errors import AccessDenied, InvalidArgument, NoSuchBucket, NoSuchVersion

_CURRENT = """
SELECT key, -rank, id FROM version
WHERE same(bucket_id, %(bucket)s) AND is_latest AND NOT is_marker
      AND key_within(key, %(start)s, coalesce(%(upper)s, end_of_keys()))
ORDER BY key LIMIT %(limit)s
"""
_DIFFERENCES = """
SELECT n.key, -n.rank, n.id, old.id, old.is_null, CASE
    WHEN old.superseded_at <= %(at)s THEN 'lost'
    WHEN old.is_marker IS NOT FALSE THEN CASE WHEN NOT n.is_marker THEN 'delete' END
    WHEN (n.etag, n.checksums, n.headers, n.metadata, n.tags, n.acl) IS DISTINCT FROM
         (old.etag, old.checksums, old.headers, old.metadata, old.tags, old.acl) THEN 'restore'
END
FROM newest_versions(%(bucket)s, %(start)s, %(upper)s, %(limit)s) n
LEFT JOIN LATERAL version_at(n.bucket_id, n.key, %(at)s) old ON true
ORDER BY n.key
"""


@dataclass(frozen=True, slots=True)
class PrefixOperation:
    """A copy or move replaces `prefix` with `dest_prefix`. A restore goes back to `at`."""

    operation: str
    bucket: str
    prefix: str
    dest_bucket: str | None = None
    dest_prefix: str | None = None
    at: datetime | None = None
    # As in `Item`.
    overwrite: bool = True
    dest_unmodified_since: datetime | None = None
    # Only for emptying, which must not reach a later bucket of the same name.
    bucket_id: UUID | None = None
    bypass_governance: bool = False

    def item(self, key: str, version: UUID, before_seq: int | None = None) -> Item:
        renamed = None if self.dest_prefix is None else self.dest_prefix + key[len(self.prefix) :]
        return Item(
            self.operation,
            self.bucket,
            key,
            None,
            self.dest_bucket,
            renamed,
            version,
            overwrite=self.overwrite,
            dest_unmodified_since=self.dest_unmodified_since,
            before_seq=before_seq,
        )


@dataclass(frozen=True, slots=True)
class Page:
    """`next` is the key to continue after. Keys that need no change have no result."""

    results: list[Result]
    next: str | None


async def check(store: Store, who: Requester, work: PrefixOperation) -> BucketView:
    """Validate the operation and require the right to list its keys."""
    is_restore = work.operation == "restore"
    if is_restore != (work.at is not None):
        raise InvalidArgument(
            "A restore needs `at`; no other operation has it.", argument_name="at"
        )
    operation = history.LIST_VERSIONS if is_restore else "ListObjects"
    try:
        _, bucket = await authorize_listing(store, who, operation, work.bucket, work.prefix)
    except AccessDenied as error:
        await log_listing(store, who, work.bucket, work.prefix, error)
        raise
    if work.operation in ("copy", "move"):
        await _check_destination(store, who, work)
    elif (
        work.dest_bucket is not None
        or work.dest_prefix is not None
        or work.dest_unmodified_since
        or not work.overwrite
    ):
        raise InvalidArgument(f"A {work.operation} has no destination.")
    if is_restore:
        history.require_restorable(bucket)
    return bucket


async def run_page(
    store: Store,
    who: Requester,
    work: PrefixOperation,
    *,
    dry_run: bool,
    after: str = "",
    limit: int = batch.MAX_ITEMS,
    concurrency: int = batch.DEFAULT_CONCURRENCY,
    before_seq: int | None = None,
    cell_seqs: dict[str, int | None] | None = None,
) -> Page:
    """Process the next `limit` keys, except those written since `before_seq` of `version_seq`."""
    bucket = await check(store, who, work)
    walk = paging.bounds(work.prefix, after, None)
    if walk is None:
        return Page([], None)
    scope = {"bucket": bucket.id, "start": walk.start, "upper": walk.upper, "limit": limit + 1}
    statement = _CURRENT if work.at is None else _DIFFERENCES
    rows = await store.lanes.fetch(LISTING, statement, scope | {"at": work.at})
    await log_listing(store, who, work.bucket, work.prefix, None)
    items, results = [], []
    for key, seq, newest, *difference in rows[:limit]:
        if before_seq is not None and seq >= before_seq:
            continue
        match difference:
            case []:
                items.append(replace(work.item(key, newest, before_seq), cell_seqs=cell_seqs))
            case [_, _, "delete"]:
                items.append(Item("delete", work.bucket, key, if_version=newest, is_undo=True))
            case [old, is_null, "restore"]:
                version_id = wire.shown(old, is_null=is_null)
                items.append(Item("restore", work.bucket, key, version_id, if_version=newest))
            case [_, _, "lost"]:
                error = NoSuchVersion("The version of that time has been permanently deleted.")
                results.append(Result(work.item(key, newest), "failed", error=error))
    run = partial(batch.run, store, who, concurrency=concurrency, dry_run=dry_run)
    if work.at and (
        pairs := await find_pairs(store, bucket, work.prefix, work.at, items, before_seq)
    ):
        results += await run_paired(run, items, pairs)
    else:
        results += await run(items)
    results.sort(key=lambda result: result.item.key)
    return Page(results, rows[limit - 1][0] if len(rows) > limit else None)


async def _check_destination(store: Store, who: Requester, work: PrefixOperation) -> None:
    if work.dest_bucket not in (None, work.bucket):
        if await other_cells.homes_elsewhere(store, [work.dest_bucket]):
            if work.operation == "move":
                raise batch_cells.move_refusal()
        elif (await look_up(store, who.credential, work.dest_bucket)).bucket is None:
            raise NoSuchBucket(bucket_name=work.dest_bucket)
        return
    destination = work.dest_prefix or ""
    if destination.startswith(work.prefix) or work.prefix.startswith(destination):
        # A copy could overwrite a source that has not been copied yet.
        raise InvalidArgument(
            "Within one bucket, neither of prefix and dest_prefix may contain the other.",
            argument_name="dest_prefix",
        )
