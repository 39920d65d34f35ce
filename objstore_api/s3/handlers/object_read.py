"""GetObject and HeadObject: conditions, ranges, parts, overrides; the bytes come from the verb.

Everything a request may add to a plain read is behind one look at its header and query names.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from objects.services.versions import read
from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values.conditions import READ_HEADERS, judge_read, still_applies
from objstore_api.s3.handlers.described import checksum_headers, repeated_by_304
from objstore_api.s3.request.subject import bucket_of, version_of
from objstore_api.s3.shapes.multipart import part_number
from objstore_api.s3.wire import Call, Header, Reply, check_value, encoded_headers
from objstore_core.base import clock
from objstore_core.base.errors import InvalidPartNumber, InvalidRequest
from objstore_core.base.ranges import ByteRange, content_range, parse_range

if TYPE_CHECKING:
    from objects.metadata.found import VersionView

# Headers that make a read anything but plain.
_SPECIAL = READ_HEADERS | sse.ALL | {"range", "x-amz-checksum-mode"}
_OVERRIDES = {
    f"response-{name}": name.encode()
    for name in (
        "content-type",
        "content-language",
        "expires",
        "cache-control",
        "content-disposition",
        "content-encoding",
    )
}


async def get_object(call: Call, store: Store) -> Reply:
    """GET: the version's bytes, or the part of them that was asked for."""
    readable, status, headers, part = await _answer(call, store)
    if part is not None and not len(part):
        return Reply(status, headers, b"")
    reading = await readable.open(store, part)
    length = readable.version.size if part is None else len(part)
    whole = reading.whole
    return Reply(status, headers, reading if whole is None else whole, length)


async def head_object(call: Call, store: Store) -> Reply:
    """HEAD: what GET would say, without the bytes."""
    readable, status, headers, part = await _answer(call, store)
    return Reply(status, headers, None, readable.version.size if part is None else len(part))


async def _answer(
    call: Call, store: Store
) -> tuple[read.Readable, int, list[Header], ByteRange | None]:
    """Return the version, status, headers and the range to send; None is the whole version."""
    is_plain = not call.query and _SPECIAL.isdisjoint(call.headers)
    number, key = (None, None) if is_plain else (_part_number(call), sse.key_of_read(call))
    bucket, name, version_id = version_of(call)
    readable = await read.find(
        store, call.who, bucket, name, version_id, key, operation=call.operation.name
    )
    # Nothing that derives from an SSE-C key is cached.
    headers = _cached_headers(readable) if key is None else encoded_headers(readable.headers())
    if is_plain:
        return readable, 200, headers, None
    return readable, *_special(call, readable.version, headers, number)


def _cached_headers(readable: read.Readable) -> list[Header]:
    """`Readable.headers` as bytes, rendered again only if the variable ones differ."""
    version, variable = readable.version, readable.variable_headers()
    if version.rendered is None or version.rendered[0] != variable:
        version.rendered = variable, encoded_headers(readable.fixed_headers() | variable)
    return version.rendered[1].copy()


def _special(
    call: Call, version: VersionView, headers: list[Header], number: int | None
) -> tuple[int, list[Header], ByteRange | None]:
    if not READ_HEADERS.isdisjoint(call.headers.keys()):
        judge_read(
            call.headers,
            etag=version.etag,
            last_modified=version.last_modified,
            now=clock.now(),
            repeated=repeated_by_304(version, bucket_of(call)),
        )
    headers = _overridden(call, headers)
    part = _range(call, version) if number is None else _numbered(version, number)
    if number is not None and version.parts:
        headers.append((b"x-amz-mp-parts-count", str(len(version.parts)).encode()))
    if call.headers.get("x-amz-checksum-mode", "").upper() == "ENABLED":
        headers += checksum_headers(version, part)
    if part is None:
        return 200, headers, None
    if not len(part):
        # An empty part has no first and last byte to name in Content-Range.
        return 200, headers, part
    headers.append((b"content-range", content_range(part, version.size).encode()))
    return 206, headers, part


def _part_number(call: Call) -> int | None:
    text = call.query.get("partNumber")
    if text is None:
        return None
    if "range" in call.headers:
        raise InvalidRequest("Cannot specify both Range header and partNumber query parameter")
    return part_number(text)


def _numbered(version: VersionView, number: int) -> ByteRange | None:
    sizes = [size for _, size, *_ in version.parts] if version.parts else [version.size]
    if number > len(sizes):
        raise InvalidPartNumber(actual_part_count=len(sizes), part_number_requested=number)
    start = sum(sizes[: number - 1])
    return ByteRange(start, start + sizes[number - 1])


def _range(call: Call, version: VersionView) -> ByteRange | None:
    text = call.headers.get("range")
    if text is None:
        return None
    condition = call.headers.get("if-range")
    if condition is not None and not still_applies(
        condition, etag=version.etag, last_modified=version.last_modified
    ):
        return None
    return parse_range(text, version.size)


def _overridden(call: Call, headers: list[Header]) -> list[Header]:
    asked = {_OVERRIDES[name]: value for name, value in call.query.items() if name in _OVERRIDES}
    if not asked:
        return headers
    if not call.is_signed:
        raise InvalidRequest(
            "Request specific response headers cannot be used for anonymous GET requests."
        )
    kept = [pair for pair in headers if pair[0] not in asked]
    return kept + [(name, check_value(value.encode())) for name, value in asked.items()]
