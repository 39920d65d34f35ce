"""The HTTP headers that describe an object. They have the same names as in S3."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from buckets.configuration.acl import Acl
from objects.metadata.found import VersionView
from objects.services.versions.read import Readable
from objects.values import encryption_headers as sse
from objects.values import lock_state as lock
from objects.values.client import Client
from objects.values.conditions import told_date
from objects.values.content_coding import is_compressible
from objects.values.draft import Conditions, Draft
from objects.values.validation import content_md5, parse_tagging_header
from objstore_core.base.errors import InvalidArgument
from objstore_features.cdn.cacheability import NOT_SHARED

_METADATA = "x-amz-meta-"
_STORED = (
    "content-type",
    "content-encoding",
    "content-disposition",
    "content-language",
    "cache-control",
    "expires",
)
PUT_OPTIONS = (
    "if-match",
    "if-none-match",
    "x-amz-acl",
    "x-amz-storage-class",
    "x-amz-tagging",
    *sorted(sse.ALL | lock.HEADERS),
)
# An uploaded page or script must not run in the console's origin.
_SANDBOX = {"content-security-policy": "sandbox", "x-content-type-options": "nosniff"}


def options_of(headers: Mapping[str, str], supported: Collection[str]) -> dict[str, str]:
    """The supported headers of a write. Refuses those that it would be wrong to ignore."""
    for name in sorted(headers.keys() - supported):
        if name.startswith(("x-amz-", "if-", "content-range")) and not name.startswith(_METADATA):
            raise InvalidArgument(f"This request does not support the header {name}.", field=name)
    return {name: headers[name] for name in supported if name in headers}


def draft_of(headers: Mapping[str, str], client: Client) -> Draft:
    acl = headers.get("x-amz-acl")
    return Draft(
        headers={name: headers[name] for name in _STORED if headers.get(name)},
        metadata={
            name.removeprefix(_METADATA): value
            for name, value in headers.items()
            if name.startswith(_METADATA)
        },
        tags=parse_tagging_header(headers.get("x-amz-tagging", "")),
        storage_class=headers.get("x-amz-storage-class", "STANDARD"),
        is_class_named="x-amz-storage-class" in headers,
        acl=None if acl is None else Acl.from_canned(acl, of_object=True).dumps(),
        content_md5=content_md5(headers),
        encryption=sse.parse_request(client),
        lock=lock.Lock.from_headers(headers),
        conditions=Conditions(
            if_match=headers.get("if-match"), if_none_match=headers.get("if-none-match")
        ),
    )


def cache_headers(version: VersionView, *, is_gzip: bool = False) -> dict[str, str]:
    """What a 304 repeats."""
    vary = "Authorization, Cookie, X-Objstore-Tenant"
    if is_compressible(version.size, version.headers):
        vary += ", Accept-Encoding"
    return {
        "etag": f'W/"{version.etag}"' if is_gzip else f'"{version.etag}"',
        "last-modified": told_date(version.last_modified),
        "cache-control": version.headers.get("cache-control", "private, no-cache"),
        "vary": vary,
        **NOT_SHARED,
    }


def describe(readable: Readable) -> dict[str, str]:
    """S3's headers, with those that it leaves out when they have their default."""
    version = readable.version
    return {
        **({} if version.tags else {"x-amz-tagging-count": "0"}),
        **readable.headers(),
        **cache_headers(version),
        **_SANDBOX,
        "content-type": version.headers.get("content-type", "application/octet-stream"),
        "content-length": str(version.size),
        "x-amz-version-id": version.wire_id,
        "x-amz-storage-class": version.storage_class,
    }


def bypasses_governance(options: Mapping[str, str]) -> bool:
    """Whether the request asks to bypass governance retention."""
    return options.get(lock.BYPASS, "").lower() == "true"
