"""Streams a version from the drives, its remote copy or MinIO's volume, and follows its moves."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter
from uuid import UUID

from objects.metadata.found import Found, VersionView, locations_of
from objects.segments import Buffer, Located, Stream
from objects.store import Store
from objects.tiers import read_lease, remote
from objects.tiers.registered import open_tier
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import DataLost, NotEnoughShards, TierUnavailable
from objstore_core.base.io import progress
from objstore_core.base.io.streams import PIECE
from objstore_core.base.io.window import LARGEST, Window
from objstore_core.django_helpers import interfaces
from storage_nodes.located import HAS_LOSSES
from storage_nodes.read.remote import SPAN_BYTES
from storage_nodes.read.stream import Stream as DriveStream

_LENGTH = attrgetter("length")
_WHERE = "SELECT tiering ->> 'copy', locate(id) FROM version WHERE same(id, %s)"
_LOST = "SELECT lost_ranges FROM segment WHERE id = %s AND lost_ranges IS NOT NULL"
_COPY = "SELECT chunk_bytes, tier_id FROM remote_copy WHERE id = %s"
# Makes `scrub_remote` take the copy in its next pass.
_SUSPECT = "UPDATE remote_copy SET checked = 'epoch' WHERE id = %s AND problem = '' RETURNING id"


class VersionStream:
    __slots__ = ("_at", "_copy", "_source", "_stop", "_store", "_uses_tiers", "_version", "_window")

    def __init__(
        self,
        store: Store,
        version: VersionView,
        start: int,
        stop: int,
        locations: Sequence[Located],
        *,
        uses_tiers: bool = True,
    ) -> None:
        self._uses_tiers = uses_tiers
        self._store, self._version, self._at, self._stop = store, version, start, stop
        # The remote copy being read, or None for the drives.
        self._copy = None if locations or not uses_tiers else version.tiering.copy
        self._source = self._open(locations)
        self._window: Window | None = None

    async def first(self) -> Buffer:
        """The first piece of a response.

        If memory allows, a whole stripe is read even for a block. Lost shards then give an error
        response instead of a broken connection.
        """
        if self._version.tiering.copy is None:
            await self._probe_losses()
        window = self._window = Window()
        size, source, locations = window.resize(), self._source, self._version.locations
        is_coded = isinstance(source, DriveStream) and locations[0].layout == "coded"
        if size == LARGEST or not (is_coded and window.try_reserve(LARGEST)):
            return await self.next()
        assert isinstance(source, DriveStream)
        source.window = LARGEST
        try:
            piece = bytes((await source.next())[:size])
        except NotEnoughShards:
            if not await self._relocate():
                raise
            return await self.next()
        self._at += len(piece)
        self._source = self._open(locations)
        await source.close()
        window.resize()
        window.sending(len(piece))
        return piece

    async def next(self) -> Buffer:
        try:
            piece = await self._read()
        except NotEnoughShards, TierUnavailable:
            if not await self._relocate():
                raise
            piece = await self._read()
        self._at += len(piece)
        return piece

    async def close(self) -> None:
        if self._window is not None:
            self._window.close()
        if self._source is not None:
            await self._source.close()

    async def _probe_losses(self) -> None:
        """Try the bytes that are recorded as lost, while the response can still be an error."""
        end = 0
        for located in self._version.locations:
            base, end = end, end + located.length
            if not (located.amiss and HAS_LOSSES in located.amiss):
                continue
            row = await self._store.lanes.fetch_one(MISC, _LOST, (located.segment_id,))
            bounds = [at - located.content_offset for at in row[0]] if row else []
            for start, stop in zip(bounds[::2], bounds[1::2], strict=True):
                at = max(start, self._at - base, 0)
                if at < min(stop, self._stop - base, located.length):
                    try:
                        await self._store.segments.read(located, at, at + 1)
                    except DataLost:
                        raise
                    except NotEnoughShards:
                        return  # the segment has moved, and the stream will follow it

    async def _read(self) -> Buffer:
        if self._source is None:
            raise NotEnoughShards("The data no longer exists.")
        source = self._source
        if not isinstance(source, DriveStream):
            return await source.next()
        window = self._window = self._window or Window()
        source.window = window.resize()
        if source.is_remote and source.window == LARGEST and window.try_reserve(SPAN_BYTES):
            source.window = SPAN_BYTES
        piece = await source.next()
        window.sending(len(piece))
        return piece

    def _open(self, locations: Sequence[Located]) -> Stream | None:
        if self._copy is not None:
            return _RemoteStream(self._store, UUID(self._copy), self._at, self._stop)
        if not locations:
            if self._version.tiering.source is None:
                return None
            open_source = interfaces.SOURCE_STREAM.load()
            stream: Stream = open_source(self._store, self._version, self._at, self._stop)
            return stream
        if sum(map(_LENGTH, locations)) < self._version.stored_size:
            return _IncompleteStream(self._store)
        refresh = partial(self._store.lookups.locations, self._version)
        return self._store.segments.stream(locations, self._at, self._stop, refresh)

    async def _relocate(self) -> bool:
        """Switch to a source other than the one that failed, if there is one."""
        row = await self._store.lanes.fetch_one(MISC, _WHERE, (self._version.id,))
        if row is None:
            return False
        copy, locations = row
        if copy != self._copy and self._uses_tiers:
            self._copy = copy
        elif locations and (self._copy or self._source is None or self._version.tiering.source):
            self._copy = None
        else:
            return False
        await self.close()
        self._source = self._open(locations_of(locations))
        return True


class _IncompleteStream:
    """Fails every read of a version that has lost extent rows."""

    def __init__(self, store: Store) -> None:
        self._store = store

    async def next(self) -> bytes:
        await self._store.lookups.refuse_incomplete()

    async def close(self) -> None:
        """It holds nothing."""


class _RemoteStream:
    """Holds one verified chunk at a time."""

    def __init__(self, store: Store, copy_id: UUID, start: int, stop: int) -> None:
        self._store, self._copy_id, self._at, self._stop = store, copy_id, start, stop
        self._chunk = memoryview(b"")
        self._end_lease: Callable[[], object] | None = None

    async def next(self) -> bytes:
        if not self._chunk and self._at < self._stop:
            if self._end_lease is None:
                self._end_lease = read_lease.hold(self, self._store.lanes, self._copy_id)
            row = await self._store.lanes.fetch_one(MISC, _COPY, (self._copy_id,))
            if row is None:
                raise TierUnavailable("The remote copy no longer exists.")
            index, skip = divmod(self._at, row[0])
            content = await self._get(row[1], index)
            progress.advance()
            self._chunk = memoryview(content)[skip : skip + self._stop - self._at]
            self._at += len(self._chunk)
        piece, self._chunk = self._chunk[:PIECE], self._chunk[PIECE:]
        return bytes(piece)

    async def close(self) -> None:
        self._chunk, self._at = memoryview(b""), self._stop
        if self._end_lease is not None:
            self._end_lease()

    async def _get(self, tier_name: str, index: int) -> bytes:
        tier = await open_tier(self._store, tier_name)
        try:
            return await tier.get(remote.blob_name(self._copy_id, index))
        except TierUnavailable as error:
            if isinstance(error.__cause__, FileNotFoundError | ValueError):
                await self._store.lanes.fetch_one(MISC, _SUSPECT, (self._copy_id,))
            raise


class StoredRange:
    """A range of a version as it is stored, which takes no key, as the body of another write."""

    def __init__(
        self, store: Store, found: Found, start: int, stop: int, *, uses_tiers: bool = True
    ) -> None:
        version = found.version
        assert version is not None
        self.length: int | None = stop - start
        self.trailer: dict[str, str] = {}
        self._stream = None
        if start < stop:
            self._stream = VersionStream(
                store, version, start, stop, version.locations, uses_tiers=uses_tiers
            )

    async def read(self) -> bytes:
        return b"" if self._stream is None else bytes(await self._stream.next())

    async def aclose(self) -> None:
        if self._stream is not None:
            await self._stream.close()
