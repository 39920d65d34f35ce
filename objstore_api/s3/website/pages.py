"""Serving an object as a page: its type, cache headers, conditions, ranges and gzip."""

from __future__ import annotations

import mimetypes

from objects.metadata.found import VersionView
from objects.services.versions.read import Readable
from objects.store import Store
from objects.values.conditions import judge_read, still_applies, told_date
from objstore_api.s3.website import compression
from objstore_api.s3.wire import Call, Reply, header
from objstore_core.base import clock
from objstore_core.base.ranges import ByteRange, content_range, parse_range

_PASSED_ON = ("content-disposition", "content-encoding", "content-language", "expires")
_BINARY = "application/octet-stream"


async def page(call: Call, store: Store, readable: Readable) -> Reply:
    version = _version(readable)
    headers = _content_headers(readable, version)
    if call.method != "HEAD":
        await readable.count_read(store)
    event = "Head" if call.method == "HEAD" else "Get"
    store.read_events.record(event, readable.bucket, readable.key, version)
    is_html = headers["content-type"].lower().startswith("text/html")
    if "cache-control" in version.headers or "expires" not in version.headers:
        default = "no-cache" if is_html else f"max-age={store.config.websites.max_age_s:.0f}"
        headers["cache-control"] = version.headers.get("cache-control", default)
    part = _range(call, version)
    is_gzip = compression.negotiate(call, version, headers) and part is None
    # The compressed bytes are another representation, which only a weak ETag may share.
    headers["etag"] = f'{"W/" if is_gzip else ""}"{version.etag}"'
    headers["last-modified"] = told_date(version.last_modified)
    judge_read(
        call.headers,
        etag=version.etag,
        last_modified=version.last_modified,
        now=clock.now(),
        repeated=tuple(pair for pair in headers.items() if not pair[0].startswith("content-")),
    )
    headers["accept-ranges"] = "bytes"
    if part is not None:
        headers["content-range"] = content_range(part, version.size)
    return await _reply(call, store, readable, 200 if part is None else 206, headers, part, is_gzip)


async def error_page(call: Call, store: Store, readable: Readable, status: int) -> Reply:
    """It has no validators, so that caches do not take it for the page that was asked for."""
    version = _version(readable)
    headers = _content_headers(readable, version) | {"cache-control": "no-cache"}
    if call.method != "HEAD":
        await readable.count_read(store)
    is_gzip = compression.negotiate(call, version, headers)
    return await _reply(call, store, readable, status, headers, None, is_gzip)


def _version(readable: Readable) -> VersionView:
    readable.require_restored()
    return readable.version


def _content_headers(readable: Readable, version: VersionView) -> dict[str, str]:
    kind = version.headers.get("content-type")
    if kind is None or kind == "binary/octet-stream":  # the uploader gave none
        extension = readable.key.rpartition(".")[2].lower()
        kind = mimetypes.types_map.get(f".{extension}", _BINARY)
    passed_on = {name: version.headers[name] for name in _PASSED_ON if name in version.headers}
    return {"content-type": kind, **passed_on}


def _range(call: Call, version: VersionView) -> ByteRange | None:
    condition = call.headers.get("if-range", f'"{version.etag}"')
    if not still_applies(condition, etag=version.etag, last_modified=version.last_modified):
        return None
    return parse_range(call.headers.get("range"), version.size)


async def _reply(
    call: Call,
    store: Store,
    readable: Readable,
    status: int,
    headers: dict[str, str],
    part: ByteRange | None,
    is_gzip: bool,
) -> Reply:
    version = _version(readable)
    encoded = [header(name.encode(), value) for name, value in headers.items()]
    if is_gzip:
        body = await compression.compressed(store, readable)
        return Reply(status, [*encoded, (b"content-encoding", b"gzip")], body)
    length = version.size if part is None else len(part)
    if call.method == "HEAD":
        return Reply(status, encoded, None, length)
    reading = await readable.open(store, part)
    return Reply(status, encoded, reading if reading.whole is None else reading.whole, length)
