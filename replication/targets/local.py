"""Another bucket of this deployment."""

from __future__ import annotations

from collections.abc import Iterator

from buckets.values import BucketView
from core.io.streams import Body
from core.request_context import RequestContext, acting_as
from objects.authorization import look_up
from objects.store import Store
from replication import inventory
from replication.backlog import ORIGIN
from replication.manifest import Manifest
from replication.receive import receive
from replication.targets.base import Target, Unavailable
from tenants.principal import SYSTEM


class LocalTarget(Target):
    def __init__(self, store: Store, bucket: BucketView) -> None:
        self._store = store
        self._bucket = bucket

    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        found = await look_up(self._store, SYSTEM.key_id, self._bucket.name)
        if found.bucket is None or found.bucket.id != self._bucket.id:
            raise Unavailable("The destination bucket was deleted.")
        with acting_as(RequestContext("ReplicateObject", origin=ORIGIN)):
            await receive(self._store, found, key, manifest, content)

    def entries(self, after: str) -> Iterator[inventory.Entry]:
        return inventory.entries(self._bucket.id, after)

    async def close(self) -> None:
        """The store belongs to the process."""
