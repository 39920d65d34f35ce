"""Reading a manifest as the bytes of its segments.

A manifest grants nothing. Each segment is authorized for the reader when it is opened, and must
still have the ETag and size that the manifest recorded.
"""

from __future__ import annotations

import asyncio
import copy
from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import aclosing
from typing import Protocol

from objects.access.absence import Existing
from objects.access.requester import Requester
from objects.engine import reading
from objects.engine.reading import Reading
from objects.metadata.found import Found, VersionView
from objects.services.access_logs import recording
from objects.services.large_objects import segments
from objects.services.large_objects.finder import SegmentFinder
from objects.services.large_objects.segments import Segment
from objects.store import Store
from objects.values import swift_headers
from objects.values.swift_headers import DYNAMIC, ETAG_SUFFIX, StaticSummary
from objstore_core.base.errors import NoSuchBucket, NoSuchKey, SegmentUnavailable
from objstore_core.base.io.streams import PIECE
from objstore_core.base.ranges import ByteRange

Piece = bytes | bytearray | memoryview

MAX_CHECKED_SEGMENTS = 100_000
_AT_ONCE = 32


class LargeObject:
    """A manifest that the requester may read. `version` describes the assembled object."""

    def __init__(
        self, who: Requester, found: Found, size: int, etag: str, listed: list[Segment] | None
    ) -> None:
        assert found.bucket is not None
        assert found.version is not None
        self._found, self._segments = found, listed
        self._finder = SegmentFinder(who, found.bucket.tenant_id)
        self.version = _described(found.version, size, etag)
        self._checked = ByteRange(0, 0)

    @classmethod
    async def of(cls, store: Store, who: Requester, found: Found) -> LargeObject | None:
        """None for an ordinary version. `found` must have been authorized for reading."""
        assert found.bucket is not None
        assert found.version is not None
        headers = found.version.headers
        if (summary := StaticSummary.of(headers)) is not None:
            return cls(who, found, summary.size, summary.etag, None)
        if DYNAMIC not in headers:
            return None
        try:
            listed = await segments.list_dynamic(
                store, who, found.bucket.tenant_id, headers[DYNAMIC]
            )
        except NoSuchBucket:
            raise NoSuchKey("The container of the object's segments does not exist.") from None
        if not listed and not found.version.is_latest:
            raise SegmentUnavailable("The segments of this earlier version have been deleted.")
        return cls(who, found, sum(one.size for one in listed), segments.etag_of(listed), listed)

    async def segments(self, store: Store) -> list[Segment]:
        if self._segments is None:
            self._segments = await load(store, self._found)
        return self._segments

    async def verify(self, store: Store) -> None:
        """Raise unless each segment exists and the requester may read it. Reads no content."""
        await find_all(store, self._finder, await self.segments(store))

    async def check(self, store: Store, part: ByteRange) -> None:
        """Raise unless the segments of this range can be read, up to `MAX_CHECKED_SEGMENTS`."""
        if self._checked.start <= part.start and part.stop <= self._checked.stop:
            return
        assert self._found.version is not None
        pending = list(_overlapping(await self.segments(store), part))
        if DYNAMIC in self._found.version.headers:
            # The listing has just found them, but not the segments of the manifests among them.
            pending = [(segment, wanted) for segment, wanted in pending if segment.sub_slo]
        remaining = MAX_CHECKED_SEGMENTS
        while pending and remaining > 0:
            batch = [(segment, wanted) for segment, wanted in pending[:_AT_ONCE] if segment.name]
            del pending[:_AT_ONCE]
            remaining -= len(batch)
            lookups = (self._finder.find(store, segment) for segment, _ in batch)
            found = await asyncio.gather(*lookups, return_exceptions=True)
            for (segment, wanted), one in zip(batch, found, strict=True):
                if isinstance(one, BaseException):
                    raise one  # that of the first segment, whichever look-up failed first
                reading.require_readable(one.found)
                if segment.sub_slo and len(pending) < remaining:
                    pending += _overlapping(await load(store, one.found), wanted)
        self._checked = part

    async def open(self, store: Store, part: ByteRange | None = None) -> Reading:
        """A segment that is missing now is an error before a response has begun."""
        part = ByteRange(0, self.version.size) if part is None else part
        await self.check(store, part)
        stream = _Stream(self._pieces(store, await self.segments(store), part, 1))
        return Reading(self.version, part.start, part.stop, None, stream, await stream.next())

    async def _pieces(
        self, store: Store, listed: list[Segment], part: ByteRange, depth: int
    ) -> AsyncGenerator[Piece]:
        for segment, wanted in _overlapping(listed, part):
            async with aclosing(self._of_segment(store, segment, wanted, depth)) as pieces:
                async for piece in pieces:
                    yield piece

    async def _of_segment(
        self, store: Store, segment: Segment, part: ByteRange, depth: int
    ) -> AsyncGenerator[Piece]:
        if segment.data:
            for start in range(part.start, part.stop, PIECE):
                yield segment.data[start : min(start + PIECE, part.stop)]
            return
        found = (await self._finder.find(store, segment)).found
        who, (_, key) = self._finder.who, segment.place
        recording.add_step(store, who, found, "REST.GET.SEGMENT", key, object_size=segment.size)
        version = reading.require_readable(found)
        assert found.bucket is not None
        await store.reads.record(found.bucket, version)
        if swift_headers.STATIC not in version.headers:
            async with aclosing(_stored(store, version, part)) as pieces:
                async for piece in pieces:
                    yield piece
            return
        if depth > segments.MAX_DEPTH:
            raise SegmentUnavailable("The manifests are nested too deeply.")
        nested = await load(store, found)
        async with aclosing(self._pieces(store, nested, part, depth + 1)) as pieces:
            async for piece in pieces:
                yield piece


class Source(Protocol):
    """A `LargeObject`, or any version that was authorized for reading."""

    version: VersionView

    async def open(self, store: Store, part: ByteRange | None = None) -> Reading: ...


class AssembledBody:
    """A range of an object as the body of another write. It must be closed."""

    def __init__(self, store: Store, source: Source, part: ByteRange | None = None) -> None:
        self._store, self._source, self._part = store, source, part
        self._reading: Reading | None = None
        self.length: int | None = source.version.size if part is None else len(part)
        self.trailer: dict[str, str] = {}

    async def read(self) -> bytes:
        if self._reading is None:
            self._reading = await self._source.open(self._store, self._part)
        return bytes(await self._reading.next())

    async def aclose(self) -> None:
        if self._reading is not None:
            await self._reading.close()


class _Stream:
    def __init__(self, pieces: AsyncGenerator[Piece]) -> None:
        self._pieces = pieces

    async def next(self) -> Piece:
        return await anext(self._pieces, b"")

    async def close(self) -> None:
        await self._pieces.aclose()


def _overlapping(listed: list[Segment], part: ByteRange) -> Iterator[tuple[Segment, ByteRange]]:
    """The segments that hold a range of a large object, each with its own range of that."""
    offset = 0
    for segment in listed:
        used = segment.part
        start, stop = max(part.start - offset, 0), min(part.stop - offset, len(used))
        offset += len(used)
        if start < stop:
            yield segment, ByteRange(used.start + start, used.start + stop)
    if offset < part.stop:
        raise SegmentUnavailable("The segments are shorter than the manifest says.")


def _described(manifest: VersionView, size: int, etag: str) -> VersionView:
    version = copy.copy(manifest)
    version.size, version.etag, version.parts = size, etag + ETAG_SUFFIX, None
    version.headers = swift_headers.without(manifest.headers, swift_headers.MANIFESTS)
    version.forget_checksums()
    version.rendered = None
    return version


async def _stored(store: Store, version: VersionView, part: ByteRange) -> AsyncGenerator[Piece]:
    opened = await reading.open_version(store, version, part)
    try:
        while piece := await opened.next():
            yield piece
    finally:
        await opened.close()


async def find_all(
    store: Store, finder: SegmentFinder, listed: Sequence[Segment]
) -> list[Existing]:
    """The versions of these segments, and of those of the manifests among them."""
    found: list[Existing] = []
    seen: set[tuple[str, str]] = set()
    while fresh := {(s.name, s.hash): s for s in listed if s.name and (s.name, s.hash) not in seen}:
        seen.update(fresh)
        level, listed = list(fresh.values()), []
        for start in range(0, len(level), _AT_ONCE):
            batch = level[start : start + _AT_ONCE]
            for one in await asyncio.gather(*(finder.find(store, segment) for segment in batch)):
                found.append(one)
                if swift_headers.STATIC in one.version.headers:
                    listed += await load(store, one.found)
                if len(seen) + len(listed) > MAX_CHECKED_SEGMENTS:
                    raise SegmentUnavailable(f"It has over {MAX_CHECKED_SEGMENTS} segments.")
    return found


async def load(store: Store, found: Found, *, even_if_archived: bool = False) -> list[Segment]:
    """The entries of a static manifest. The caller has authorized this."""
    version = found.version if even_if_archived else reading.require_readable(found)
    assert version is not None
    if version.size > segments.MAX_MANIFEST_BYTES:
        raise SegmentUnavailable("The manifest is too large.")
    pieces = [bytes(one) async for one in _stored(store, version, ByteRange(0, version.size))]
    return segments.parse(b"".join(pieces))
