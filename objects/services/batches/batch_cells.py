"""An item of a batch whose source or destination is in another cell."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import aclosing
from dataclasses import asdict

from buckets.configuration.encryption import BucketEncryption
from objects.access import authorization, copies
from objects.access.requester import Requester
from objects.engine import copying, writing
from objects.services import other_cells, table_guard
from objects.services.batches import overwrites
from objects.services.batches.batch_plan import Item, validate
from objects.services.large_objects.assembly import AssembledBody
from objects.store import Store
from objects.values import swift_headers
from objects.values.draft import Draft
from objstore_core.base.errors import InvalidRequest, NoSuchBucket, PreconditionFailed


async def run(
    store: Store, who: Requester, item: Item, homes: Mapping[str, str], dry_run: bool
) -> tuple[str, str | None]:
    """The item's status, and the id of the version that it made. Its destination's cell runs it."""
    validate(item)
    source_cell, cell = homes.get(item.bucket), homes.get(item.destination[0])
    if item.operation == "move" and source_cell != cell:
        raise move_refusal()
    if cell is not None:
        sent = asdict(item) | {"before_seq": (item.cell_seqs or {}).get(cell)}
        return await other_cells.connect().run_item(store, who, cell, sent, dry_run)
    assert source_cell is not None
    return await _copy_from(store, who, item, source_cell, dry_run)


async def cell_seqs(store: Store, bucket: str) -> dict[str, int | None]:
    """`Item.cell_seqs` for a job that copies to this bucket from now on."""
    homes = await other_cells.homes_elsewhere(store, [bucket])
    return {cell: await other_cells.connect().next_seq(store, cell) for cell in homes.values()}


def move_refusal() -> InvalidRequest:
    return InvalidRequest(
        "A move is one transaction, so both buckets must be in one cell. Copy, and then delete."
    )


async def _copy_from(
    store: Store, who: Requester, item: Item, cell: str, dry_run: bool
) -> tuple[str, str | None]:
    bucket, key = item.destination
    target = await authorization.look_up(store, who.credential, bucket)
    if target.bucket is None:
        raise NoSuchBucket(bucket_name=bucket)
    named = copies.Source(bucket=item.bucket, key=item.key, version_id=item.version_id)
    source = await other_cells.connect().find_source(
        store, who, cell, named, conditions={}, source_key=None, kind="OBJECT", copies_tags=True
    )
    version, default = source.version, target.bucket.configuration.get(BucketEncryption)
    if item.if_version not in (None, version.id):
        raise PreconditionFailed("The object was overwritten meanwhile.")
    if version.size > copying.MAX_COPY_BYTES:
        raise InvalidRequest("Use a multipart copy for over 5 GiB to another cell.")
    draft = Draft(
        headers=swift_headers.without(version.headers, swift_headers.ALL),
        metadata=version.metadata,
        tags=version.tags,
        storage_class=version.storage_class,
        encryption=None if default and default.algorithm else source.encryption,
        conditions=item.dest_conditions,
    )
    copies.require_target(target, who, key, named, draft, None)
    draft.conditions = await overwrites.pin(
        store, bucket, key, draft.conditions, item.dest_unmodified_since, item.before_seq
    )
    await table_guard.require_unused(store, target.bucket, key)
    if dry_run:
        return "planned", None
    async with aclosing(AssembledBody(store, source)) as body:
        return "succeeded", (await writing.put(store, target, key, body, draft)).version_id
