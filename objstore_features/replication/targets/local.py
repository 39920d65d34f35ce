"""Another bucket of this deployment."""

from __future__ import annotations

from collections.abc import Iterator

from buckets.values import BucketView
from objects.store import Store
from objstore_core.base.errors import NoSuchBucket
from objstore_core.base.io import bridge
from objstore_core.base.io.streams import Body
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_features.replication.access import permissions
from objstore_features.replication.access.destination_access import OWNER_OVERRIDE, Writer
from objstore_features.replication.access.permissions import INTERNAL, unless_denied
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Down
from objstore_features.replication.formats import inventory
from objstore_features.replication.formats.manifest import Manifest, Progress
from objstore_features.replication.receiving import receive
from objstore_features.replication.receiving.staging import receive_piece
from objstore_features.replication.targets.base import IdentityTarget
from objstore_features.replication.transfers.backlog import ORIGIN
from objstore_features.replication.transfers.changes import Change


class LocalTarget(IdentityTarget):
    """It is written to as the rules' principal."""

    def __init__(self, store: Store, bucket: BucketView, principal: Principal) -> None:
        super().__init__()
        self._store = store
        self._bucket = bucket
        self._principal = principal

    async def apply(self, change: Change) -> bool:
        version, rule = change.version, change.rule
        if version and (version.owner_id or (rule and rule.owner_override)):
            found = (await self._writer()).found
            permissions.require(found, INTERNAL, version.key, [OWNER_OVERRIDE])
        return await super().apply(change)

    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        with acting_as(RequestContext("ReplicateObject", origin=ORIGIN)):
            await receive.commit(self._store, await self._writer(), key, manifest, content)

    async def send_piece(self, key: str, manifest: Manifest, content: Body) -> Progress:
        with acting_as(RequestContext("ReplicateObject", origin=ORIGIN)):
            return await receive_piece(self._store, await self._writer(), key, manifest, content)

    def entries(self, after: str) -> Iterator[inventory.Entry]:
        found = bridge.run(self._writer()).found
        permissions.require(found, INTERNAL, None, unless_denied("s3:ListBucketVersions"))
        return inventory.entries(self._bucket.id, after)

    async def close(self) -> None:
        """The store belongs to the process."""

    async def _writer(self) -> Writer:
        try:
            found = await self._principal.look_up(self._store, self._bucket)
        except NoSuchBucket:
            raise Down("The destination bucket was deleted.") from None
        return Writer(found, INTERNAL, is_author=self._principal.is_author)
