"""The stored bytes of versions and parts, and their data keys.

Encrypted bytes travel as they are, so an SSE-C object needs no key. A data key travels inside TLS,
and the receiving cell wraps it with its own KMS key of the same name.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from typing import Any
from uuid import UUID

from buckets.values import BucketView
from objects.encryption import data_keys
from objects.engine import reading
from objects.metadata.found import Found, Question, locations_of
from objects.segments import Located, Stream
from objects.store import Store
from objects.values import wire
from objects.values.envelope import SSE_C, Envelope
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import NoSuchBucket, NoSuchVersion
from objstore_core.base.ranges import ByteRange
from objstore_features.namespace.mirror.items import Row
from objstore_features.namespace.routing import sees_copies


class StoredBody:
    """A `Body` that opens its stream at the first read. It must be closed."""

    def __init__(self, length: int, open_stream: Callable[[], Awaitable[Stream]]) -> None:
        self.length: int | None = length
        self.trailer: dict[str, str] = {}
        self._open_stream = open_stream
        self._stream: Stream | None = None

    async def read(self) -> bytes:
        if not self.length:
            return b""
        self._stream = self._stream or await self._open_stream()
        return bytes(await self._stream.next())

    async def aclose(self) -> None:
        if self._stream is not None:
            await self._stream.close()


async def find(store: Store, name: str, bucket_id: UUID | str, row: Row | None = None) -> Found:
    """The bucket in whatever role, and the version of a row if it is there."""
    sees_copies.set(True)
    question = Question(None, name)
    if row is not None:
        shown = wire.shown(UUID(row["id"]), is_null=row["is_null"])
        question = Question(None, name, row["key"], shown, True)
    found = await store.look(question)
    if found.bucket is None or str(found.bucket.id) != str(bucket_id):
        raise NoSuchBucket(bucket_name=name)
    if row is not None and found.version is not None and str(found.version.id) != row["id"]:
        found.version = None  # a later null version
    return found


def of_version(store: Store, found: Found, start: int, stop: int) -> StoredBody:
    if (version := found.version) is None:
        raise NoSuchVersion()
    return StoredBody(
        stop - start, lambda: reading.open_stored(store, version, ByteRange(start, stop))
    )


async def of_part(store: Store, part: Row) -> StoredBody:
    async def locate() -> list[Located]:
        return locations_of(
            (await store.lanes.fetch(MISC, "SELECT locate_part(%s)", (part["id"],)))[0][0]
        )

    located = await locate()
    length = sum(one.length for one in located)
    if length < part["size"]:
        raise NoSuchVersion()

    async def refresh() -> list[Located]:
        fresh = await locate()
        if fresh and sum(one.length for one in fresh) < length:
            await store.lookups.refuse_incomplete()
        return fresh

    async def open_stream() -> Stream:
        return store.segments.stream(located, 0, length, refresh)

    return StoredBody(length, open_stream)


async def digest(store: Store, found: Found, start: int, stop: int) -> str:
    """Of a range of the stored bytes as the drives give them, and of the key that opens them."""
    assert found.version is not None
    hashed = hashlib.sha256()
    if start == 0 and (envelope := found.version.encryption) is not None:
        is_customers = envelope.mode == SSE_C
        hashed.update(
            envelope.wrapped.encode()
            if is_customers
            else (await data_keys.unwrap(store, envelope)).secret
        )
    async with aclosing(of_version(store, found, start, stop)) as body:
        while piece := await body.read():
            hashed.update(piece)
    return hashed.hexdigest()


async def export_key(store: Store, row: Row) -> str | None:
    envelope = Envelope.from_json(row["encryption"])
    if envelope is None or envelope.mode == SSE_C:
        return None
    return (await data_keys.unwrap(store, envelope)).secret.hex()


async def import_key(
    store: Store, bucket: BucketView, row: Row, data_key: str | None
) -> dict[str, Any] | None:
    """The row's envelope for this cell."""
    envelope = Envelope.from_json(row["encryption"])
    if envelope is None or data_key is None:
        return envelope and envelope.to_json()
    key = await data_keys.wrapping_key(store, bucket, envelope.as_request())
    wrapped = await store.keyring.wrap(key, bytes.fromhex(data_key))
    return envelope._replace(wrapped=wrapped, key=key.name, key_version=key.version).to_json()
