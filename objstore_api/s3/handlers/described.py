"""Response headers about a version, other than those that `Readable.headers` renders."""

from __future__ import annotations

from typing import TYPE_CHECKING

from objects.values import encryption_headers as sse
from objects.values.conditions import told_date
from objects.values.draft import Written
from objects.values.envelope import EncryptionRequest, Envelope
from objects.values.validation import STORED_HEADERS
from objstore_api.s3.wire import Header, header
from objstore_core.base.ranges import ByteRange

if TYPE_CHECKING:
    from buckets.values import BucketView
    from objects.metadata.found import VersionView

# Stored header name -> the bytes it goes out under.
SYSTEM_HEADERS = {name: name.encode() for name in STORED_HEADERS}
_REPEATED_BY_304 = ("cache-control", "expires")


def version_header(bucket: BucketView, wire_id: str | None) -> list[Header]:
    """Return x-amz-version-id, which only buckets that ever had versioning show."""
    if not bucket.versioning or wire_id is None:
        return []
    return [(b"x-amz-version-id", wire_id.encode())]


def new_version_header(wire_id: str | None) -> list[Header]:
    """Return x-amz-version-id of what was written; the null version is not named."""
    if wire_id is None or wire_id == "null":
        return []
    return [(b"x-amz-version-id", wire_id.encode())]


def encryption_headers(
    envelope: Envelope | EncryptionRequest | None, customer_key: bytes | None
) -> list[Header]:
    if envelope is None:
        return []
    return [header(n.encode(), value) for n, value in sse.describe(envelope, customer_key).items()]


def checksum_headers(version: VersionView, part: ByteRange | None) -> list[Header]:
    """Return the checksum of what is sent, and its type: of exactly one part, or the whole.

    Any other range has no checksum that is known.
    """
    checksum = version.checksums
    if not checksum:
        return []
    value: str | None = checksum["value"]
    if part is not None:
        whole = value if len(part) == version.size else None
        value = _part_checksum(version, part) or whole
    if value is None:
        return []
    return [
        (f"x-amz-checksum-{checksum['algorithm'].lower()}".encode(), value.encode()),
        (b"x-amz-checksum-type", checksum["type"].encode()),
    ]


def _part_checksum(version: VersionView, part: ByteRange) -> str | None:
    start = 0
    for _, size, value in version.parts or ():
        if start == part.start and start + size == part.stop:
            return value
        start += size
    return None


def repeated_by_304(version: VersionView, bucket: BucketView) -> tuple[tuple[str, str], ...]:
    """Return what a 304 says again of the version."""
    repeated = [
        ("ETag", f'"{version.etag}"'),
        ("Last-Modified", told_date(version.last_modified)),
    ]
    repeated += [
        (name, version.headers[name]) for name in _REPEATED_BY_304 if name in version.headers
    ]
    if bucket.versioning:
        repeated.append(("x-amz-version-id", version.wire_id))
    return tuple(repeated)


def written_headers(written: Written, customer_key: bytes | None) -> list[Header]:
    """The version id, encryption and expiry of what was written."""
    headers = new_version_header(written.version_id)
    headers += encryption_headers(written.encryption, customer_key)
    if written.expiration is not None:
        headers.append(header(b"x-amz-expiration", written.expiration))
    return headers
