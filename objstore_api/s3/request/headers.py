"""The headers of a request: one text for each name, and which of them a handler gets to see.

Here: joining what came in several lines, the limit of their size, dropping names of ours. Not here:
what single headers mean (objstore_api.s3.handlers.drafts, objects.values.conditions), what of them
is signed (objstore_api.s3.auth.gate).
"""

from __future__ import annotations

from collections import Counter

from objstore_api.s3.wire import Call, Header
from objstore_core.base.errors import InvalidRequest, RequestHeaderSectionTooLarge

# Two of these name one request differently to two readers.
_ONCE = frozenset({"host", "content-length", "transfer-encoding"})
# These are not absent when empty: S3 refuses them. Without its source a copy would turn into a PUT
# of an empty object.
_KEPT_WHEN_EMPTY = _ONCE | {
    "content-md5",
    "x-amz-content-sha256",
    "x-amz-copy-source",
    "x-amz-date",
}
OURS = "x-objstore-"
_NOT_REPEATED: frozenset[str] = frozenset()


def read(call: Call, limit: int) -> frozenset[str]:
    """Fill in `headers`; the names of those that came more than once."""
    pairs = call.raw_headers
    headers = call.headers = as_sent(pairs)
    repeated = _NOT_REPEATED
    if len(headers) != len(pairs):
        counts = Counter(name.decode("latin-1") for name, _ in pairs)
        repeated = frozenset(name for name, count in counts.items() if count > 1)
    if not all(headers.values()):
        drop_empty(headers)
    if len("".join(headers.values())) > limit:
        raise RequestHeaderSectionTooLarge(max_header_size_allowed=limit)
    if repeated and not repeated.isdisjoint(_ONCE):
        raise InvalidRequest("A single-valued header was sent more than once.")
    return repeated


def as_sent(pairs: list[Header]) -> dict[str, str]:
    """Return every header, trimmed, with the values of a repeated name joined by commas."""
    headers = {name.decode("latin-1"): value.strip().decode("latin-1") for name, value in pairs}
    if len(headers) == len(pairs):
        return headers
    values: dict[str, list[str]] = {name: [] for name in headers}
    for name, value in pairs:
        values[name.decode("latin-1")].append(value.strip().decode("latin-1"))
    return {name: ",".join(each) for name, each in values.items()}


def drop_empty(headers: dict[str, str]) -> None:
    """Remove optional headers that have no value. Empty user metadata is kept."""
    for name in [name for name, value in headers.items() if not value]:
        if name not in _KEPT_WHEN_EMPTY and not name.startswith("x-amz-meta-"):
            del headers[name]


def drop_ours(headers: dict[str, str]) -> None:
    """Names of our own are for our own machines; clients send back, and sign, what we told them."""
    for name in [name for name in headers if name.startswith(OURS)]:
        del headers[name]
