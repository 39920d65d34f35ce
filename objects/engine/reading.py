"""The bytes of a version, or a range of them.

Here: cutting a range over extents, one fresh look-up when bytes have moved. Not here: finding the
version (the door has looked it up), shards and decoding (storage_nodes).
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter

from buckets.configuration.replication import REPLICA
from objects.encryption import data_keys, small_objects
from objects.encryption.stream import DecryptingStream
from objects.metadata.found import Found, VersionView
from objects.segments import Located, Stream
from objects.store import Store
from objects.tiers import remote
from objects.tiers.stream import VersionStream
from objects.values.chunks import CHUNK_BYTES, PIECE_BYTES, Decryptor
from objects.values.envelope import Envelope
from objstore_core.base.errors import (
    DataLost,
    DecryptionFailed,
    InvalidObjectState,
    NotEnoughShards,
)
from objstore_core.base.io import transfers
from objstore_core.base.ranges import ByteRange

# Up to this many bytes are read in one piece, without a stream, if memory allows.
WHOLE = 1 << 20
_LENGTH = attrgetter("length")


class Reading:
    """Bytes on their way out: all of them in `whole`, or piece by piece.

    The first piece of a stream is there already: bytes that cannot be read at all are an error
    before an answer has begun.
    """

    __slots__ = ("_first", "_stream", "start", "stop", "version", "whole")

    def __init__(
        self,
        version: VersionView,
        start: int,
        stop: int,
        whole: bytes | None,
        stream: Stream | None = None,
        first: bytes | bytearray | memoryview | None = None,
    ) -> None:
        self.version = version
        self.start = start
        self.stop = stop
        self.whole = whole
        self._stream = stream
        self._first = first

    async def next(self) -> bytes | bytearray | memoryview:
        """The next piece; `b""` at the end. Whole readings give themselves once."""
        if self._stream is None:
            whole, self.whole = self.whole, b""
            return whole or b""
        first, self._first = self._first, None
        return await self._stream.next() if first is None else first

    async def close(self) -> None:
        self._first = None
        if self._stream is not None:
            await self._stream.close()


def require_readable(found: Found) -> VersionView:
    """The version; `InvalidObjectState` if clients must restore it first."""
    version = found.version
    assert version is not None
    state, name = version.tiering, version.storage_class
    if state.level is not None and (access_tier := state.archive_status):
        raise InvalidObjectState(
            "The object is archived; restore it first.", storage_class=name, access_tier=access_tier
        )
    if (state.copy or state.target == name) and state.restored_until is None:
        assert found.bucket is not None
        tier = found.bucket.storage_class(name)
        if tier.is_remote and not tier.read_through:
            raise InvalidObjectState(
                "The object is archived; restore it first.", storage_class=name
            )
    return version


async def open_version(
    store: Store,
    version: VersionView,
    part: ByteRange | None = None,
    customer_key: bytes | None = None,
) -> Reading:
    """Read any version from wherever it is, even if it is archived or moves meanwhile."""
    envelope = version.encryption
    if envelope is not None:
        return await _open_encrypted(store, version, envelope, part, customer_key)
    if customer_key is not None:
        data_keys.check_customer_key(None, customer_key)
    return await open_stored(store, version, part)


async def _open_encrypted(
    store: Store,
    version: VersionView,
    envelope: Envelope,
    part: ByteRange | None,
    customer_key: bytes | None,
) -> Reading:
    start, stop = (0, version.size) if part is None else (part.start, part.stop)
    if start < stop and version.size <= PIECE_BYTES and not envelope.multipart:
        single = await small_objects.decryptor_for(store, version, envelope, customer_key)
        chunk = (await open_stored(store, version)).whole or b""
        return Reading(version, start, stop, single.decrypt(chunk)[start:stop])
    secret = (await data_keys.unwrap(store, envelope, customer_key)).secret
    if start == stop:
        return Reading(version, start, stop, b"")
    streams = [(0, version.size)]
    if envelope.multipart:
        streams = [(number, size) for number, size, _ in version.parts or ()]
    decryptor = Decryptor(secret, streams, start, stop)
    chunks = ByteRange(decryptor.stored_start, decryptor.stored_stop)
    stored = await open_stored(store, version, None if part is None else chunks)
    if stored.whole is not None:
        whole = bytes(decryptor.feed(stored.whole))
        if decryptor.left:
            raise DecryptionFailed()
        return Reading(version, start, stop, whole)
    stream = DecryptingStream(stored, decryptor)
    try:
        return Reading(version, start, stop, None, stream, await stream.next())
    except BaseException:
        await stream.close()
        raise


async def open_stored(store: Store, version: VersionView, part: ByteRange | None = None) -> Reading:
    """Read the bytes as they are stored. The cache therefore holds only ciphertext of an
    encrypted object.
    """
    start, stop = (0, version.stored_size) if part is None else (part.start, part.stop)
    # A replica's sender chose its id, which may be that of another tenant's deleted version.
    is_cached = 0 < version.size <= store.recent.max_bytes and version.replication != REPLICA
    recent = store.recent.body(version.id) if is_cached else None
    if recent is not None:
        return Reading(version, start, stop, recent if part is None else recent[start:stop])
    size, locations = stop - start, version.locations
    if locations and sum(map(_LENGTH, locations)) < max(stop, version.size):
        await store.lookups.refuse_incomplete()
    if size > CHUNK_BYTES and (size > WHOLE or not transfers.try_hold(size)):
        await transfers.admit(_held_bytes(version))
        stream = VersionStream(store, version, start, stop, locations)
        try:
            return Reading(version, start, stop, None, stream, await stream.first())
        except BaseException:
            await stream.close()
            raise
    if version.size > PIECE_BYTES and not locations:
        await transfers.admit(_held_bytes(version))  # a tier is read in whole chunks
    whole = await read_whole(store, version, start, stop)
    if part is None and is_cached:
        store.recent.keep(version.id, whole)
    return Reading(version, start, stop, whole)


def _held_bytes(version: VersionView) -> int:
    """What a download of this version holds, however slow its client is."""
    if not version.locations:
        chunk_bytes = 2 * WHOLE if version.tiering.source else remote.CHUNK_BYTES
        return min(version.stored_size, chunk_bytes) + WHOLE
    return transfers.DOWNLOAD_BYTES + (0 if version.encryption is None else 2 * CHUNK_BYTES)


async def read_whole(store: Store, version: VersionView, start: int, stop: int) -> bytes:
    """A short range in one piece; looks again once when its segments were rewritten meanwhile."""
    if start == stop:
        return b""
    if locations := version.locations:
        try:
            return await read_located(store, locations, start, stop)
        except DataLost:
            if version.tiering.copy is None:
                raise
        except NotEnoughShards:
            if fresh := await store.lookups.locations(version):
                return await read_located(store, fresh, start, stop)
    stream, whole = VersionStream(store, version, start, stop, ()), bytearray()
    try:
        while piece := await stream.next():
            whole += piece
    finally:
        await stream.close()
    return bytes(whole)


async def read_located(store: Store, locations: Sequence[Located], start: int, stop: int) -> bytes:
    """The bytes [start, stop) of extents that follow one another."""
    if len(locations) == 1:
        return await store.segments.read(locations[0], start, stop)
    pieces = []
    base = 0
    for located in locations:
        end = base + located.length
        if end > start:
            if base >= stop:
                break
            first, last = max(start, base), min(stop, end)
            pieces.append(await store.segments.read(located, first - base, last - base))
        base = end
    return b"".join(pieces)
