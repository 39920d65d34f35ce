"""GetObject and HeadObject: conditions, ranges, parts, overrides; the bytes come from the verb.

Everything a request may add to a plain read is behind one look at its header and query names.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from core import clock
from core.errors import InvalidPartNumber, InvalidRequest
from core.ranges import ByteRange, content_range, parse_range
from objects.encryption.data_keys import check_customer_key
from objects.services.reports import durability
from objects.services.versions import read
from objects.services.versions.locking import visible_lock
from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values.conditions import READ_HEADERS, judge_read, still_applies
from s3.handlers.described import checksum_headers, described, encryption_headers, repeated_by_304
from s3.handlers.existing import existing
from s3.handlers.expiration import expiration_header
from s3.request.subject import bucket_of
from s3.shapes.multipart import part_number
from s3.wire import Call, Header, Reply, check_value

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
    version = _asked_for(call)
    status, headers, part = _answer(call, version)
    if part is not None and not len(part):
        return Reply(status, headers, b"")
    key = sse.customer_key(call) if version.encryption else None
    reading = await read.open(store, call.found, part, key)
    length = version.size if part is None else len(part)
    whole = reading.whole
    return Reply(status, headers, reading if whole is None else whole, length)


async def head_object(call: Call, store: Store) -> Reply:
    """HEAD: what GET would say, without the bytes."""
    version = _asked_for(call)
    status, headers, part = _answer(call, version)
    return Reply(status, headers, None, version.size if part is None else len(part))


def _asked_for(call: Call) -> VersionView:
    """Return the version, once what is asked of it makes sense."""
    if call.query:
        _part_number(call)
    return existing(call)


def _answer(call: Call, version: VersionView) -> tuple[int, list[Header], ByteRange | None]:
    """Return status, headers and the range to send; None is the whole version."""
    headers = described(version, bucket_of(call))
    is_on_drives = version.tiering.is_local or version.locations
    kept = durability.of(call.found) if is_on_drives else "remote"
    headers.append((b"x-objstore-durability", kept.encode()))
    if version.is_latest:
        headers += expiration_header(call, version.size, version.tags, version.last_modified)
    if bucket_of(call).object_lock:
        lock = visible_lock(call.found, call).headers()
        headers += [(name.encode(), value.encode()) for name, value in lock.items()]
    if not (call.query or version.encryption) and call.headers.keys().isdisjoint(_SPECIAL):
        return 200, headers, None
    return _special(call, version, headers)


def _special(
    call: Call, version: VersionView, headers: list[Header]
) -> tuple[int, list[Header], ByteRange | None]:
    key, envelope = sse.key_of_read(call), version.encryption
    check_customer_key(envelope, key)
    headers += encryption_headers(envelope, key)
    number = _part_number(call)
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
