"""The services behind the replication protocol (docs/formats/replication.md)."""

from __future__ import annotations

from core import request_context
from core.errors import NoSuchBucket
from core.io.streams import Body
from objects.access import authorization
from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.store import Store
from replication import inventory, permissions
from replication.backlog import ORIGIN
from replication.destination_access import Writer
from replication.manifest import Manifest, Progress
from replication.permissions import Permission
from replication.receive import commit
from replication.staging import receive_piece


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


async def list_versions(
    store: Store, who: Requester, bucket_name: str, key: str, rank: int
) -> list[inventory.Entry]:
    """A page of the whole bucket's versions, for those who may list it and replicate to it."""
    found, bucket = await authorize_listing(store, who, "ListReplicas", bucket_name)
    wanted = [Permission("s3:ReplicateObject")]
    permissions.require_for_prefix(found.caller, who.client, bucket, "", wanted)
    return await store.ask(inventory.page, bucket.id, key, rank)
