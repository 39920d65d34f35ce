"""Copies: a new version, or a part, of bytes that are here already.

Bytes are shared, not moved: the copy's extents name the source's segments, which the commit holds
in place. Where the target's storage policy is another, a checksum is asked for that nobody has
computed, the encryption differs, or the bytes lie in small pieces, they are read and written anew.

Promise: the source may be overwritten, deleted or rewritten while it is copied; the copy has the
bytes of the version that was looked up, or fails.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager, closing
from dataclasses import replace
from typing import Any, Protocol
from uuid import UUID

from buckets.values import BucketView
from objects.encryption import data_keys
from objects.engine import reading
from objects.engine.parts import data_key_of, part_draft, part_row
from objects.engine.quotas import check_room
from objects.engine.version_bodies import Copied, StoredBytes
from objects.engine.writing import commit_taken, described, take_stream, take_version
from objects.ingest.digests import Hashing
from objects.metadata import extents, queries
from objects.metadata.commits import Outcome, Row
from objects.metadata.found import Found, VersionView
from objects.metadata.outcomes import refusal
from objects.metadata.queries import Upload
from objects.store import Store
from objects.values import swift_headers, wire
from objects.values.draft import Draft, Written
from objects.values.envelope import SSE_C, EncryptionRequest, Envelope
from objects.values.expiration import expiration
from objects.values.validation import check_object
from objstore_core.base.errors import InvalidRequest, SlowDown
from objstore_core.base.io.streams import Body
from objstore_core.base.names import new_id
from objstore_core.base.ranges import ByteRange

MAX_COPY_BYTES = 5 << 30
# More extents than these are not shared: copies of copied parts would double them each time.
_FEW_EXTENTS = 16
_BYTES_PER_EXTENT = 1 << 20
_ATTEMPTS = 5


class Assembled(Body, Protocol):
    """The bytes that a manifest stands for, which are copied in place of the manifest's own."""

    async def aclose(self) -> None: ...


async def copy(
    store: Store,
    source: Found,
    target: Found,
    key: str,
    draft: Draft,
    *,
    checksum_algorithm: str | None = None,
    source_key: bytes | None = None,
) -> Written:
    """Make the source's version the latest version of `key` in the target's bucket.

    `draft` says everything of the new version but its bytes. `source_key` is for SSE-C.
    """
    version, bucket = source.version, target.bucket
    assert version is not None
    assert bucket is not None
    if version.size > MAX_COPY_BYTES:
        raise InvalidRequest(
            "The specified copy source is larger than the maximum allowable size for a copy"
            f" source: {MAX_COPY_BYTES}"
        )
    reading.require_readable(source)
    data_keys.check_customer_key(version.encryption, source_key)
    version_id = new_id()
    check_object(key, draft)
    made = described(version_id, target, key, draft)
    row = Row("put", target, key, made, conditions=draft.conditions.as_json())
    wanted = data_keys.choose(store, bucket, draft.encryption)
    if (
        has_protection(version.encryption, wanted, source_key)
        and _may_share(version, made["storage_policy"], 0, version.stored_size)
        and _has(version, checksum_algorithm)
    ):
        envelope = await _shared_envelope(store, bucket, version, wanted)
        made["encryption"] = envelope and envelope.to_json()
        made["size"], made["etag"], made["checksums"] = (
            version.size,
            version.etag,
            version.checksums,
        )
        made["parts"] = version.parts  # ETag and checksum may be made of theirs
        outcome = await _commit_shared(store, version, row, target, 0, version.stored_size)
    else:
        await check_room(store, bucket, key, version.size)
        draft = replace(draft, algorithm=checksum_algorithm)
        async with aclosing(Copied(store, source, 0, version.size, source_key)) as body:
            taken, envelope = await take_version(store, bucket, made, body, draft)
        outcome = await commit_taken(store, target, row, taken)
    return Written(
        version_id=wire.shown(version_id, is_null=outcome.is_null),
        etag=made["etag"],
        checksums=made["checksums"],
        last_modified=outcome.last_modified,
        encryption=envelope,
        expiration=expiration(bucket, key, version.size, draft.tags, outcome.last_modified),
    )


async def part_copy(
    store: Store,
    source: Found,
    target: Found,
    upload: Upload,
    number: int,
    part: ByteRange | None,
    *,
    source_key: bytes | None = None,
    customer_key: bytes | None = None,
    assembled: Assembled | None = None,
) -> Written:
    """Make a range of the source's version (None: all of it) one part of an upload."""
    version, bucket = source.version, target.bucket
    assert version is not None
    assert bucket is not None
    start, stop = (0, version.size) if part is None else (part.start, part.stop)
    if assembled is not None:
        stop = start + (assembled.length or 0)
    if stop - start > MAX_COPY_BYTES:
        raise InvalidRequest("The specified copy range is larger than a part may be.")
    reading.require_readable(source)
    await check_room(store, bucket, upload.key, stop - start, upload.id, number)
    draft = part_draft(Draft(), upload)
    part_id = new_id()
    data_keys.check_customer_key(version.encryption, source_key)
    data_key = await data_key_of(store, upload, customer_key)
    is_plain = version.encryption is None and data_key is None and assembled is None
    if is_plain and _may_share(version, upload.storage_policy, start, stop):
        etag, checksum = await _digests(store, source, start, stop, draft)
        row = part_row(
            target, upload, part_id, number, size=stop - start, etag=etag, checksum=checksum
        )
        outcome = await _commit_shared(store, version, row, target, start, stop)
    else:
        async with aclosing(assembled or Copied(store, source, start, stop, source_key)) as body:
            taken = await take_stream(
                store,
                body,
                draft,
                data_key,
                policy=upload.storage_policy,
                ack=bucket.ack,
                name=part_id,
                part_number=number,
            )
        etag, checksum = taken.etag, taken.checksum or {}
        row = part_row(
            target, upload, part_id, number, size=taken.size, etag=etag, checksum=checksum
        )
        outcome = await commit_taken(store, target, row, taken)
    return Written(
        version_id=None,
        etag=etag,
        checksums=checksum,
        last_modified=outcome.last_modified,
        encryption=upload.envelope,
    )


class PlannedCopy:
    """A whole-object copy whose `row` the caller commits, possibly together with others.

    Within a bucket the copy keeps the version's storage policy. Shared bytes have no size limit.
    An SSE-C object is copied as ciphertext, and stays under its key.
    """

    def __init__(
        self,
        store: Store,
        source: Found,
        target: Found,
        key: str,
        draft: Draft,
        assembled: Assembled | None = None,
    ) -> None:
        version, bucket = source.version, target.bucket
        assert version is not None
        assert bucket is not None
        assert source.bucket is not None
        check_object(key, draft)
        self._source, self._version, self._bucket = source, version, bucket
        reading.require_readable(source)
        made = described(new_id(), target, key, draft)
        self._wanted = data_keys.choose(store, bucket, draft.encryption)
        self._assembled, self._headers = assembled, draft.headers
        self._keeps_bytes = assembled is None and has_protection(
            version.encryption, self._wanted, None
        )
        self.shares_bytes = (
            self._keeps_bytes
            and _is_shareable(version)
            and (source.bucket.id == bucket.id or version.storage_policy == made["storage_policy"])
        )
        size = version.size if assembled is None else assembled.length or 0
        if not self.shares_bytes and size > MAX_COPY_BYTES:
            raise InvalidRequest(
                "Use a multipart copy for over 5 GiB to another storage policy or encryption."
            )
        self.row = Row("put", target, key, made, conditions=draft.conditions.as_json())

    @asynccontextmanager
    async def staged(self, store: Store) -> AsyncIterator[None]:
        """Give the row its bytes. Commit it inside the block."""
        row, version, bucket = self.row, self._version, self._bucket
        if self._keeps_bytes:
            envelope = await _shared_envelope(store, bucket, version, self._wanted)
            row.body["encryption"] = envelope and envelope.to_json()
            for column in ("size", "etag", "checksums", "parts"):
                row.body[column] = getattr(version, column)
            row.body["etag"] = swift_headers.stored_etag(self._headers, version.etag)
            if swift_headers.is_manifest(self._headers):
                row.body["checksums"] = None
            if self.shares_bytes:
                row.body["extents"], row.shared = await _extents(store, version)
                row.body["storage_policy"] = version.storage_policy
                yield
                return
            policy, name = row.body["storage_policy"], row.body["id"]
            async with aclosing(StoredBytes(store, self._source)) as stored:
                taken = await store.intake.take(
                    stored, Draft(), policy=policy, ack=bucket.ack, name=name
                )
        else:
            draft = Draft(encryption=self._wanted, headers=self._headers)
            plaintext = self._assembled or Copied(store, self._source, 0, version.size)
            async with aclosing(plaintext) as body:
                taken, _ = await take_version(store, bucket, row.body, body, draft)
        with closing(taken):
            row.body["extents"], row.fresh = taken.extents, taken.stored
            yield


def _is_shareable(version: VersionView) -> bool:
    return version.tiering.is_local and bool(version.locations or not version.size)


def has_protection(
    source: Envelope | None, wanted: EncryptionRequest | None, source_key: bytes | None
) -> bool:
    """Whether the source's stored bytes are already protected as the copy must be."""
    if source is None or wanted is None:
        return source is None and wanted is None
    if source.mode != wanted.mode:
        return False
    if wanted.mode == SSE_C:
        return wanted.customer_key == source_key
    return data_keys.key_name(wanted) == source.key


async def _shared_envelope(
    store: Store, bucket: BucketView, version: VersionView, wanted: EncryptionRequest | None
) -> Envelope | None:
    if version.encryption is None or wanted is None or wanted.mode == SSE_C:
        return version.encryption
    await data_keys.wrapping_key(store, bucket, wanted)  # the target's tenant must have the key
    return data_keys.labelled(await data_keys.rewrap(store, version.encryption), wanted)


def _may_share(version: VersionView, storage_policy: str, start: int, stop: int) -> bool:
    if version.storage_policy != storage_policy or not _is_shareable(version):
        return False
    pieces = len(extents.cut(_located(version), start, stop))
    return pieces <= _FEW_EXTENTS + (stop - start) // _BYTES_PER_EXTENT


def _has(version: VersionView, algorithm: str | None) -> bool:
    """Whether the checksum asked for is known of the whole object."""
    kept = version.checksums
    if algorithm is None:
        return True
    return kept is not None and kept["algorithm"] == algorithm and kept["type"] == "FULL_OBJECT"


async def _commit_shared(
    store: Store, version: VersionView, row: Row, target: Found, start: int, stop: int
) -> Outcome:
    """Commit a row over the source's own bytes; look where they are again while they are moved."""
    for _ in range(_ATTEMPTS):
        whole, epochs = await _extents(store, version)
        shared = extents.cut(whole, start, stop)
        row.body["extents"] = shared
        row.shared = {one[0]: epochs[one[0]] for one in shared}
        outcome = await store.commit(row, target)
        if outcome.outcome == "done":
            return outcome
        if outcome.outcome != "closed":
            raise refusal(outcome, row)
    raise SlowDown()


async def _extents(
    store: Store, version: VersionView
) -> tuple[list[extents.ExtentRow], dict[UUID, int]]:
    """Where the bytes are, and the epoch of each segment's layout that has them.

    A later layout holds only what was still named when it was written: the commit refuses it.
    """
    found, epochs = await queries.extents_of(store.lanes, version.id)
    if sum(row[4] for row in found) == version.stored_size:
        return found, epochs
    if sum(one.length for one in version.locations) < version.stored_size:
        await store.lookups.refuse_incomplete()
    # The source was deleted since: its bytes may still be where they were then.
    return _located(version), {one.segment_id: one.epoch for one in version.locations}


def _located(version: VersionView) -> list[extents.ExtentRow]:
    return [
        (one.segment_id, one.offset, one.record_size, one.skip, one.length)
        for one in version.locations
    ]


async def _digests(
    store: Store, source: Found, start: int, stop: int, draft: Draft
) -> tuple[str, dict[str, Any]]:
    async with aclosing(Copied(store, source, start, stop)) as body:
        with Hashing(draft, store.intake.threads, store.intake.together) as hashing:
            while piece := await body.read():
                await hashing.feed(piece)
            return await hashing.verify(replace(draft, sha256=None), {})
