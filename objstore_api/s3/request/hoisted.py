"""Headers that a presigner moved into a URL's query, as boto3 and aws-sdk-js do by default.

They are restored before the operation is chosen, and only those that the URL's signature covers.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from objstore_api.s3.request.headers import drop_empty
from objstore_api.s3.wire import Call
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.hashing import checksums
from objstore_core.base.signing import sigv4_claim

_AMZ = "x-amz-"
_V2_HEADERS = frozenset(("content-md5", "content-type"))
# Without Content-Type: S3 ignores it in a V4 query and stores the header that the uploader sends.
_V4_HEADERS = frozenset(
    (
        "cache-control", "content-disposition", "content-encoding", "content-language",
        "content-md5", "if-match", "if-none-match",
    )
)  # fmt: skip
_V4_FIELDS = frozenset((*map(str.lower, sigv4_claim.QUERY_FIELDS), "x-amz-content-sha256"))
_SDK_ALGORITHM = "x-amz-sdk-checksum-algorithm"
_EMPTY_BODY_CHECKSUMS = {
    name: checksums.encode(checksums.digest(algorithm, b""))
    for name, algorithm in checksums.HEADERS.items()
}
_TOKEN = re.compile(r"[!#$%&'*+.^_`|~0-9a-z-]+")
# What goes out as a header later may hold no line's end.
_CONTROLS = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")


def is_header(name: str) -> bool:
    """Whether a query parameter can stand for a header in either signature version."""
    return _is_v2_header(name.lower()) or name.lower() in _V4_HEADERS


def from_query(query: Mapping[str, str]) -> dict[str, str]:
    """Return the headers in a presigned URL's query; none for any other query.

    Raises `InvalidArgument` for what no header could be, and for one that is there twice: the
    order of a query is not signed.
    """
    if "X-Amz-Signature" in query:
        is_signed_header = _is_v4_header
    elif "AWSAccessKeyId" in query:
        is_signed_header = _is_v2_header
    else:
        return {}
    found: dict[str, str] = {}
    for name, value in query.items():
        header = name.lower()
        if not is_signed_header(header):
            continue
        if header in found or not _TOKEN.fullmatch(header) or _CONTROLS.search(value):
            raise InvalidArgument(argument_name=name, argument_value=value)
        found[header] = value.strip(" \t").encode().decode("latin-1")
    return found


def restore(call: Call) -> None:
    """Add the headers in a presigned URL's query to the request's own."""
    found = from_query(call.query)
    if not found:
        return
    drop_empty(found)
    sent = {name.decode("latin-1") for name, _ in call.raw_headers}
    is_v4 = "X-Amz-Signature" in call.query
    algorithm = found.pop(_SDK_ALGORITHM, None)
    for name, value in found.items():
        # aws-sdk-js presigns without the body and adds the checksum of an empty one.
        if _EMPTY_BODY_CHECKSUMS.get(name) == value:
            continue
        # A header that was sent wins only where the signature is certain to cover it.
        if is_v4:
            header_wins = name.startswith(_AMZ) and name in call.headers
        else:
            header_wins = name in sent
        if not header_wins:
            call.headers[name] = value
    if algorithm is not None and not call.headers.keys().isdisjoint(checksums.HEADERS):
        call.headers.setdefault(_SDK_ALGORITHM, algorithm)


def _is_v2_header(name: str) -> bool:
    return name.startswith(_AMZ) or name in _V2_HEADERS


def _is_v4_header(name: str) -> bool:
    return (name.startswith(_AMZ) and name not in _V4_FIELDS) or name in _V4_HEADERS
