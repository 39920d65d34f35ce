"""Another bucket of this deployment."""

from __future__ import annotations

from collections.abc import Iterator

from buckets.values import BucketView
from core.io.streams import Body
from core.request_context import RequestContext, acting_as
from objects.access.authorization import look_up
from objects.metadata.found import Found
from objects.store import Store
from replication import inventory
from replication.backlog import ORIGIN
from replication.errors import Down
from replication.manifest import Manifest, Progress
from replication.receive import receive
from replication.staging import receive_piece
from replication.targets.base import IdentityTarget
from tenants.principal import SYSTEM


class LocalTarget(IdentityTarget):
    def __init__(self, store: Store, bucket: BucketView) -> None:
        super().__init__()
        self._store = store
        self._bucket = bucket

    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        with acting_as(RequestContext("ReplicateObject", origin=ORIGIN)):
            await receive(self._store, await self._find(), key, manifest, content)

    async def send_piece(self, key: str, manifest: Manifest, content: Body) -> Progress:
        with acting_as(RequestContext("ReplicateObject", origin=ORIGIN)):
            return await receive_piece(self._store, await self._find(), key, manifest, content)

    def entries(self, after: str) -> Iterator[inventory.Entry]:
        return inventory.entries(self._bucket.id, after)

    async def close(self) -> None:
        """The store belongs to the process."""

    async def _find(self) -> Found:
        found = await look_up(self._store, SYSTEM.key_id, self._bucket.name)
        if found.bucket is None or found.bucket.id != self._bucket.id:
            raise Down("The destination bucket was deleted.")
        return found
