"""Listing the versions of a remote bucket, and copying one of them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from itertools import groupby, islice
from typing import Any
from uuid import UUID

from botocore.exceptions import ClientError

from buckets.values import BucketView
from objects.metadata import version_aliases
from objects.store import Store
from objects.values.lock_state import Lock
from objects.values.validation import STORED_HEADERS
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import IncompleteBody
from objstore_core.base.io.streams import EMPTY
from objstore_features.importing import details, encryption
from objstore_features.importing.updates import Attributes, ImportedCopy, attributes
from objstore_features.replication.access.destination_access import Writer
from objstore_features.replication.access.permissions import INTERNAL
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Refused
from objstore_features.replication.formats import inventory
from objstore_features.replication.formats.manifest import Encryption, Manifest, ObjectLock, Piece
from objstore_features.replication.peers.remote_client import (
    CLIENT_ERRORS,
    BadAnswer,
    RemoteClient,
    error_code,
)
from objstore_features.replication.receiving import receive
from objstore_features.replication.receiving.staging import Staging
from objstore_features.replication.transfers.pump import piece_bytes, size_class

_META = "x-amz-meta-"
# Among the recorded attributes: `details` found no difference, and what it compares never changes.
_COMPARED = "compared"
_IS_HERE = "SELECT true FROM version WHERE same(id, %s)"


class ChangedAtSource(Refused):
    """The source no longer has what it listed. Another pass settles that."""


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
    # The time that it gets here, if that is not `modified`.
    placed_at: datetime | None = None
    # Its tags and lock at the source, as an earlier pass read them.
    known: Attributes | None = None
    # For a version that the source no longer lists: its id here, and that of its replacement.
    gone: UUID | None = None
    successor: UUID | None = None
    # Whether its KMS key at the source comes before the bucket's default key.
    keeps_key: bool = False

    def identity(self, bucket: BucketView) -> UUID:
        """Its id here: the same in every run, and starting with its time as our own ids do."""
        millisecond = max(0, int(self.modified.timestamp() * 1000))
        digest = version_aliases.digest(bucket.id, self.key, self.version_id, self.etag)
        return UUID(bytes=millisecond.to_bytes(6) + digest)


def listing(
    client: RemoteClient, bucket: str, after: str, *, is_versioned: bool, keeps_keys: bool = False
) -> Iterator[RemoteVersion]:
    """By key, and oldest first within a key."""
    for key, group in groupby(_rows(client, bucket, after, is_versioned), lambda one: one.key):
        # The sort is stable, so versions of one second keep the source's order.
        versions = list(islice(group, inventory.MAX_KEY_VERSIONS + 1))[::-1]
        if len(versions) > inventory.MAX_KEY_VERSIONS:
            raise BadAnswer(f"The source lists the key {key!r} without end.")
        # S3 dates a multipart object from the start of its upload, so the current version may
        # seem older than one that it replaced.
        newest = max(one.modified for one in versions)
        for version in versions:
            if version.is_latest and version.modified < newest:
                version.placed_at = newest
        versions.sort(key=lambda one: (one.placed_at or one.modified, one.is_latest))
        for moment, tied in groupby(versions, key=lambda one: one.placed_at or one.modified):
            for number, version in enumerate(tied):
                version.ordinal = moment.microsecond * 10**6 + number
                version.keeps_key = keeps_keys
                yield version


def _rows(
    client: RemoteClient, bucket: str, after: str, is_versioned: bool
) -> Iterator[RemoteVersion]:
    operation, marker = (
        ("list_object_versions", "KeyMarker") if is_versioned else ("list_objects_v2", "StartAfter")
    )
    for page in client.pages(operation, Bucket=bucket, **{marker: after}):
        try:
            rows = [
                (row["Key"], row.get("Position", 0), _version(row, kind == "DeleteMarkers"))
                for kind in ("Contents", "Versions", "DeleteMarkers")
                for row in page.get(kind, ())
                if row["Key"] > after
            ]
        except KeyError as error:
            raise BadAnswer(f"A row of the source's listing has no {error}.") from None
        yield from (row[2] for row in sorted(rows, key=lambda row: row[:2]))


def _version(row: dict[str, Any], is_marker: bool) -> RemoteVersion:
    return RemoteVersion(
        row["Key"],
        row.get("VersionId", ""),
        row["LastModified"],
        row.get("Size", 0),
        row.get("ETag", "").strip('"'),
        is_marker,
        row.get("IsLatest", True),
    )


class Copy:
    """Copies one version of the source into a bucket of the same name."""

    def __init__(
        self,
        store: Store,
        client: RemoteClient,
        principal: Principal,
        bucket: BucketView,
        version: RemoteVersion,
    ) -> None:
        self._principal = principal
        self._store, self._client, self._bucket, self._version = store, client, bucket, version
        self._where = {"Bucket": bucket.name, "Key": version.key}
        if version.version_id:
            self._where["VersionId"] = version.version_id

        # What the source has, once a step has finished.
        self.attributes = attributes({}, Lock())
        # What the version here lacks, apart from those.
        self.differences: list[str] = []
        self._answer: dict[str, Any] = {}
        self._known = version.known and {n: v for n, v in version.known.items() if n != _COMPARED}

    async def step(self, known_tags: dict[str, str] | None) -> bool:
        """Copy the version, or the next piece of a large one. Returns whether it is finished.

        If it is here already, with `known_tags`, only changes of its tags and lock are copied.
        """
        store, version, manifest = self._store, self._version, self._manifest()
        if version.gone is not None:
            await self._remove(version.gone)
            return True
        if version.is_marker:
            if known_tags is None:
                await receive.commit(store, await self._writer(), version.key, manifest, EMPTY)
            return True
        manifest.tags = await _tags(self._client, self._where)
        # A worker may have been killed between a commit and its record.
        is_here = known_tags is not None or await self._is_here(manifest.identity)
        is_compared = is_here and _COMPARED in (version.known or {})
        if not is_here:
            if not await self._download(await self._writer(), manifest):
                return False
        elif self._bucket.object_lock or not is_compared:
            self._answer = await self._head()
            manifest.lock = _lock(self._answer) if self._bucket.object_lock else None
        lock = manifest.lock or ObjectLock()
        self.attributes = attributes(
            manifest.tags, Lock(lock.lock_mode, lock.lock_until, lock.lock_hold)
        )
        if is_here and self.attributes != self._known:
            await self._copy_here(manifest.identity).update(self.attributes)
        if not is_compared:
            self.differences = await details.differences(
                store, manifest.identity, self._answer, with_key=version.keeps_key
            )
        if not self.differences:
            self.attributes[_COMPARED] = True
        return True

    async def abandon(self) -> None:
        """Drop the pieces that have arrived."""
        if size_class(self._version.size) == "large":
            await (await self._staging(await self._writer(), self._manifest())).discard()

    def _manifest(self) -> Manifest:
        version = self._version
        return Manifest(
            action="put",
            identity=version.identity(self._bucket),
            force=True,
            last_modified=(version.placed_at or version.modified).replace(microsecond=0),
            ordinal=version.ordinal,
            is_marker=version.is_marker,
            is_null=version.version_id in ("", "null"),
            size=version.size,
            etag=re.sub(r"[^-A-Za-z0-9]", "", version.etag)[:128],
        )

    async def _writer(self) -> Writer:
        found = await self._principal.look_up(self._store, self._bucket)
        return Writer(found, INTERNAL, is_import=True)

    def _copy_here(self, identity: UUID) -> ImportedCopy:
        key, known = self._version.key, self._known
        return ImportedCopy(self._store, self._principal, self._bucket, key, identity, known)

    async def _remove(self, identity: UUID) -> None:
        """A listing may omit what the source cannot read just now, so it is asked again."""
        if (successor := self._version.successor) is not None:
            if not await self._is_here(successor):
                raise ChangedAtSource("Its replacement is not here yet, so it was kept.")
        else:
            try:
                await self._client.acall("head_object", **self._where)
                status = 200
            except ClientError as error:
                # 405 is a delete marker.
                if (status := error.response["ResponseMetadata"]["HTTPStatusCode"]) not in (
                    404,
                    405,
                ):
                    raise
            if status != 404:
                raise ChangedAtSource("The source has it but did not list it, so it was kept.")
        await self._copy_here(identity).remove()

    async def _head(self) -> dict[str, Any]:
        return await self._client.acall("head_object", ChecksumMode="ENABLED", **self._where)

    async def _kms_encryption(self, theirs: str) -> Encryption:
        key_id = await self._store.control(
            lambda: encryption.key_for(theirs, self._bucket.tenant_id)
        )
        return Encryption(mode="aws:kms", replica_key_id=key_id)

    async def _is_here(self, identity: UUID) -> bool:
        return bool(await self._store.lanes.fetch(MISC, _IS_HERE, (identity,)))

    async def _staging(self, writer: Writer, manifest: Manifest) -> Staging:
        manifest.piece = Piece(size=piece_bytes(manifest.size))
        staging = Staging(self._store, writer, self._version.key, manifest)
        await staging.load()
        return staging

    async def _download(self, writer: Writer, manifest: Manifest) -> bool:
        version, staging, part = self._version, None, range(manifest.size)
        asked = self._where | {"ChecksumMode": "ENABLED"}
        if version.size:  # MinIO refuses the ETag of an encrypted folder object
            asked["IfMatch"] = f'"{version.etag}"'
        if size_class(version.size) == "large":
            staging, size = await self._staging(writer, manifest), piece_bytes(version.size)
            # If only the commit is missing, the last piece is fetched again for its headers.
            part = part[min(staging.received, version.size - 1) // size * size :][:size]
            manifest.piece = Piece(size=size, offset=part.start)
            asked["Range"] = f"bytes={part.start}-{part.stop - 1}"
        # These come before the last bytes, whose If-Match shows that they are of the same object.
        if part.stop == version.size:
            manifest.parts = await details.read_parts(
                self._client, self._where, version.etag, version.size
            )
            if staging is not None:  # a range has no checksum
                self._answer = await self._head()
        response = await self._client.acall("get_object", **asked)
        with closing(response["Body"]) as stream:
            if not version.size and response.get("ContentLength"):
                raise ChangedAtSource("The object was replaced at the source after it was listed.")
            md5 = _describe(manifest, version, response)
            self._answer = self._answer or response
            manifest.checksums = details.checksum_of(self._answer)
            if version.keeps_key and (key_id := response.get("SSEKMSKeyId")):
                manifest.encryption = await self._kms_encryption(key_id)
            if staging is not None and "ContentRange" in response:
                if response["ContentRange"] != f"bytes {part.start}-{part.stop - 1}/{version.size}":
                    raise BadAnswer(f"The source sent the wrong range, {response['ContentRange']}.")
                # A source that ignores If-Match would mix the ranges of two objects.
                if response.get("ETag", version.etag).removeprefix("W/").strip('"') != version.etag:
                    raise ChangedAtSource(
                        "The object was replaced at the source while it was copied."
                    )
                content = _Download(self._client, stream, len(part))
                return (await staging.add(manifest, content, md5=md5)).is_complete
            manifest.piece = None  # a source may ignore the range
            content = _Download(self._client, stream, version.size)
            await receive.commit(self._store, writer, version.key, manifest, content, md5=md5)
        return True


def _describe(manifest: Manifest, version: RemoteVersion, response: dict[str, Any]) -> bytes | None:
    """Add what GetObject says to the manifest. Returns the MD5 of the bytes, if it is known."""
    headers = response["ResponseMetadata"]["HTTPHeaders"]
    manifest.headers = {name: headers[name] for name in headers.keys() & STORED_HEADERS}
    manifest.metadata = {
        n.removeprefix(_META): v for n, v in headers.items() if n.startswith(_META)
    }
    manifest.lock = _lock(response)
    if "ServerSideEncryption" in response:
        manifest.encryption = Encryption(mode="AES256")
        return None
    return bytes.fromhex(version.etag) if re.fullmatch("[0-9a-f]{32}", version.etag) else None


def _lock(response: dict[str, Any]) -> ObjectLock | None:
    is_held = response.get("ObjectLockLegalHoldStatus") == "ON"
    mode, until = response.get("ObjectLockMode"), response.get("ObjectLockRetainUntilDate")
    if mode and until:
        return ObjectLock(lock_mode=mode, lock_until=until, lock_hold=is_held)
    return ObjectLock(lock_hold=True) if is_held else None


async def _tags(client: RemoteClient, where: dict[str, str]) -> dict[str, str]:
    try:
        answer = await client.acall("get_object_tagging", **where)
    except CLIENT_ERRORS as error:
        if error_code(error) in ("NotImplemented", "NoSuchTagSet"):
            return {}
        raise
    return {tag["Key"]: tag["Value"] for tag in answer.get("TagSet", ())}


class _Download:
    def __init__(self, client: RemoteClient, stream: Any, size: int) -> None:
        self.length: int | None = size
        self.trailer: dict[str, str] = {}
        self._client, self._stream, self._left = client, stream, size

    async def read(self) -> bytes:
        piece = await self._client.read(self._stream)
        self._left -= len(piece)
        if self._left < 0 or (self._left and not piece):
            raise IncompleteBody("The source sent more or fewer bytes than it had listed.")
        return piece
