"""GET and HEAD of an object."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

import msgspec

from objects.access.requester import Requester
from objects.metadata.found import VersionView
from objects.services.containers import manifests
from objects.services.containers.updates import has_expired
from objects.services.versions import read
from objects.services.versions.read import Readable
from objects.store import Store
from objects.values.conditions import judge_read, still_applies, told_date
from objects.values.swift_headers import DYNAMIC, ETAG_SUFFIX, STATIC, StaticSummary
from objstore_api.swift import ranges, whole_segments
from objstore_api.swift.request import Request
from objstore_api.swift.response import Response, timestamp, written_at
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidRange,
    NoSuchKey,
    SegmentUnavailable,
    StoreError,
)
from objstore_core.base.ranges import ByteRange, content_range
from objstore_features.cdn.cacheability import is_shareable

# Unlike S3, Swift answers 304 to a date in the future too.
_END_OF_TIME = datetime.max.replace(tzinfo=UTC)


async def get(request: Request, store: Store) -> Response:
    wants_manifest = request.query.get("multipart-manifest") == "get"
    readable = await find(request, store, request.who, request.bucket, request.key)
    request.is_public = request.who.credential is None and is_shareable(readable.found, request)
    headers = _headers(readable)
    if wants_manifest and "x-static-large-object" in headers:
        return await _static_manifest(request, store, readable, headers)
    etag = headers["etag"].strip('"')
    try:
        _judge(request, readable.version, etag)
        parts = await wanted_ranges(request, store, readable, headers)
    except StoreError as error:
        kept = {name: value for name, value in headers.items() if not name.startswith("content-")}
        error.headers += tuple(kept.items())
        raise
    size = readable.version.size
    if len(parts) > 1 and request.method == "GET":
        readable.require_restored()
        with _denied_segment_as_conflict(request, readable):
            for one in parts:
                await readable.require_segments(store, one)
        return ranges.multipart(store, readable, parts, headers)
    part = parts[0] if len(parts) == 1 else None
    if part is not None:
        headers["content-range"] = content_range(part, size)
    status, length = (200, size) if part is None else (206, len(part))
    if request.method == "HEAD":
        return Response(status, headers, length=length)
    with _denied_segment_as_conflict(request, readable):
        reading = await readable.open(store, part)
    return Response(status, headers, reading if reading.whole is None else reading.whole, length)


@contextmanager
def _denied_segment_as_conflict(request: Request, readable: Readable) -> Iterator[None]:
    try:
        yield
    except AccessDenied:
        if STATIC in readable.stored.headers and not request.is_temp_url:
            raise SegmentUnavailable("A segment may not be read.") from None
        raise


async def find(request: Request, store: Store, who: Requester, bucket: str, key: str) -> Readable:
    """The object, assembled unless the request asks for its manifest."""
    operation = "HeadObject" if request.method == "HEAD" else "GetObject"
    readable = await read.find(store, who, bucket, key, operation=operation, assembles=False)
    if has_expired(readable.stored):
        raise NoSuchKey()
    if request.query.get("multipart-manifest") != "get":
        await readable.assemble(store)
    return readable


async def wanted_ranges(
    request: Request, store: Store, readable: Readable, headers: dict[str, str]
) -> list[ByteRange]:
    """What `part-number` or Range selects; nothing stands for the whole object."""
    version, header = readable.version, request.headers.get("range")
    if (number := request.query.get("part-number")) is not None:
        if header is not None:
            raise InvalidArgument("Range requests are not supported with part number queries")
        return await _numbered(store, readable, number, headers)
    condition = request.headers.get("if-range")
    etag = headers.get("etag", "").strip('"')
    if header is None or not (
        condition is None
        or still_applies(condition, etag=etag, last_modified=version.last_modified)
    ):
        return []
    parts = ranges.parse_ranges(header, version.size)
    return [] if len(parts) > 1 and DYNAMIC in readable.stored.headers else parts


def _judge(request: Request, version: VersionView, etag: str) -> None:
    """In Swift, If-Unmodified-Since also counts beside If-Match."""
    sent, modified = request.headers, version.last_modified
    for headers in ({"if-unmodified-since": sent.get("if-unmodified-since", "")}, sent):
        judge_read(headers, etag=etag, last_modified=modified, now=_END_OF_TIME, repeated=())


def _headers(readable: Readable) -> dict[str, str]:
    stored, etag = readable.stored, readable.version.etag.removesuffix(ETAG_SUFFIX)
    headers = {
        "content-type": "application/octet-stream",
        **{name: value for name, value in stored.headers.items() if name != STATIC},
        "etag": etag if readable.large is None else f'"{etag}"',
        "last-modified": told_date(stored.last_modified),
        "x-timestamp": timestamp(written_at(stored.id, stored.last_modified)),
        "accept-ranges": "bytes",
        **{f"x-object-meta-{name}": value for name, value in stored.metadata.items()},
    }
    if (static := StaticSummary.of(stored.headers)) is not None:
        headers |= {"x-static-large-object": "True", "x-manifest-etag": static.manifest_md5}
    elif DYNAMIC not in stored.headers and not _has_md5_etag(stored):
        # Swift clients compare every other object's ETag with the MD5 of what they download.
        headers["x-static-large-object"] = "True"
    return headers


def _has_md5_etag(version: VersionView) -> bool:
    return "-" not in version.etag and not (
        version.encryption and version.encryption.has_opaque_etag
    )


async def _static_manifest(
    request: Request, store: Store, readable: Readable, headers: dict[str, str]
) -> Response:
    if STATIC in readable.stored.headers:
        listed = await manifests.static_segments(store, readable)
    else:
        listed = whole_segments.segments_of(request.container, request.key, readable.stored)
    if request.query.get("format") == "raw":
        document = msgspec.json.encode([manifests.Entry.of(one) for one in listed])
    else:
        document = msgspec.json.encode(listed)
        headers["content-type"] = "application/json; charset=utf-8"
    headers.pop("content-encoding", None)
    headers["etag"] = hashlib.md5(document, usedforsecurity=False).hexdigest()
    _judge(request, readable.version, headers["etag"])
    return Response(200, headers, document)


async def _numbered(
    store: Store, readable: Readable, text: str, headers: dict[str, str]
) -> list[ByteRange]:
    """Only a static large object has parts; for others the number is ignored."""
    if not (text.isdecimal() and len(text) < 10 and int(text) > 0):
        raise InvalidArgument("Part number must be an integer greater than 0")
    sizes = [len(one.part) for one in await manifests.static_segments(store, readable)]
    if not sizes:
        return []
    headers["x-parts-count"] = str(len(sizes))
    if int(text) > len(sizes) or not sizes[int(text) - 1]:
        raise InvalidRange(
            "The requested part number is not satisfiable",
            headers=(("content-range", f"bytes */{readable.version.size}"),),
        )
    start = sum(sizes[: int(text) - 1])
    return [ByteRange(start, start + sizes[int(text) - 1])]
