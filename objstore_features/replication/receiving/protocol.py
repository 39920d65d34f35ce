"""The services behind the replication protocol (docs/formats/replication.md)."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from copy import copy
from dataclasses import replace
from functools import partial

from objects.access import authorization
from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.access.screening import screen
from objects.services import admission
from objects.store import Store
from objstore_core.base import request_context
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import InvalidArgument, NoSuchBucket
from objstore_core.base.io.streams import Body, Whole
from objstore_core.base.names import check_key
from objstore_features.replication.access import permissions
from objstore_features.replication.access.destination_access import Writer
from objstore_features.replication.access.permissions import Permission
from objstore_features.replication.formats import framing, inventory
from objstore_features.replication.formats.batch_format import Item
from objstore_features.replication.formats.manifest import Manifest, Progress
from objstore_features.replication.receiving.receive import commit
from objstore_features.replication.receiving.staging import receive_piece
from objstore_features.replication.transfers.backlog import ORIGIN

# A database that was promoted or restored has the old lineage until the journal has noticed.
_HISTORY = "SELECT md5(lineage::text) FROM journal_state WHERE origin = journal_origin()"


async def apply(
    store: Store, who: Requester, bucket_name: str, key: str, manifest: Manifest, content: Body
) -> Progress | None:
    """Put, amend or delete one version. Returns the progress if the manifest has a piece."""
    found = await authorization.find(store, who, bucket_name, key)
    if found.bucket is None:
        raise NoSuchBucket(bucket_name=bucket_name)
    if context := request_context.current.get():
        context.origin = ORIGIN
    writer = Writer(found, who.client)
    if manifest.piece is not None:
        return await receive_piece(store, writer, key, manifest, content)
    await commit(store, writer, key, manifest, content)
    return None


async def apply_batch(
    store: Store, who: Requester, bucket_name: str, items: Sequence[Item]
) -> list[BaseException | None]:
    """Apply changes of distinct keys, each as if it had come alone. Returns each one's error."""
    found = await authorization.find(store, who, bucket_name)
    if context := request_context.current.get():
        context.operation = "ReplicateObject"

    async def apply_item(item: Item, is_first: bool) -> None:
        check_key(item.key)
        # A look-up collects the checks that its commit repeats, so each item needs its own.
        own = copy(found)
        own.check = partial(found.check) if found.check else None  # never a shared list
        requester = replace(who, found=own)
        if is_first:  # the rate limits have counted the request, which stands for this item
            screen(own, requester, "ReplicateObject", item.key)
            await authorization.count_against_bucket(store, requester, own)
        else:
            await admission.admit(store, requester, bucket_name, "ReplicateObject", item.key)
        manifest, content = await framing.decode(Whole(item.body), item.manifest_sha256)
        if manifest.piece is not None:
            raise InvalidArgument("A batch cannot hold a piece.")
        await apply(store, requester, bucket_name, item.key, manifest, content)

    applying = (apply_item(item, position == 0) for position, item in enumerate(items))
    return await asyncio.gather(*applying, return_exceptions=True)


async def list_versions(
    store: Store, who: Requester, bucket_name: str, key: str, rank: int
) -> list[inventory.Entry]:
    """A page of the whole bucket's versions, for those who may list it and replicate to it."""
    found, bucket = await authorize_listing(store, who, "ListReplicas", bucket_name)
    wanted = [Permission("s3:ReplicateObject")]
    permissions.require_for_prefix(found.caller, who.client, bucket, "", wanted)
    return await store.ask(inventory.page, bucket.id, key, rank)


async def history(store: Store) -> str:
    """A name that changes whenever the database may have gone back. Empty until it has one."""
    row = await store.lanes.fetch_one(MISC, _HISTORY, ())
    return str(row[0]) if row else ""
