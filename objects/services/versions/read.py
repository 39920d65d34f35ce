"""GetObject, HeadObject and GetObjectAttributes: a version's description and its bytes."""

from __future__ import annotations

from uuid import UUID

from buckets.access_levels import INTELLIGENT_TIERING
from buckets.values import BucketView
from objects.access import authorization
from objects.access.absence import Existing, authorize_existing, existing
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.requester import Requester
from objects.encryption import data_keys
from objects.engine import reading
from objects.engine.reading import Reading as Reading
from objects.metadata.found import Found, VersionView
from objects.services.large_objects.assembly import LargeObject
from objects.services.versions import durability
from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values import swift_headers
from objects.values.conditions import http_date, is_timestamp_ahead, told_date
from objects.values.envelope import SSE_C
from objects.values.expiration import HEADER as EXPIRATION
from objects.values.expiration import expiration
from objects.values.lock_state import Lock
from objstore_core.base.errors import AccessDenied, NoSuchKey
from objstore_core.base.ranges import ByteRange

_READS = ("GetObject", "SelectObjectContent")
_EVENTS = {
    "GetObject": "Get",
    "HeadObject": "Head",
    "GetObjectAttributes": "Attributes",
    "SelectObjectContent": "Get",
}


class Readable:
    """A version that the requester may read. For a manifest, `version` describes the assembly."""

    __slots__ = (
        "_customer_key",
        "_found",
        "_parameters",
        "_who",
        "bucket",
        "key",
        "large",
        "version",
    )

    def __init__(
        self,
        who: Requester,
        key: str,
        selected: Existing,
        parameters: Parameters,
        customer_key: bytes | None,
    ) -> None:
        self._found: Found
        self.bucket: BucketView
        self.version: VersionView
        self._found, self.bucket, self.version = selected
        self.key = key
        self.large: LargeObject | None = None
        self._who, self._parameters, self._customer_key = who, parameters, customer_key

    @property
    def stored(self) -> VersionView:
        """The version as it is stored, which for a large object is its manifest."""
        assert self._found.version is not None
        return self._found.version

    @property
    def found(self) -> Found:
        """The look-up that authorized the read."""
        return self._found

    @property
    def caller_tenant_id(self) -> UUID | None:
        """None for an anonymous request."""
        caller = self._found.caller
        return None if caller is None else caller.tenant_id

    async def as_large_object(self, store: Store) -> LargeObject | None:
        return await LargeObject.of(store, self._who, self._found)

    async def assemble(self, store: Store) -> None:
        """From now on, describe and read the large object that this may be the manifest of."""
        self.large = await self.as_large_object(store)
        if self.large is not None:
            self.version = self.large.version

    def headers(self) -> dict[str, str]:
        """S3's headers for the whole version, without those that need a right the caller lacks."""
        return self.fixed_headers() | self.variable_headers()

    def fixed_headers(self) -> dict[str, str]:
        """The headers that follow from the version's row alone, and may be cached with it."""
        version = self.version
        is_on_drives = version.tiering.is_local or version.locations
        headers = {
            "accept-ranges": "bytes",
            "last-modified": http_date(version.last_modified),
            "etag": f'"{version.etag}"',
            "content-type": "binary/octet-stream",
            **version.headers,
            "x-objstore-durability": durability.of(self._found) if is_on_drives else "remote",
        }
        for name, value in version.metadata.items():
            headers["x-amz-meta-" + name] = value
        if version.storage_class != "STANDARD":
            headers["x-amz-storage-class"] = version.storage_class
        if version.extra:
            headers |= self._state_headers()
        return headers

    def variable_headers(self) -> dict[str, str]:
        """The headers that depend on the bucket, the caller's rights, the request or the time."""
        bucket, version = self.bucket, self.version
        headers = {}
        if is_timestamp_ahead(version.modified_s):
            headers["last-modified"] = told_date(version.last_modified)
        if bucket.versioning:
            headers["x-amz-version-id"] = version.wire_id
        if version.tags and self.may_read_tags():
            headers["x-amz-tagging-count"] = str(len(version.tags))
        if bucket.plan.has_lifecycle and version.is_latest:
            written = version.last_modified
            if expires := expiration(bucket, self.key, self.stored.size, version.tags, written):
                headers[EXPIRATION] = expires
        if self._customer_key is not None:
            headers |= sse.describe(version.encryption, self._customer_key)
        if version.extra:
            mode, until, hold = version.lock
            if mode is not None and self._allows("GetObjectRetention"):
                headers |= Lock(mode, until).headers()
            if hold is not None and self._allows("GetObjectLegalHold"):
                headers |= Lock(hold=hold).headers()
        return headers

    def may_read_tags(self) -> bool:
        return self._allows("GetObjectTagging")

    def require_restored(self) -> None:
        """`InvalidObjectState` if the version is archived."""
        reading.require_readable(self._found)

    async def require_segments(self, store: Store, part: ByteRange) -> None:
        """Raise if a large object lacks a segment. For those who respond before they `open`."""
        if self.large is not None:
            await self.large.check(store, part)

    async def count_read(self, store: Store) -> None:
        """Count this request as an access for INTELLIGENT_TIERING."""
        await store.reads.record(self.bucket, self.stored)

    async def require_key(self, store: Store) -> None:
        """Raise unless the version could be decrypted now. For those who serve it from a cache."""
        if self.version.encryption is not None:
            await data_keys.unwrap(store, self.version.encryption, self._customer_key)

    async def open(self, store: Store, part: ByteRange | None = None) -> Reading:
        """Begin to read a range, or all of it."""
        version = reading.require_readable(self._found)
        if self.large is not None:
            return await self.large.open(store, part)
        return await reading.open_version(store, version, part, self._customer_key)

    def _state_headers(self) -> dict[str, str]:
        version = self.version
        headers = sse.describe(version.encryption)
        if status := version.replication:
            headers["x-amz-replication-status"] = status
        if version.storage_class != "STANDARD" and (restore := version.tiering.restore_header):
            headers["x-amz-restore"] = restore
        if archive_status := version.tiering.archive_status:
            headers["x-amz-archive-status"] = archive_status
        return headers

    def _allows(self, operation: str) -> bool:
        return authorization.allows(self._found, self._who, operation, self.key, self._parameters)


async def find(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    version_id: str | None = None,
    customer_key: bytes | None = None,
    *,
    operation: str = "GetObject",
    assembles: bool = True,
    is_access: bool = True,
) -> Readable:
    """The named version, or else the current one. One with SSE-C needs its `customer_key`.

    `operation` may also be HeadObject, GetObjectAttributes or SelectObjectContent. A GetObject or
    SelectObjectContent counts as an access, unless `is_access` says that it serves a HEAD.
    """
    event = _EVENTS[operation] if is_access else "Head"
    parameters = NO_PARAMETERS if version_id is None else Parameters(version_id=version_id)
    found = await authorization.authorize(store, who, operation, bucket, key, parameters)
    selected = existing(found, who, operation, version_id)
    readable = Readable(who, key, selected, parameters, customer_key)
    version = readable.version
    if version.extra or customer_key is not None:
        data_keys.check_customer_key(version.encryption, customer_key)
    if assembles and swift_headers.is_manifest(version.headers):
        await readable.assemble(store)
    if version.storage_class == INTELLIGENT_TIERING and is_access and operation in _READS:
        await readable.count_read(store)
    store.read_events.record(event, readable.bucket, key, readable.version)
    return readable


async def locate(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None = None
) -> VersionView:
    """A version that the requester may read, for reports that need no SSE-C key."""
    parameters = Parameters(version_id=version_id)
    return (await authorize_existing(store, who, "GetObject", bucket, key, parameters)).version


async def find_page(store: Store, who: Requester, bucket: str, key: str) -> Readable:
    """A key's current version for a website, whose visitors cannot send an SSE-C key."""
    found = await authorization.authorize(store, who, "GetObject", bucket, key)
    if found.version is None or found.version.is_marker:
        raise NoSuchKey()
    if found.version.encryption is not None and found.version.encryption.mode == SSE_C:
        raise AccessDenied()
    readable = Readable(who, key, existing(found, who, "GetObject", None), NO_PARAMETERS, None)
    await readable.assemble(store)
    return readable
