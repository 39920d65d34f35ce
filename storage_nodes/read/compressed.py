"""Reads ranges of compressed segments by unpacking the frames that hold them.

The caller says how stored bytes are fetched. They must be verified for an extent without a record;
a record is verified after unpacking. Only indexes are cached, so a stream holds no frames.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor

from objstore_core.base.errors import NotEnoughShards, ShardCorrupt
from objstore_core.base.host_limits import cores
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.frames import HEADER_SIZE, Buffer, Index, index_length
from storage_nodes.formats.pack_format import RECORD_HEADER, records_of, table_length
from storage_nodes.located import Located

CACHE_BYTES = 2 << 20
_ENTRY_BYTES = 400
# Unpacking more than this would hold up other requests for longer than a hand-over takes.
_INLINE_BYTES = 256 << 10

Fetch = Callable[[int, int], Awaitable[Buffer]]
FetchNow = Callable[[Located, int, int], bytes | None]


class CompressedReads:
    """Those of one process."""

    def __init__(self) -> None:
        self._indexes: OrderedDict[tuple[int, int], Index] = OrderedDict()
        self._cached_bytes = 0
        self._threads = ThreadPoolExecutor(min(4, cores()), "unpack")

    def content_now(self, located: Located, first: int, last: int, fetch: FetchNow) -> bytes | None:
        """[first, last) of the segment's content, or None if that takes waiting."""
        index = self._cached(located)
        if index is None or last > index.size or last - first > _INLINE_BYTES:
            return None
        frames = fetch(located, *index.locate(first, last))
        return None if frames is None else bytes(index.unpack(frames, first, last))

    def stored_range(self, located: Located, first: int, last: int) -> tuple[int, int] | None:
        """Where the frames of this content are, or None until a read has loaded the index."""
        index = self._cached(located)
        return None if index is None or last > index.size else index.locate(first, last)

    async def read(self, located: Located, start: int, stop: int, fetch: Fetch) -> Buffer:
        """[start, stop) of an extent. Only a large result is a view of its frames."""
        offset, size = located.offset, located.record_size
        if size is None:
            found = await self._content(located, offset + start, offset + stop, fetch)
        else:
            found = await self._record(located, size, start, stop, fetch)
        return found if len(found) > _INLINE_BYTES else bytes(found)

    async def _record(
        self, located: Located, size: int, start: int, stop: int, fetch: Fetch
    ) -> memoryview:
        first, last = located.skip + start, located.skip + stop
        low, high = first - first % BLOCK, min(last + -last % BLOCK, size)
        body = located.offset + RECORD_HEADER
        sums, end = body + size + table_length(low), body + size + table_length(high)
        if high == size:
            both = await self._content(located, body + low, end, fetch)
            payload, table = both[: high - low], bytes(both[sums - end :])
        else:
            table = bytes(await self._content(located, sums, end, fetch))
            payload = await self._content(located, body + low, body + high, fetch)
        records = records_of(located.segment_id.int)
        if not records.verify_blocks(payload, low // BLOCK, table, located.offset):
            raise ShardCorrupt("A record failed verification.", segment=located.segment_id)
        return payload[first - low : last - low]

    async def _content(self, located: Located, first: int, last: int, fetch: Fetch) -> memoryview:
        index = self._cached(located) or await self._load(located, fetch)
        if last > index.size:  # it was deleted before `encode` cut the segment's end off
            raise NotEnoughShards("The data no longer exists.", segment=located.segment_id)
        frames = await fetch(*index.locate(first, last))
        if last - first <= _INLINE_BYTES:
            return index.unpack(frames, first, last)
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._threads, index.unpack, frames, first, last)

    def _cached(self, located: Located) -> Index | None:
        key = (located.segment_id.int, located.epoch)
        if (index := self._indexes.get(key)) is not None:
            self._indexes.move_to_end(key)
        return index

    async def _load(self, located: Located, fetch: Fetch) -> Index:
        assert located.stored_size is not None
        # Enough for frames of 16 KiB, which saves a second read.
        likely = HEADER_SIZE + 12 + located.size // 4096
        head = await fetch(0, min(likely, located.stored_size))
        if len(head) < (length := index_length(head)) <= located.stored_size:
            head = await fetch(0, length)
        return self._remember(located, head)

    def _remember(self, located: Located, stored: Buffer) -> Index:
        index = Index(stored, located.segment_id)
        if self._indexes.setdefault((located.segment_id.int, located.epoch), index) is index:
            self._cached_bytes += index.length + _ENTRY_BYTES
        while self._cached_bytes > CACHE_BYTES:
            self._cached_bytes -= self._indexes.popitem(last=False)[1].length + _ENTRY_BYTES
        return index
