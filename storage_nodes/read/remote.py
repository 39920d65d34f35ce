"""The fast path to healthy shards on other hosts: one request per shard, received in place.

Everything returned is verified. Whatever is missing, slow or wrong gives None, and the caller goes
through `window`, which hedges, decodes and reports damage.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from itertools import accumulate
from time import perf_counter
from weakref import WeakSet

from objstore_core.base.errors import StoreError
from objstore_core.base.io.malloc import unfilled
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.pack_format import RECORD_HEADER, records_of
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import first_copy
from storage_nodes.located import Located
from storage_nodes.read.damage import Damage
from storage_nodes.read.race import Pace
from storage_nodes.read.shard_reads import OpenShard, ShardReads
from storage_nodes.read.window import striping_of
from storage_nodes.stores.http import HttpShardReader

# So many streams of a process read this far at once; the others read one window.
SPAN_BYTES = 3 << 20
_MAX_SPANS = 16
_SMALL_BYTES = 256 << 10

# A shard, an offset in its payload, and where the bytes go.
_Piece = tuple[OpenShard, int, memoryview]


@dataclass(eq=False)
class Span:
    """Bytes of an extent that a stream has read ahead."""

    located: Located
    start: int
    content: memoryview | None = None

    def cut(self, located: Located, start: int, stop: int) -> memoryview | None:
        if self.content is None or located is not self.located or start < self.start:
            return None
        part = self.content[start - self.start : stop - self.start]
        return part if len(part) == stop - start else None


class RemoteReads:
    """Those of one process."""

    def __init__(self, shards: ShardReads, damage: Damage) -> None:
        self._shards, self._damage = shards, damage
        self._paces = (Pace(), Pace(0.2))
        self._spans: WeakSet[Span] = WeakSet()

    async def span(self, located: Located, start: int, stop: int, limit: int) -> Span:
        """[start, stop), and towards `limit` in steps of that length if memory allows."""
        span = Span(located, start)
        if len(self._spans) < _MAX_SPANS:
            self._spans.add(span)
            stop = min(limit, start + SPAN_BYTES - SPAN_BYTES % (stop - start))
        span.content = await self.read(located, start, stop)
        return span

    async def read(self, located: Located, start: int, stop: int) -> memoryview | None:
        try:
            if located.record_size is None:
                return await self._stripes(located, located.offset + start, located.offset + stop)
            return await self._record(located, located.record_size, start, stop)
        except _Unavailable, StoreError, OSError:
            return None

    async def stored(self, located: Located, first: int, last: int) -> memoryview | None:
        """Stored bytes of a compressed segment. The caller verifies a record after unpacking."""
        try:
            if located.record_size is None:
                return await self._stripes(located, first, last)
            content = memoryview(unfilled(last - first))
            await self._fill(self._locate(located, first, content), len(content))
        except _Unavailable, StoreError, OSError:
            return None
        return content

    async def _stripes(self, located: Located, first: int, last: int) -> memoryview:
        striping = striping_of(located)
        content = rest = memoryview(unfilled(last - first))
        pieces, edges = [], []
        for index, offset, length in striping.pieces(first, last):
            shard = self._shard(located, index)
            if shard is None or shard.footer is None:
                raise _Unavailable
            low, high = striping.blocks(offset, length)
            place, rest = rest[:length], rest[length:]
            if high - low > length:  # only whole blocks can be verified
                blocks = memoryview(unfilled(high - low))
                edges.append((place, blocks[offset - low :][:length]))
                place = blocks
            pieces.append((shard, low, place))
        await self._fill(pieces, len(content))
        for shard, low, place in pieces:
            shard.verify(place, low)
        for place, wanted in edges:
            place[:] = wanted
        return content

    async def _record(self, located: Located, size: int, start: int, stop: int) -> memoryview:
        first, last = located.skip + start, located.skip + stop
        low, high = first - first % BLOCK, min(-(-last // BLOCK) * BLOCK, size)
        body, length = located.offset + RECORD_HEADER, high - low
        both = memoryview(unfilled(length + -(-length // BLOCK) * 4))
        payload, table = both[:length], both[length:]
        if length == size:
            pieces = self._locate(located, body, both)
        else:
            pieces = self._locate(located, body + low, payload)
            pieces += self._locate(located, body + size + low // BLOCK * 4, table)
        await self._fill(pieces, length)
        if not records_of(located.segment_id.int).verify_blocks(
            payload, low // BLOCK, bytes(table), located.offset
        ):
            raise _Unavailable
        return payload[first - low : last - low]

    def _locate(self, located: Located, first: int, place: memoryview) -> list[_Piece]:
        if located.layout != "coded":
            count = len(located.drives)
            turn = first_copy(located.segment_id, count)
            for step in range(count):
                if shard := self._shard(located, (turn + step) % count):
                    return [(shard, first, place)]
            raise _Unavailable
        pieces = []
        for index, offset, length in striping_of(located).pieces(first, first + len(place)):
            if (shard := self._shard(located, index)) is None:
                raise _Unavailable
            pieces.append((shard, offset, place[:length]))
            place = place[length:]
        return pieces

    def _shard(self, located: Located, index: int) -> OpenShard | None:
        if self._damage.is_known(located.segment_id, located.epoch, index):
            return None
        return self._shards.cached(located.segment_id, located.epoch, index, located.drives[index])

    async def _fill(self, pieces: list[_Piece], size: int) -> None:
        if not any(is_remote(shard) for shard, _, _ in pieces):
            raise _Unavailable
        # Neighbouring pieces of a shard are one request, kept under its end.
        runs: dict[tuple[OpenShard, int], tuple[int, list[memoryview]]] = {}
        for shard, offset, place in pieces:
            start, places = runs.pop((shard, offset), (offset, []))
            runs[shard, offset + len(place)] = (start, [*places, place])
        pace, began = self._paces[size > _SMALL_BYTES], perf_counter()
        reads: dict[asyncio.Future[int], int] = {}
        try:
            for (shard, end), (start, places) in runs.items():
                reads[_start(shard, HEADER_SIZE + start, places)] = end - start
            async with asyncio.timeout(2 * pace.hedge_s):
                for read, length in reads.items():
                    if await read != length:
                        raise _Unavailable
        except TimeoutError:
            pace.late()
            raise
        finally:
            for read in reads:
                if not read.cancel() and not read.cancelled():
                    read.exception()
        pace.add(perf_counter() - began)


class _Unavailable(Exception):
    """The fast path cannot serve this read."""


def is_remote(shard: OpenShard) -> bool:
    return isinstance(shard.reader, HttpShardReader)


def _start(shard: OpenShard, offset: int, places: list[memoryview]) -> asyncio.Future[int]:
    if isinstance(shard.reader, HttpShardReader) and (
        read := shard.reader.start_read(offset, places)
    ):
        return read
    return asyncio.create_task(_copy(shard, offset, places))


async def _copy(shard: OpenShard, offset: int, places: list[memoryview]) -> int:
    """From a shard of this host, or of a node without channels."""
    *starts, end = accumulate(map(len, places), initial=offset)
    length = end - offset
    if all(map(shard.reader.read_into_now, starts, places)):
        return length
    content = memoryview(await shard.reader.read(offset, length))
    if len(content) < length:
        return 0
    for place in places:
        place[:], content = content[: len(place)], content[len(place) :]
    return length
