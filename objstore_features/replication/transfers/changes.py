"""A transfer as a destination gets it: the version's manifest, and ranges of its bytes."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from buckets.configuration.access import ENFORCED
from buckets.configuration.acl import BUCKET_OWNER, Acl
from buckets.configuration.encryption import SSE_KMS
from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from buckets.values import BucketView
from objects.engine.reading import Reading, open_stored, open_version
from objects.metadata.found import Question, VersionView
from objects.models import Version
from objects.store import Store
from objects.values import wire
from objstore_core.base.errors import DeadlineExceeded, NoSuchVersion
from objstore_core.base.io.streams import SMALL
from objstore_core.base.ranges import ByteRange
from objstore_features.replication.errors import Refused
from objstore_features.replication.formats import protection
from objstore_features.replication.formats.manifest import Checksum, Manifest
from objstore_features.replication.models import Transfer

# For each piece that is read here. The version may be on a remote tier, or need a KMS.
READ_S = 120.0
_COPIED = (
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


@dataclass
class Change:
    """`version` is None for a delete, and for a version that was deleted before it was sent."""

    store: Store
    bucket: BucketView
    destination: str
    transfer: Transfer
    version: Version | None
    # What the authorization of a small transfer has just found, which saves its read a look-up.
    located: VersionView | None = None

    @property
    def fits_batch(self) -> bool:
        """Whether it is small and needs no tier or KMS, which hundreds of reads could overload."""
        version = self.version
        if version and (version.tiering or (version.encryption or {}).get("mode") == SSE_KMS):
            return False
        return self.transfer.size <= SMALL

    @property
    def rule(self) -> ReplicationRule | None:
        """The rule whose settings the version gets."""
        version, rules = self.version, self.bucket.configuration.get(ReplicationConfiguration)
        if version is None or rules is None:
            return None
        return rules.closest(self.destination, version.key, version.tags)

    def manifest(self) -> Manifest:
        """The put of the version as it is now. `Refused` if it must not leave the bucket."""
        version, configuration = self.version, self.bucket.configuration
        assert version is not None
        acl, has_acls = Acl.loads(version.acl), configuration.ownership != ENFORCED
        if (
            has_acls
            and version.owner_id
            and not acl.find((BUCKET_OWNER, self.bucket.canonical_id), "READ")
        ):
            raise Refused(
                "Another tenant owns the object, and the bucket's tenant may not read it."
            )
        # A grant that has no effect here must not publish the replica.
        is_inert = not has_acls or (
            acl.is_public and configuration.public_access.ignore_public_acls
        )
        rule = self.rule
        return Manifest(
            action="put",
            identity=version.source_id or version.id,
            force=self.transfer.action == Transfer.Action.REPAIR,
            ordinal=version.ordinal or 0,
            checksums=Checksum(**version.checksums) if version.checksums else None,
            acl=None if is_inert or (rule and rule.owner_override) else version.acl,
            encryption=protection.encryption_to_send(version, rule),
            lock=protection.lock_to_send(version),
            storage_class=(rule.storage_class if rule else None) or "STANDARD",
            **{name: getattr(version, name) for name in _COPIED},
        )

    def content(self, manifest: Manifest, start: int, stop: int) -> Content:
        """A range of the bytes that travel: plaintext, or for SSE-C the stored chunks."""
        return Content(self, start, stop, protection.customer_envelope(manifest) is not None)


class Content:
    """A body that must be closed. It raises `NoSuchVersion` if the version has been deleted."""

    def __init__(self, change: Change, start: int, stop: int, is_opaque: bool) -> None:
        self.length: int | None = stop - start
        self.trailer: dict[str, str] = {}
        self._change, self._start, self._stop = change, start, stop
        self._open_range = open_stored if is_opaque else open_version
        self._reading: Reading | None = None

    async def read(self) -> bytes:
        if not self.length:
            return b""
        try:
            async with asyncio.timeout(READ_S):
                if self._reading is None:
                    self._reading = await self._open()
                return bytes(await self._reading.next())
        except TimeoutError:
            raise DeadlineExceeded("The version could not be read in time.") from None

    async def aclose(self) -> None:
        if self._reading is not None:
            await self._reading.close()

    async def _open(self) -> Reading:
        store, version = self._change.store, self._change.version
        assert version is not None
        located, self._change.located = self._change.located, None
        if located is not None:
            return await self._open_range(store, located, ByteRange(self._start, self._stop))
        wire_id = wire.NULL if version.is_null else version.id.hex
        found = await store.look(
            Question(None, self._change.bucket.name, version.key, wire_id, True)
        )
        if found.version is None or found.version.id != version.id:
            raise NoSuchVersion(key=version.key, version_id=wire_id)
        return await self._open_range(store, found.version, ByteRange(self._start, self._stop))
