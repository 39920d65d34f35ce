"""The segments of a manifest, and finding them with the reader's own rights."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated
from uuid import UUID

import msgspec

from buckets.directory import COPIES
from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.engine import containers
from objects.engine.containers import ListedObject, ListQuery
from objects.metadata.found import Question
from objects.services import other_cells
from objects.store import Store
from objects.values import swift_headers
from objects.values.swift_headers import StaticSummary
from objstore_core.base import namespace
from objstore_core.base.errors import CellUnavailable, NoSuchBucket, SegmentUnavailable
from objstore_core.base.ranges import ByteRange

MAX_STATIC_SEGMENTS = 1000
MAX_DYNAMIC_SEGMENTS = 10_000
MAX_MANIFEST_BYTES = 8 << 20
MAX_DEPTH = 10


class Segment(msgspec.Struct, kw_only=True, omit_defaults=True):
    """An entry of a stored static manifest, as Swift shows it: an object, or inline `data`."""

    # `/container/key`
    name: str = ""
    size: Annotated[int, msgspec.Meta(ge=0)] = msgspec.field(default=0, name="bytes")
    hash: str = ""
    content_type: str = ""
    last_modified: str = ""
    # Inclusive, as in `0-99`.
    range: Annotated[str, msgspec.Meta(pattern=r"\A([0-9]{1,15}-[0-9]{1,15})?\Z")] = ""
    sub_slo: bool = False
    data: bytes = b""

    @property
    def place(self) -> tuple[str, str]:
        """Its container and key."""
        container, _, key = self.name.lstrip("/").partition("/")
        return container, key

    @property
    def part(self) -> ByteRange:
        """The bytes of it that belong to the large object."""
        if not self.range:
            return ByteRange(0, len(self.data) or self.size)
        first, last = map(int, self.range.split("-"))
        if not first <= last < self.size:
            raise SegmentUnavailable("The manifest has an invalid range.")
        return ByteRange(first, last + 1)


def parse(document: bytes) -> list[Segment]:
    try:
        return msgspec.json.decode(document, type=list[Segment])
    except msgspec.DecodeError:
        raise SegmentUnavailable("The manifest is malformed.") from None


def etag_of(segments: Iterable[Segment]) -> str:
    """Swift's ETag of a large object: the MD5 of its segments' ETags and ranges."""
    digest = hashlib.md5(usedforsecurity=False)
    for one in segments:
        if one.data:
            digest.update(hashlib.md5(one.data, usedforsecurity=False).hexdigest().encode())
        else:
            digest.update((f"{one.hash}:{one.range};" if one.range else one.hash).encode())
    return digest.hexdigest()


async def bucket_of(store: Store, tenant_id: UUID, container: str) -> str:
    """Segments are always in the account of their manifest."""
    name = await containers.bucket_name(store, tenant_id, container)
    if name is None:
        raise NoSuchBucket()
    return name


async def raise_if_held_elsewhere(store: Store, name: str) -> None:
    """For a bucket of segments that was not found: it must not pass for deleted if it exists."""
    if (await store.look(Question(None, name))).bucket is not None:
        return
    request = namespace.forwarded.get()
    if await other_cells.homes_elsewhere(store, [name]):
        if request is not None and request.is_stale:
            raise incomplete_here()
        raise SegmentUnavailable("The container of the object's segments is in another cell.")
    if await other_cells.has_bucket(store, name):
        raise incomplete_here()


def incomplete_here() -> CellUnavailable:
    """The error for segments of which this cell has no copy, or one that may lag."""
    return CellUnavailable("This cell may not have all segments of the object. Try again later.")


def within(who: Requester, tenant_id: UUID) -> Requester:
    """The requester, kept from another tenant's bucket that has just taken a name."""
    return replace(who, confined_to=who.confined_to or tenant_id, found=None)


async def list_dynamic(store: Store, who: Requester, tenant_id: UUID, header: str) -> list[Segment]:
    """The objects that a dynamic manifest stands for now, if the requester may list them."""
    container, prefix = swift_headers.dynamic_source(header)
    name = await bucket_of(store, tenant_id, container)
    reader = within(who, tenant_id)
    try:
        _, bucket = await authorize_listing(store, reader, "ListObjects", name, prefix)
    except NoSuchBucket:
        await raise_if_held_elsewhere(store, name)
        raise
    if bucket.role in COPIES:
        # Even a standby may get the manifest before its segments, whose number is not recorded.
        raise incomplete_here()
    query = ListQuery(prefix=prefix, limit=MAX_DYNAMIC_SEGMENTS + 1)
    rows = await containers.list_objects(store, bucket.id, query)
    if len(rows) > MAX_DYNAMIC_SEGMENTS:
        raise SegmentUnavailable(f"The manifest has more than {MAX_DYNAMIC_SEGMENTS} segments.")
    return [_listed(container, row) for row in rows if isinstance(row, ListedObject)]


def _listed(container: str, row: ListedObject) -> Segment:
    summary = StaticSummary.of(row.headers)
    return Segment(
        name=f"/{container}/{row.key}",
        size=row.size if summary is None else summary.size,
        hash=row.etag.removesuffix(swift_headers.ETAG_SUFFIX),
        sub_slo=summary is not None,
    )
