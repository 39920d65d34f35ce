"""The entries of a version's `headers` that make it a manifest, or give it an expiry time. Pure.

See docs/formats/swift.md. No S3 or REST request can set them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple, Self
from urllib.parse import unquote_to_bytes

from objstore_core.base.errors import InvalidArgument

STATIC = "x-objstore-static-manifest"
DYNAMIC = "x-object-manifest"
DELETE_AT = "x-delete-at"
MANIFESTS = frozenset({STATIC, DYNAMIC})
ALL = MANIFESTS | {DELETE_AT}

# Ends the ETag of every manifest. S3 clients then do not take it for the MD5 of the content, and a
# listing recognizes manifests without reading headers. No multipart ETag has a leading zero.
ETAG_SUFFIX = "-01"

_STATIC = re.compile(r"1 [0-9]{1,15} [0-9a-f]{32} [0-9a-f]{32} [0-9]{1,2}")
_DELETE_AT = re.compile(r"[0-9]{10}")


class StaticSummary(NamedTuple):
    """What HEAD and listings need of a static large object, without reading its manifest."""

    size: int
    etag: str
    manifest_md5: str
    # 1, plus the greatest depth of its segments.
    depth: int

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> Self | None:
        if STATIC not in headers:
            return None
        _, size, etag, manifest_md5, depth = headers[STATIC].split()
        return cls(int(size), etag, manifest_md5, int(depth))

    def dumps(self) -> str:
        return f"1 {self.size} {self.etag} {self.manifest_md5} {self.depth}"


def is_manifest(headers: Mapping[str, str]) -> bool:
    return STATIC in headers or DYNAMIC in headers


def without(headers: Mapping[str, str], names: frozenset[str]) -> dict[str, str]:
    return {name: value for name, value in headers.items() if name not in names}


def dynamic_source(header: str) -> tuple[str, str]:
    """The container and the prefix of an `X-Object-Manifest` header."""
    try:
        path = unquote_to_bytes(header.encode("latin-1")).decode()
    except UnicodeError:
        path = ""
    container, slash, prefix = path.partition("/")
    if not (container and slash) or "\0" in path:
        raise InvalidArgument("X-Object-Manifest must be in the format container/prefix")
    return container, prefix


def stored_etag(headers: Mapping[str, str], etag: str) -> str:
    """The ETag of a new version, given that of its bytes."""
    if (summary := StaticSummary.of(headers)) is not None:
        return summary.etag + ETAG_SUFFIX
    return etag.removesuffix(ETAG_SUFFIX) + (ETAG_SUFFIX if DYNAMIC in headers else "")


def check(headers: Mapping[str, str]) -> None:
    """Validate these entries of a new version, which may come from a replica's sender."""
    if STATIC in headers and (DYNAMIC in headers or not _STATIC.fullmatch(headers[STATIC])):
        raise InvalidArgument("The static manifest is malformed, or has X-Object-Manifest too.")
    if DYNAMIC in headers:
        dynamic_source(headers[DYNAMIC])
    if DELETE_AT in headers and not _DELETE_AT.fullmatch(headers[DELETE_AT]):
        raise InvalidArgument("X-Delete-At must be a time in seconds since 1970.")
