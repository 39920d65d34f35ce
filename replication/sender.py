"""Sending a link's backlog in batches: keys in parallel, and each key's changes in order."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import aclosing, contextmanager
from datetime import timedelta
from uuid import UUID

import msgspec
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Now

from buckets.configuration.access import ENFORCED
from buckets.configuration.acl import BUCKET_OWNER, Acl
from buckets.configuration.replication import COMPLETED, REPLICA, ReplicationConfiguration
from buckets.values import BucketView
from core import clock
from core.errors import NoSuchKey, StoreError
from core.io import bridge
from core.io.streams import EMPTY
from core.observability import metrics
from django_common import statements
from objects import blocking
from objects.metadata import wire
from objects.metadata.found import Question
from objects.models import Version
from objects.services.version_bodies import Copied, StoredBytes
from objects.store import Store
from replication import backlog, links, protection
from replication.manifest import Checksum, Manifest
from replication.models import Link, Transfer
from replication.targets.base import Refused, Target, Unavailable
from replication.targets.local import LocalTarget
from replication.targets.objstore import ObjstoreTarget
from replication.targets.plain import PlainTarget

BATCH = 256
MAX_BACKOFF_S = 300
OUTAGE_WAIT_S = 10.0
# Transfers in flight. Each large one holds a few windows of bytes.
_SMALL_AT_ONCE, _LARGE_AT_ONCE, _LARGE_BYTES = 32, 4, 1 << 20
# A batch starts no further transfers after this.
_BATCH_S = 5.0

_ASSIGN_ORDINALS = """
    SELECT assign_ordinals(bucket_id, key, last_modified, false) FROM (
        SELECT DISTINCT bucket_id, key, last_modified FROM version WHERE id = ANY (%s)) seconds
"""


@contextmanager
def connect(link: Link) -> Iterator[Target]:
    """The link's destination, if the bucket's tenant may still use it."""
    bucket = BucketView.of(link.bucket)
    target: Target
    try:
        remote = links.remote_of(bucket, link.destination)
        if remote is None:
            target = LocalTarget(
                blocking.store(), links.local_destination(bucket, link.destination)
            )
    except StoreError as error:
        raise Unavailable(error.message) from error
    if remote is not None:
        busy = remote.link_set.filter(
            Exists(Transfer.objects.filter(link=OuterRef("pk"), retry_at=None))
        )
        bandwidth = remote.bandwidth / max(1, busy.count())
        if remote.is_objstore:
            target = ObjstoreTarget(remote, link.target_bucket, bandwidth)
        else:
            target = PlainTarget(blocking.store(), link, remote, bandwidth)
    try:
        yield target
    finally:
        bridge.run(target.close())


def due(link: Link) -> QuerySet[Transfer]:
    """In order. A key waits for an earlier change of it, until that one counts as failed."""
    waiting = link.transfer_set.filter(
        key=OuterRef("key"), retry_at__gt=Now(), attempts__lt=backlog.FAILED_AFTER
    )
    return link.transfer_set.exclude(retry_at__gt=Now()).filter(~Exists(waiting)).order_by("id")


def send_batch(link: Link, target: Target) -> int | None:
    """Send the next transfers; how many succeeded, or None if none is due.

    Raises `Unavailable` if the destination took none of them and seems to be down.
    """
    transfers = list(due(link)[:BATCH])
    if not transfers:
        return None
    ids = {one.version_id for one in transfers if one.action != "delete"}
    with transaction.atomic():
        backlog.lock_keys(ids)
        statements.rows(_ASSIGN_ORDINALS, list(ids))
        versions = Version.objects.in_bulk(ids)
    batch = _Batch(blocking.store(), BucketView.of(link.bucket), link.destination, target, versions)
    bridge.run(batch.send(transfers))
    outage = None if batch.sent else batch.outage
    _record(link, batch, is_outage=outage is not None)
    if outage is not None:
        raise outage
    return len(batch.sent)


@transaction.atomic
def _record(link: Link, batch: _Batch, *, is_outage: bool) -> None:
    tried = [*batch.sent, *(transfer for transfer, _ in batch.failed)]
    ids = {one.version_id for one in tried if one.action != "delete"}
    backlog.lock_keys(ids)
    Transfer.objects.filter(id__in=[one.id for one in batch.sent]).delete()
    reason = ""
    for transfer, error in batch.failed:
        reason = str(error).replace("\0", "")
        # An outage is not the object's fault, but others go first next time in case it is.
        counts = not (is_outage and isinstance(error, Unavailable))
        wait_s = (
            min(2 ** min(transfer.attempts, 10), MAX_BACKOFF_S) if counts else 1.5 * OUTAGE_WAIT_S
        )
        Transfer.objects.filter(id=transfer.id).update(
            attempts=transfer.attempts + counts,
            retry_at=Now() + timedelta(seconds=wait_s),
            last_error=reason,
        )
    backlog.set_status(ids, COMPLETED)
    Link.objects.filter(id=link.id).exclude(last_error=reason).update(last_error=reason)
    metrics.replicated_bytes.add(by=sum(one.size for one in batch.sent))


class _Batch:
    def __init__(
        self,
        store: Store,
        bucket: BucketView,
        destination: str,
        target: Target,
        versions: dict[UUID, Version],
    ) -> None:
        self.sent: list[Transfer] = []
        self.failed: list[tuple[Transfer, Exception]] = []
        self.outage: Unavailable | None = None
        self._store, self._bucket, self._versions = store, bucket, versions
        self._destination, self._target = destination, target
        self._slots = (asyncio.Semaphore(_SMALL_AT_ONCE), asyncio.Semaphore(_LARGE_AT_ONCE))
        self._deadline = clock.monotonic() + _BATCH_S

    async def send(self, transfers: list[Transfer]) -> None:
        by_key: dict[str, list[Transfer]] = {}
        for transfer in transfers:
            by_key.setdefault(transfer.key, []).append(transfer)
        async with asyncio.TaskGroup() as group:
            for of_key in by_key.values():
                group.create_task(self._send_key(of_key))

    async def _send_key(self, transfers: list[Transfer]) -> None:
        for transfer in transfers:
            async with self._slots[transfer.size > _LARGE_BYTES]:
                if self.outage or clock.monotonic() > self._deadline:
                    return
                try:
                    await self._send_one(transfer)
                except (Refused, Unavailable, StoreError) as error:
                    self.failed.append((transfer, error))
                    if isinstance(error, Unavailable):
                        self.outage = error
                    return
            self.sent.append(transfer)

    async def _send_one(self, transfer: Transfer) -> None:
        key, version = transfer.key, self._versions.get(transfer.version_id)
        if transfer.action == "delete":
            await self._target.send(
                key, Manifest(action="delete", identity=transfer.version_id), EMPTY
            )
            return
        if version is None:
            return  # deleted before it could be sent
        manifest = self._manifest(version, force=transfer.action == "repair")
        if transfer.action == "amend":
            try:
                await self._target.send(
                    key, msgspec.structs.replace(manifest, action="amend"), EMPTY
                )
                return
            except NoSuchKey:
                if version.replication == REPLICA:
                    return
        if not version.size:
            await self._target.send(key, manifest, EMPTY)
            return
        wire_id = wire.NULL if version.is_null else version.id.hex
        found = await self._store.look(Question(None, self._bucket.name, key, wire_id, True))
        if found.version is not None and found.version.id == version.id:
            is_opaque = protection.customer_envelope(manifest) is not None
            content = (
                StoredBytes(self._store, found)
                if is_opaque
                else Copied(self._store, found, 0, version.size)
            )
            async with aclosing(content):
                await self._target.send(key, manifest, content)

    def _manifest(self, version: Version, *, force: bool) -> Manifest:
        configuration, acl = self._bucket.configuration, Acl.loads(version.acl)
        has_acls = configuration.ownership != ENFORCED
        if (
            has_acls
            and version.owner_id
            and not acl.find((BUCKET_OWNER, self._bucket.canonical_id), "READ")
        ):
            raise Refused(
                "Another tenant owns the object, and the bucket's tenant may not read it."
            )
        # A grant that has no effect here must not publish the replica.
        is_inert = not has_acls or (
            acl.is_public and configuration.public_access.ignore_public_acls
        )
        rules = configuration.get(ReplicationConfiguration)
        rule = rules.matching(version.key, version.tags).get(self._destination) if rules else None
        copied = (
            "last_modified",
            "is_marker",
            "is_null",
            "size",
            "etag",
            "parts",
            "headers",
            "metadata",
            "tags",
            "amended_at",
        )
        return Manifest(
            action="put",
            identity=version.source_id or version.id,
            force=force,
            ordinal=version.ordinal or 0,
            checksums=Checksum(**version.checksums) if version.checksums else None,
            acl=None if is_inert else version.acl,
            encryption=protection.encryption_to_send(version, rule),
            lock=protection.lock_to_send(version),
            storage_class=(rule.storage_class if rule else None) or "STANDARD",
            **{name: getattr(version, name) for name in copied},
        )
