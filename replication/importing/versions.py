"""Listing the versions of a remote bucket, and copying one of them."""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from itertools import groupby
from typing import Any
from uuid import UUID

from buckets.values import BucketView
from core.errors import NoSuchBucket
from core.io.streams import EMPTY, PIECE
from objects.authorization import look_up
from objects.services import tagging
from objects.store import Store
from objects.validation import STORED_HEADERS
from replication import receive, remotes
from replication.manifest import Encryption, Manifest, ObjectLock
from tenants.principal import SYSTEM

_META = "x-amz-meta-"


@dataclass
class RemoteVersion:
    key: str
    version_id: str
    modified: datetime
    size: int
    etag: str
    is_marker: bool
    is_latest: bool
    ordinal: int = 0

    def identity(self, bucket: BucketView) -> UUID:
        """Its id here: the same in every run, and starting with its time as our own ids do."""
        millisecond = max(0, int(self.modified.timestamp() * 1000))
        digest = hashlib.sha256(
            repr((str(bucket.id), self.key, self.version_id, self.etag)).encode()
        )
        return UUID(bytes=millisecond.to_bytes(6) + digest.digest()[:10])


def listing(client: Any, bucket: str, after: str, *, is_versioned: bool) -> Iterator[RemoteVersion]:
    """By key, and oldest first within a key."""
    for _, group in groupby(_rows(client, bucket, after, is_versioned), key=lambda one: one.key):
        versions = list(group)[::-1]  # the sort is stable, so ties keep this order
        versions.sort(key=lambda one: (one.modified, one.is_latest))
        for _, tied in groupby(versions, key=lambda one: one.modified):
            for number, version in enumerate(tied):
                version.ordinal = version.modified.microsecond * 10**6 + number
                yield version


def _rows(client: Any, bucket: str, after: str, is_versioned: bool) -> Iterator[RemoteVersion]:
    operation, marker = (
        ("list_object_versions", "KeyMarker") if is_versioned else ("list_objects_v2", "StartAfter")
    )
    for page in client.get_paginator(operation).paginate(Bucket=bucket, **{marker: after}):
        rows = [
            RemoteVersion(
                row["Key"],
                row.get("VersionId", ""),
                row["LastModified"],
                row.get("Size", 0),
                row.get("ETag", "").strip('"'),
                kind == "DeleteMarkers",
                row.get("IsLatest", True),
            )
            for kind in ("Contents", "Versions", "DeleteMarkers")
            for row in page.get(kind, ())
            if row["Key"] > after
        ]
        yield from sorted(rows, key=lambda one: one.key)


async def copy(
    store: Store,
    client: Any,
    bucket: BucketView,
    version: RemoteVersion,
    known_tags: dict[str, str] | None,
) -> None:
    """Copy a version; if it is here already, with `known_tags`, only its changed tags."""
    found = await look_up(store, SYSTEM.key_id, bucket.name)
    if found.bucket is None or found.bucket.id != bucket.id:
        raise NoSuchBucket(bucket_name=bucket.name)
    where = {"Bucket": bucket.name, "Key": version.key}
    if version.version_id:
        where["VersionId"] = version.version_id
    manifest = Manifest(
        action="put",
        identity=version.identity(bucket),
        force=True,
        last_modified=version.modified.replace(microsecond=0),
        ordinal=version.ordinal,
        is_marker=version.is_marker,
        is_null=version.version_id in ("", "null"),
        size=version.size,
        etag=re.sub(r"[^-A-Za-z0-9]", "", version.etag)[:128],
        tags={} if version.is_marker else await asyncio.to_thread(_tags, client, where),
    )
    if known_tags == manifest.tags:
        return
    if known_tags is not None:
        await _retag(store, bucket, version.key, manifest)
    elif version.is_marker:
        await receive.commit(store, found, version.key, manifest, EMPTY, status=None)
    else:
        response = await asyncio.to_thread(client.get_object, **where, IfMatch=f'"{version.etag}"')
        headers = response["ResponseMetadata"]["HTTPHeaders"]
        manifest.headers = {name: headers[name] for name in headers.keys() & STORED_HEADERS}
        manifest.metadata = {
            n.removeprefix(_META): v for n, v in headers.items() if n.startswith(_META)
        }
        if "ServerSideEncryption" in response:
            manifest.encryption = Encryption(mode="AES256")
        manifest.lock = _lock(response)
        is_md5 = (
            re.fullmatch("[0-9a-f]{32}", version.etag) and "ServerSideEncryption" not in response
        )
        with closing(response["Body"]) as stream:
            await receive.commit(
                store,
                found,
                version.key,
                manifest,
                _Download(stream, version.size),
                status=None,
                md5=bytes.fromhex(version.etag) if is_md5 else None,
            )


def _lock(response: dict[str, Any]) -> ObjectLock | None:
    is_held = response.get("ObjectLockLegalHoldStatus") == "ON"
    mode, until = response.get("ObjectLockMode"), response.get("ObjectLockRetainUntilDate")
    if mode and until:
        return ObjectLock(lock_mode=mode, lock_until=until, lock_hold=is_held)
    return ObjectLock(lock_hold=True) if is_held else None


async def _retag(store: Store, bucket: BucketView, key: str, manifest: Manifest) -> None:
    for wire_id in (manifest.identity.hex, "null"):
        found = await look_up(store, SYSTEM.key_id, bucket.name, key, wire_id)
        if found.version is not None and found.version.id == manifest.identity:
            await tagging.put(store, found, key, manifest.tags)


def _tags(client: Any, where: dict[str, str]) -> dict[str, str]:
    try:
        return {tag["Key"]: tag["Value"] for tag in client.get_object_tagging(**where)["TagSet"]}
    except remotes.CLIENT_ERRORS as error:
        if remotes.error_code(error) in ("NotImplemented", "NoSuchTagSet"):
            return {}
        raise


class _Download:
    def __init__(self, stream: Any, size: int) -> None:
        self.length: int | None = size
        self.trailer: dict[str, str] = {}
        self._stream = stream

    async def read(self) -> bytes:
        return bytes(await asyncio.to_thread(self._stream.read, PIECE))
