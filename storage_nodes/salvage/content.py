"""A damaged segment's content, with the ranges that no checksum confirms.

Requests and the record of losses both use this, so they agree on what can be read. It needs neither
a file's header nor its trailer, because each block checksum is salted with the block's place.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple, Protocol

from objstore_core.base.errors import BadFormat, ShardCorrupt
from storage_nodes.erasure.coding import coder
from storage_nodes.erasure.striping import BLOCK, Striping
from storage_nodes.formats import blocks
from storage_nodes.formats.pack_format import RECORD_HEADER, records_of, table_length
from storage_nodes.formats.shard_file import HEADER_SIZE, salt
from storage_nodes.located import Located
from storage_nodes.policy import policy
from storage_nodes.salvage.files import SegmentFiles

if TYPE_CHECKING:
    from storage_nodes.formats.frames import Index

Span = tuple[int, int]  # [start, stop)


class Geometry(Protocol):
    """What a segment's row and a located extent have in common."""

    @property
    def policy(self) -> str: ...
    @property
    def size(self) -> int: ...
    @property
    def stored_size(self) -> int | None: ...
    @property
    def cell_size(self) -> int | None: ...


class Block(NamedTuple):
    """A block of a shard or a record. One that is not verified keeps the checksum that it fails."""

    data: bytes
    checksum: bytes
    is_verified: bool


class Content:
    """Bytes that no shard checksum confirms have variants, of which a record may confirm one."""

    def __init__(self, files: SegmentFiles, geometry: Geometry) -> None:
        self.files, self._geometry = files, geometry
        self._segment = files.names[0].segment
        self._needed = policy(geometry.policy).needed if geometry.cell_size else 1
        size = geometry.stored_size or geometry.size
        self.striping = Striping(size, self._needed, geometry.cell_size or BLOCK)
        # A variant is a copy. Under a code, 0 is the data shard, and 1 is decoded from the others.
        self.variants = [0, 1] if self._needed > 1 else list(files.readers) or [0]
        self._index: Index | None = None
        self._has_sought_index = False

    @property
    def lacks_index(self) -> bool:
        """Whether the segment is compressed, and a read has found both of its indexes damaged."""
        return self._has_sought_index and self._index is None

    async def extent(self, located: Located, start: int, stop: int) -> bytes | None:
        """[start, stop) of an extent; None unless all of it verifies."""
        if located.record_size is None:
            at = located.offset
            data, holes = await self.read(at + start, at + stop, self.variants[0])
            return None if holes else data
        first, last = located.skip + start, located.skip + stop
        low, pieces = first - first % BLOCK, []
        for at in range(low, last, BLOCK):
            block = await self.record_block(located.offset, located.record_size, at)
            if not block.is_verified:
                return None
            pieces.append(block.data)
        return b"".join(pieces)[first - low : last - low]

    async def record_block(self, position: int, size: int, at: int) -> Block:
        """The block at `at` of a record's payload. Its checksum may come from another copy."""
        body = position + RECORD_HEADER
        entry = body + size + table_length(at)
        candidates: dict[bytes, bytes] = {}
        entries = []
        for variant in self.variants:
            data, _ = await self.read(body + at, body + min(at + BLOCK, size), variant)
            candidates[records_of(self._segment.int).checksum(data, at // BLOCK, position)] = data
            entries.append((await self.read(entry, entry + 4, variant))[0])
            for checksum in candidates.keys() & entries:
                return Block(candidates[checksum], checksum, True)
        fullest = min(candidates.values(), key=lambda data: data.count(0))
        return Block(fullest, entries[0], False)

    async def read(self, start: int, stop: int, variant: int) -> tuple[bytes, list[Span]]:
        """[start, stop) of the content, and the parts that no shard checksum confirms."""
        if not self._geometry.stored_size:
            return await self._stored(start, stop, variant)
        index = await self._frame_index()
        if index is None or stop > index.size:
            return bytes(stop - start), [(start, stop)]
        pieces, holes = [], []
        while start < stop:
            end = min(stop, start - start % index.frame_bytes + index.frame_bytes)
            frame, unverified = await self._stored(*index.locate(start, end), variant)
            try:
                pieces.append(bytes(index.unpack(frame, start, end)))
            except ShardCorrupt:
                pieces.append(bytes(end - start))
                unverified = [(start, end)]
            if unverified:
                holes.append((start, end))
            start = end
        return b"".join(pieces), holes

    async def own_block(self, index: int, at: int) -> Block:
        """The block at `at` of a coded shard's payload, as its file has it."""
        end = HEADER_SIZE + self.striping.shard_length
        data = await self.files.read(index, HEADER_SIZE + at, min(HEADER_SIZE + at + BLOCK, end))
        entry = await self.files.read(index, end + table_length(at), end + table_length(at) + 4)
        return Block(data, entry, entry == self._checksum(index, at, data))

    async def shard_block(self, index: int, at: int) -> Block:
        """The same, decoded from verified blocks of other shards if necessary and possible."""
        own = await self.own_block(index, at)
        if own.is_verified or (data := await self._decode(index, at, only_verified=True)) is None:
            return own
        return Block(data, self._checksum(index, at, data), True)

    def _checksum(self, index: int, at: int, data: bytes) -> bytes:
        return blocks.checksums(data, salt(self.files.names[index]), at // BLOCK)

    async def _decode(self, index: int, at: int, *, only_verified: bool) -> bytes | None:
        others = {one: await self.own_block(one, at) for one in self.files.readers if one != index}
        usable = [one for one in others if others[one].is_verified]
        if not only_verified:
            # Repair fills a block that it cannot restore, and its checksum, with zeros.
            usable += sorted(
                others.keys() - usable,
                key=lambda one: (others[one].data + others[one].checksum).count(0),
            )
        if len(usable) < self._needed:
            return None
        have = {one: others[one].data for one in usable[: self._needed]}
        code = coder(self._needed, len(self.files.names) - self._needed)
        return bytes(code.restore(have, [index])[index])

    async def _stored(self, start: int, stop: int, variant: int) -> tuple[bytes, list[Span]]:
        if not self._geometry.cell_size:
            data = await self.files.read(variant, HEADER_SIZE + start, HEADER_SIZE + stop)
            return data, [(start, stop)]
        if stop > self.striping.size:
            return bytes(stop - start), [(start, stop)]
        found, holes = bytearray(), []
        for cell, offset, length in self.striping.pieces(start, stop):
            index = cell if self._needed > 1 else variant
            for at in range(*self.striping.blocks(offset, length), BLOCK):
                data, _, is_verified = await self.shard_block(index, at)
                if not is_verified and self._needed > 1 and variant:
                    data = await self._decode(index, at, only_verified=False) or data
                piece = data[max(0, offset - at) : offset + length - at]
                if not is_verified:
                    holes.append((start + len(found), start + len(found) + len(piece)))
                found += piece
        return bytes(found), holes

    async def _frame_index(self) -> Index | None:
        if not self._has_sought_index:
            self._index, self._has_sought_index = await self._find_index(), True
        return self._index

    async def _find_index(self) -> Index | None:
        from storage_nodes.formats import frames  # noqa: PLC0415  loads zstd

        trailer = self.striping.size - frames.HEADER_SIZE
        for variant in self.variants:
            for at in (0, trailer):
                with suppress(ShardCorrupt, BadFormat):
                    header, _ = await self._stored(at, at + frames.HEADER_SIZE, variant)
                    if (length := frames.index_length(header)) <= trailer:
                        start = trailer - length if at else 0
                        stored, _ = await self._stored(start, start + length, variant)
                        return frames.Index(stored, self._segment)
        return None
