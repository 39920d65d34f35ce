"""Writing the manifests of large objects. The writer must be able to read what they refer to."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import cast
from uuid import UUID

import msgspec

from objects.access import auditing, authorization
from objects.access.absence import authorize_existing
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.requester import Requester
from objects.access.screening import screen
from objects.encryption import data_keys
from objects.metadata.found import VersionView
from objects.services.containers.containers import bucket_name
from objects.services.containers.updates import has_expired
from objects.services.large_objects import locks, placement, segments
from objects.services.large_objects.segments import Segment
from objects.services.versions import read, write
from objects.store import Store
from objects.values import swift_headers
from objects.values.draft import Draft, Written
from objects.values.swift_headers import StaticSummary
from objstore_core.base.errors import (
    AccessDenied,
    BadDigest,
    InvalidArgument,
    InvalidRange,
    InvalidSegments,
    NoSuchBucket,
    NoSuchKey,
    StoreError,
)
from objstore_core.base.io import progress
from objstore_core.base.io.streams import Whole
from objstore_core.base.ranges import parse_range

MAX_OBJECT_BYTES = 50 << 40
MAX_DELETED_SEGMENTS = 10_000
_AT_ONCE = 32


class Entry(msgspec.Struct, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """An entry of a static manifest as a client sends it: `path` and its checks, or `data`."""

    path: str | None = None
    etag: str | None = None
    size_bytes: int | None = None
    range: str | None = None
    data: bytes | None = None

    @classmethod
    def of(cls, segment: Segment) -> Entry:
        if segment.data:
            return cls(data=segment.data)
        return cls(
            path=segment.name,
            etag=segment.hash,
            size_bytes=segment.size,
            range=segment.range or None,
        )


@dataclass(frozen=True, slots=True)
class _Checked:
    segment: Segment
    # Differs from the stored ETag for a segment that is encrypted with a KMS key.
    claimed_etag: str = ""
    depth: int = 0


class _Mismatch(Exception):
    """A segment is not what its entry says."""


async def put_static(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    entries: Sequence[Entry],
    draft: Draft,
    etag: str | None = None,
) -> Written:
    """Check each segment and store the manifest. `InvalidSegments` lists those that fail."""
    _check_entries(entries)
    found = await authorization.authorize(
        store, who, "PutObject", bucket, key, Parameters.of_draft(draft)
    )
    assert found.bucket is not None
    checker = _Checker(store, who, found.bucket.tenant_id, (bucket, key))
    results: list[_Checked | tuple[str, StoreError | str]] = []
    for start in range(0, len(entries), _AT_ONCE):
        results += await asyncio.gather(*map(checker.check, entries[start : start + _AT_ONCE]))
        progress.advance()
    if problems := [one for one in results if isinstance(one, tuple)]:
        raise InvalidSegments(problems=problems)
    checked = [one for one in results if isinstance(one, _Checked)]
    listed = [one.segment for one in checked]
    await placement.check(store, found.bucket, (one.place[0] for one in listed if one.name))
    document = msgspec.json.encode(listed)
    summary = StaticSummary(
        sum(len(one.segment.part) for one in checked),
        segments.etag_of(
            msgspec.structs.replace(one.segment, hash=one.claimed_etag) for one in checked
        ),
        hashlib.md5(document, usedforsecurity=False).hexdigest(),
        1 + max(one.depth for one in checked),
    )
    if etag not in (None, summary.etag):
        raise BadDigest("The ETag is not the MD5 of the segments' ETags.")
    if summary.size > MAX_OBJECT_BYTES or len(document) > segments.MAX_MANIFEST_BYTES:
        raise InvalidArgument("A large object holds at most 50 TiB, and its manifest 8 MiB.")
    await locks.check_new_static(store, found.bucket, listed, who)
    draft = replace(draft, headers={**draft.headers, swift_headers.STATIC: summary.dumps()})
    return await write.put(store, who, bucket, key, Whole(document), draft)


async def check_dynamic(
    store: Store, who: Requester, tenant: UUID | None, bucket: str, key: str, header: str
) -> None:
    """Refuse a manifest for objects that its writer cannot read, or that would not be retained.

    Otherwise the writer could read them through a link that somebody else signs for the manifest.
    """
    container, prefix = swift_headers.dynamic_source(header)
    target = await authorization.find(store, who, bucket)
    screen(target, who, "PutObject", key)
    assert target.bucket is not None
    await placement.check(store, target.bucket, [container])
    await locks.check_new_dynamic(store, target.bucket, header)
    try:
        name = await bucket_name(store, who, tenant, container)
    except NoSuchBucket:
        return  # clients may write the manifest first
    found = await authorization.find(store, who, name)

    async def refuse(operation: str, denied: str) -> None:
        error = AccessDenied("Writing a manifest needs the right to list and read its segments.")
        await auditing.denial(
            store, auditing.context_of(who), found.bucket, error, denied, operation
        )
        raise error

    if not authorization.allows(found, who, "ListObjects", None, Parameters(prefix=prefix)):
        await refuse("ListObjects", prefix)
    if not authorization.allows(found, who, "GetObject", prefix, NO_PARAMETERS):
        await refuse("GetObject", prefix)
    for one in await segments.list_dynamic(store, who, target.bucket.tenant_id, header):
        if not authorization.allows(found, who, "GetObject", one.place[1], NO_PARAMETERS):
            await refuse("GetObject", one.place[1])


def problems_of(error: StoreError) -> list[tuple[str, StoreError | str]]:
    """The path of each segment that `put_static` refused, with an error or a reason."""
    return cast("list[tuple[str, StoreError | str]]", error.details.get("Problems", []))


async def static_segments(store: Store, readable: read.Readable) -> list[Segment]:
    """The entries of a static manifest; none for any other object."""
    if swift_headers.STATIC not in readable.stored.headers:
        return []
    large = readable.large or await readable.as_large_object(store)
    assert large is not None
    return await large.segments(store)


async def deletion_order(store: Store, who: Requester, bucket: str, key: str) -> list[list[str]]:
    """The paths of a static manifest's segments, in groups with the most deeply nested first.

    Refused unless the manifest itself may be deleted and is not locked.
    """
    await authorization.authorize(store, who, "DeleteObject", bucket, key)
    readable = await read.find(store, who, bucket, key, assembles=False)
    if readable.stored.lock.hold or readable.stored.lock.is_retained:
        raise AccessDenied("The manifest is locked, so its segments are kept.")
    tenant, groups = readable.bucket.tenant_id, list[list[str]]()
    seen: set[str] = set()
    level = await static_segments(store, readable)
    while fresh := {one.name: one for one in level if one.name and one.name not in seen}:
        seen.update(fresh)
        groups.insert(0, list(fresh))
        level = []
        for container, name in (one.place for one in fresh.values() if one.sub_slo):
            with suppress(NoSuchBucket, NoSuchKey):
                holder = await bucket_name(store, who, tenant, container)
                nested = await read.find(store, who, holder, name, assembles=False)
                level += await static_segments(store, nested)
            progress.advance()
            if len(seen) + len(level) > MAX_DELETED_SEGMENTS:
                raise InvalidArgument(f"The manifest has over {MAX_DELETED_SEGMENTS} segments.")
    return groups


def _check_entries(entries: Sequence[Entry]) -> None:
    for index, entry in enumerate(entries):
        if entry.data is not None:
            if not entry.data or entry != Entry(data=entry.data):
                raise InvalidArgument(f"Index {index}: data must be alone, and not empty.")
        elif "/" not in (entry.path or "").strip("/"):
            raise InvalidArgument(f"Index {index}: path must be of the form /container/object.")
    count = sum(entry.data is None for entry in entries)
    if not 1 <= count <= segments.MAX_STATIC_SEGMENTS:
        raise InvalidArgument(f"A manifest names 1 to {segments.MAX_STATIC_SEGMENTS} objects.")
    if len(entries) > 3 * segments.MAX_STATIC_SEGMENTS:
        raise InvalidArgument(f"A manifest has at most {3 * segments.MAX_STATIC_SEGMENTS} entries.")


class _Checker:
    def __init__(self, store: Store, who: Requester, tenant: UUID, own: tuple[str, str]) -> None:
        self._store, self._tenant, self._own = store, tenant, own
        self._who = segments.within(who, tenant)
        self._buckets: dict[str, str] = {}

    async def check(self, entry: Entry) -> _Checked | tuple[str, StoreError | str]:
        """The entry to store, or its path and what is wrong with it."""
        if entry.path is None:
            return _Checked(Segment(data=entry.data or b""))
        segment = Segment(name="/" + entry.path.lstrip("/"))
        try:
            return await self._compare(entry, segment, await self._find(*segment.place))
        except _Mismatch as mismatch:
            return entry.path, str(mismatch)
        except StoreError as error:
            if error.status >= 500:
                raise
            return entry.path, error

    async def _find(self, container: str, key: str) -> VersionView:
        store, who = self._store, self._who
        if container not in self._buckets:
            self._buckets[container] = await bucket_name(store, who, self._tenant, container)
        if (self._buckets[container], key) == self._own:
            raise _Mismatch("The manifest must not include itself.")
        bucket = self._buckets[container]
        return (
            await authorize_existing(store, who, "GetObject", bucket, key, NO_PARAMETERS)
        ).version

    async def _compare(self, entry: Entry, segment: Segment, version: VersionView) -> _Checked:
        summary = StaticSummary.of(version.headers)
        data_keys.check_customer_key(version.encryption, None)
        if has_expired(version):
            raise _Mismatch("404 Not Found")
        if swift_headers.DYNAMIC in version.headers:
            raise _Mismatch("A dynamic large object cannot be a segment.")
        if summary is not None and summary.depth >= segments.MAX_DEPTH:
            raise _Mismatch(f"Manifests are nested more than {segments.MAX_DEPTH} deep.")
        segment.size = version.size if summary is None else summary.size
        segment.hash = version.etag.removesuffix(swift_headers.ETAG_SUFFIX)
        segment.sub_slo = summary is not None
        segment.content_type = version.headers.get("content-type", "application/octet-stream")
        segment.last_modified = version.last_modified.strftime("%Y-%m-%dT%H:%M:%S.%f")
        if entry.size_bytes not in (None, segment.size):
            raise _Mismatch("Size Mismatch")
        claimed = (entry.etag or segment.hash).strip('"')
        if claimed != segment.hash and not await self._has_md5(version, claimed):
            raise _Mismatch("Etag Mismatch")
        if entry.range is not None:
            try:
                part = parse_range(f"bytes={entry.range}", segment.size)
            except InvalidRange:
                raise _Mismatch("Unsatisfiable Range") from None
            if part is None:
                raise _Mismatch("Invalid Range")
            segment.range = "" if len(part) == segment.size else f"{part.start}-{part.stop - 1}"
        return _Checked(segment, claimed, summary.depth if summary else 0)

    async def _has_md5(self, version: VersionView, md5: str) -> bool:
        envelope = version.encryption
        if envelope is None or not envelope.has_opaque_etag:
            return False
        return (await data_keys.unwrap(self._store, envelope, None)).etag(md5) == version.etag
