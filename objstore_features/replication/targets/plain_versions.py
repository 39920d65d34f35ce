"""Asking a plain S3 server which versions of one key it has."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import NamedTuple
from urllib.parse import unquote, unquote_plus
from xml.etree import ElementTree

from objstore_core.base import clock
from objstore_core.base.errors import NoSuchKey
from objstore_features.replication.errors import Refused
from objstore_features.replication.targets.http import RemoteBucket

# Servers round times to seconds, and the clocks of their machines differ a little.
_SLACK = timedelta(seconds=5)
_PAGE = 1000
# The longest answer that `RemoteBucket` accepts.
_RANGE_BYTES = 1 << 20


class Listed(NamedTuple):
    """A version or delete marker at the server."""

    id: str
    is_marker: bool
    size: int
    etag: str
    modified: datetime


async def recent(http: RemoteBucket, key: str, since: datetime) -> list[Listed]:
    """The key's versions that may have been written since a time of ours, oldest first.

    It needs `s3:ListBucketVersions`, or `s3:GetObject` to see the current one. Without both it
    finds nothing.
    """
    try:
        headers, listed, _ = await _list(http, key)
    except Refused:
        try:
            headers, listed = await _current(http, key)
        except Refused, NoSuchKey:
            return []
    skew = _time(headers.get("Date")) - clock.now()
    return sorted(
        (
            one
            for one in reversed(listed)
            if one.id != "null" and one.modified >= since + skew - _SLACK
        ),
        key=lambda one: one.modified,
    )


async def may_hold(http: RemoteBucket, key: str, ids: Collection[str]) -> bool:
    """False only if the server certainly has none of these versions."""
    try:
        _, listed, is_whole = await _list(http, key)
    except Refused:
        return True
    return not is_whole or any(one.id in ids for one in listed)


async def has_opaque_etag(http: RemoteBucket, key: str, version: Listed) -> bool:
    """Whether the server has encrypted the version, so that its ETag need not be an MD5."""
    try:
        headers, _ = await http.request("HEAD", key, {"versionId": version.id})
    except Refused, NoSuchKey:
        return False
    return "x-amz-server-side-encryption" in headers


async def md5_of(http: RemoteBucket, key: str, version: Listed, part: range) -> str:
    """Read a range of a version back, and return its MD5."""
    md5 = hashlib.md5(usedforsecurity=False)
    for start in part[::_RANGE_BYTES]:
        headers = {"range": f"bytes={start}-{min(start + _RANGE_BYTES, part.stop) - 1}"}
        md5.update((await http.request("GET", key, {"versionId": version.id}, headers))[1])
    return md5.hexdigest()


async def _list(http: RemoteBucket, key: str) -> tuple[Mapping[str, str], list[Listed], bool]:
    """The answer's headers, the newest versions, and whether they are all."""
    query = {"versions": "", "prefix": key, "max-keys": str(_PAGE), "encoding-type": "url"}
    headers, document = await http.request("GET", "", query)
    try:
        root = ElementTree.fromstring(document)
        is_encoded = root.findtext("{*}EncodingType") == "url"
        rows = [row for row in root if row.tag.rpartition("}")[2] in ("Version", "DeleteMarker")]
        listed = [_listed(row) for row in rows if _has_key(row, key, is_encoded)]
    except (ElementTree.ParseError, ValueError) as error:
        raise Refused(f"The remote's listing is not valid: {error}") from None
    if not root.tag.endswith("ListVersionsResult"):
        raise Refused("The remote does not list versions.")
    return headers, listed, root.findtext("{*}IsTruncated") != "true" or len(listed) < len(rows)


def _has_key(row: ElementTree.Element, key: str, is_encoded: bool) -> bool:
    name = row.findtext("{*}Key", "")
    return key in ((unquote_plus(name), unquote(name)) if is_encoded else (name,))


def _listed(row: ElementTree.Element) -> Listed:
    return Listed(
        row.findtext("{*}VersionId") or "null",
        row.tag.endswith("DeleteMarker"),
        int(row.findtext("{*}Size") or 0),
        row.findtext("{*}ETag", "").strip('"'),
        datetime.fromisoformat(row.findtext("{*}LastModified", "")).astimezone(),
    )


async def _current(http: RemoteBucket, key: str) -> tuple[Mapping[str, str], list[Listed]]:
    headers, _ = await http.request("HEAD", key, {})
    version = Listed(
        headers.get("x-amz-version-id", "null"),
        False,
        int(headers.get("Content-Length", 0)),
        headers.get("ETag", "").strip('"'),
        _time(headers.get("Last-Modified")),
    )
    return headers, [version]


def _time(header: str | None) -> datetime:
    try:
        return parsedate_to_datetime(header or "").astimezone()
    except ValueError:
        return clock.now()
