"""Reading extents: a small one in one go, straight from the page cache when it is there.

Here: the quick way (`read_now`: descriptors at hand, nothing waits), the thorough way behind it
(`window`), records verified by their own checksums, stale locations, concurrent reads of the same
cold bytes. Not here: long bodies (`stream`).

Promise: what is returned was verified. What cannot be read from any combination of drives raises
NotEnoughShards, never wrong bytes. It is the subclass DataLost if waiting will not help.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import cached_property, partial
from time import perf_counter
from typing import TYPE_CHECKING

import psycopg

from objstore_core.base.errors import (
    DataLost,
    NotEnoughShards,
    ShardCorrupt,
    StaleEpoch,
    StoreError,
)
from objstore_core.base.io.threads import Hands
from objstore_core.base.observability import metrics
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.pack_format import (
    RECORD_HEADER,
    SegmentRecords,
    record_length,
    records_of,
    table_length,
)
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName, first_copy
from storage_nodes.located import Located
from storage_nodes.policy import policy
from storage_nodes.read import page_cache
from storage_nodes.read.damage import SLOW_S, Damage
from storage_nodes.read.race import Pace
from storage_nodes.read.read_ahead import FileRange, ReadAhead
from storage_nodes.read.remote import RemoteReads, is_remote
from storage_nodes.read.shard_reads import OpenShard, ShardReads
from storage_nodes.read.window import Rows, Window, striping_of
from storage_nodes.segment_rows import Whereabouts
from storage_nodes.stores.base import Buffer

if TYPE_CHECKING:
    from storage_nodes.read.compressed import CompressedReads

# Up to this many bytes are copied out of the page cache without a thread: the hop is dearer.
INLINE_BYTES = 1 << 20
# Shards that take longer to open than this (or than most do) are decoded around.
OPEN_HEDGE_S = 0.2
_SALVAGE_TIMEOUT_S = 20.0
# Each holds a few megabytes, and a descriptor for every shard.
_CONCURRENT_SALVAGES = 4

Refresh = Callable[[], Awaitable[Located | None]]
_ReadKey = tuple[object, int, int, int, int]


class Reader:
    """Reads of one process."""

    def __init__(
        self,
        shards: ShardReads,
        rows: Rows,
        damage: Damage,
        pace: Pace,
        threads: Hands | None = None,
    ) -> None:
        """Streams read cached windows ahead in `threads`."""
        self.shards = shards
        self.remote = RemoteReads(shards, damage)
        self.ahead = ReadAhead(shards.store, self)
        self.threads = threads
        self._rows = rows
        self._damage = damage
        self._pace = pace
        # Opening asks the node's daemon, reading does not: each has its own idea of slow.
        self._open_pace = Pace(OPEN_HEDGE_S)
        self._cold: dict[_ReadKey, asyncio.Task[bytes]] = {}
        self._salvages = asyncio.Semaphore(_CONCURRENT_SALVAGES)

    async def read(self, located: Located, start: int, stop: int) -> bytes:
        """Bytes [start, stop) of an extent; at most about a megabyte.

        NotEnoughShards also when its segment is gone: it may have been rewritten meanwhile.
        """
        if start >= stop:
            return b""
        found = self.read_now(located, start, stop) if stop - start <= INLINE_BYTES else None
        if found is not None:
            return found
        return await self._read_cold(located, start, stop)

    def read_now(self, located: Located, start: int, stop: int) -> bytes | None:
        """The same without waiting; None where that is not possible or not certain."""
        try:
            return self._found_now(located, start, stop)
        except StoreError, OSError:
            return None

    def _found_now(self, located: Located, start: int, stop: int) -> bytes | None:
        size = located.record_size
        if size is None:
            first, last = located.offset + start, located.offset + stop
            if located.stored_size:
                return self._compressed.content_now(located, first, last, self._raw_now)
            return self._raw_now(located, first, last)
        if size > BLOCK and located.layout != "coded":
            copy = self.open_copy(located)
            piece = None if copy is None else page_cache.read(located, [copy], start, stop)
            if piece is not None:
                return bytes(piece)
        first = located.skip + start
        last = located.skip + stop
        low = first - first % BLOCK
        position = located.offset
        body = position + RECORD_HEADER
        if size <= BLOCK:
            # One block: payload and its checksum lie side by side.
            found = self._space_now(located, body, body + size + 4)
            if found is None:
                return None
            payload, table = found[:size], found[size:]
        else:
            high = min(-(-last // BLOCK) * BLOCK, size)
            entries = body + size + low // BLOCK * 4
            blocks = self._space_now(located, body + low, body + high)
            # After a miss, asking for the checksums would only make the disk seek.
            sums = blocks and self._space_now(located, entries, entries + table_length(high - low))
            if blocks is None or sums is None:
                return None
            payload, table = blocks, sums
        records = records_of(located.segment_id.int)
        if not records.verify_blocks(payload, low // BLOCK, table, position):
            return None
        return payload if last - first == len(payload) else payload[first - low : last - low]

    @cached_property
    def _compressed(self) -> "CompressedReads":
        from storage_nodes.read.compressed import CompressedReads  # noqa: PLC0415  loads zstd

        return CompressedReads()

    async def read_compressed(self, located: Located, start: int, stop: int) -> Buffer | None:
        """From the page cache or healthy drives of other hosts; None if they do not suffice."""
        try:
            return await self._compressed.read(located, start, stop, partial(self._stored, located))
        except StoreError, OSError:
            return None

    async def _stored(self, located: Located, first: int, last: int) -> Buffer:
        read_now = self._raw_now if located.record_size is None else self._cells_now
        found = read_now(located, first, last) or await self.remote.stored(located, first, last)
        if found is None:
            raise NotEnoughShards(segment=located.segment_id)
        return found

    def open_copy(self, located: Located) -> OpenShard | None:
        """A copy of a replicated segment that is open already, and on this host."""
        count = len(located.drives)
        turn = first_copy(located.segment_id, count)
        for index in (*range(turn, count), *range(turn)):
            drive_id = located.drives[index]
            shard = self.shards.cached(located.segment_id, located.epoch, index, drive_id)
            if shard is not None and not is_remote(shard):
                return shard
        return None

    def file_ranges(self, located: Located, start: int, stop: int) -> list[FileRange]:
        """What a read of this range of an extent would need from the healthy shards."""
        first, last = located.content_offset + start, located.content_offset + stop
        if located.skip + stop == located.record_size:  # its checksums follow
            last = located.offset + record_length(located.record_size)
        if located.stored_size:
            first, last = self._compressed.stored_range(located, first, last) or (0, 0)
        drives, spans = located.drives, dict[int, tuple[int, int]]()
        is_broken = partial(self._damage.is_broken, located.segment_id, located.epoch)
        healthy = [at for at, one in enumerate(drives) if one and not is_broken(at)]
        if located.layout == "coded":
            for index, offset, length in striping_of(located).pieces(first, last):
                spans[index] = (spans[index][0] if index in spans else offset, offset + length)
        elif copy := self.open_copy(located):
            spans[copy.name.index] = (first, last)
        elif healthy:
            turn = first_copy(located.segment_id, len(drives))
            spans[min(healthy, key=lambda at: (at - turn) % len(drives))] = (first, last)
        name = partial(ShardName, located.segment_id, located.epoch)
        return [
            FileRange(drives[index], name(index), HEADER_SIZE + low, high - low)
            for index, (low, high) in spans.items()
            if index in healthy
        ]

    async def prepare(self, located: Located, cached: FileRange) -> None:
        """Open a shard that was read ahead, so that no read of it is late and goes to others."""
        if located.layout == "coded":
            length = striping_of(located).shard_length
            await self.shards.footed(cached.name, cached.drive_id, length)
        else:
            await self.shards.opened(cached.name, cached.drive_id)
        self._damage.forget_lateness(located.segment_id, located.epoch, cached.name.index)

    def is_known_bad(self, located: Located, index: int) -> bool:
        """Was this shard found broken or out of reach a moment ago?"""
        return self._damage.is_known(located.segment_id, located.epoch, index)

    async def open_in_time(self, located: Located, indexes: Sequence[int]) -> dict[int, OpenShard]:
        """Coded shards with their checksums, those that can be had before others would be asked."""
        length = striping_of(located).shard_length
        opening = {}
        for index in indexes:
            name = ShardName(located.segment_id, located.epoch, index)
            footed = self.shards.footed(name, located.drives[index], length)
            opening[asyncio.create_task(footed)] = index
        began = perf_counter()
        done, late = await asyncio.wait(opening, timeout=self._open_pace.hedge_s)
        self._open_pace.add(perf_counter() - began)
        if late:
            metrics.hedged_reads.add()
        for task in late:
            self._open_pace.late()
            task.cancel()
            self._damage.pass_over(located.segment_id, located.epoch, opening[task], for_s=SLOW_S)
        return {opening[task]: task.result() for task in done if task.exception() is None}

    async def read_leftover(self, located: Located, start: int, stop: int) -> bytes:
        """The same of a segment nobody names any more: from the trash, while it is there."""
        self.shards.take_leftovers(located.segment_id)
        with suppress(StoreError, psycopg.Error):  # the known files may still be there
            if last := await self._rows.whereabouts(located.segment_id):
                located = _relocated(located, last) or located
        return await self._through(self._window(located, is_fresh=True), start, stop)

    async def read_thoroughly(self, located: Located, start: int, stop: int) -> bytes:
        """Ask every drive that can help; follow the segment once if it has moved."""
        window = self._window(located)
        try:
            return await self._read_or_salvage(window, start, stop)
        except StaleEpoch:
            fresh = window.fresh
            assert fresh is not None
        if (moved := _relocated(located, fresh)) is None:
            raise NotEnoughShards("The record was deleted.", segment=located.segment_id)
        return await self._read_or_salvage(self._window(moved, is_fresh=True), start, stop)

    async def _read_or_salvage(self, window: Window, start: int, stop: int) -> bytes:
        try:
            return await self._through(window, start, stop)
        except (NotEnoughShards, ShardCorrupt) as error:
            found, is_certain, is_lost = None, False, False
            if window.met_damage or not window.met_outage:
                with suppress(TimeoutError):
                    found, is_certain = await self._salvage(window.located, start, stop)
            if found is not None:
                return found
            with suppress(StoreError, psycopg.Error):  # the first error stands
                is_lost = await self._rows.read_failed(window.located, start, stop, is_certain)
            if is_lost:
                raise DataLost from error
            raise

    async def _salvage(self, located: Located, start: int, stop: int) -> tuple[bytes | None, bool]:
        """The bytes if any checksum still confirms them, and whether a failure is certain."""
        from storage_nodes.salvage import content, files  # noqa: PLC0415  only after damage

        opened = files.SegmentFiles(
            located.segment_id, located.epoch, located.drives, self.shards.store
        )
        async with asyncio.timeout(_SALVAGE_TIMEOUT_S), self._salvages, opened:
            found = await content.Content(opened, located).extent(located, start, stop)
        # Too few files may mean an outdated row, which repair rules out before it records a loss.
        needed = policy(located.policy).needed if located.layout == "coded" else 1
        return found, len(opened.readers) >= needed and not opened.may_be_outage

    def _raw_now(self, located: Located, first: int, last: int) -> bytes | None:
        """Coded bytes without a record around them: verified by their shards' block checksums."""
        striping = striping_of(located)
        parts = []
        for index, offset, length in striping.pieces(first, last):
            drive_id = located.drives[index]
            shard = self.shards.cached(located.segment_id, located.epoch, index, drive_id)
            if shard is None or shard.footer is None:
                return None
            low, high = striping.blocks(offset, length)
            blocks = shard.reader.read_now(HEADER_SIZE + low, high - low)
            if blocks is None or len(blocks) != high - low:
                return None
            shard.verify(blocks, low)
            parts.append(blocks[offset - low : offset - low + length])
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def _space_now(self, located: Located, first: int, last: int) -> bytes | None:
        """[first, last) of the segment's address space, not verified."""
        if located.stored_size:
            return self._compressed.content_now(located, first, last, self._cells_now)
        if located.layout == "coded":
            return self._cells_now(located, first, last)
        drives = located.drives
        count = len(drives)
        turn = first_copy(located.segment_id, count)
        for step in range(count):
            index = (turn + step) % count
            shard = self.shards.cached(located.segment_id, located.epoch, index, drives[index])
            if shard is not None:
                found = shard.reader.read_now(HEADER_SIZE + first, last - first)
                if found is not None and len(found) == last - first:
                    return found
        return None

    def _cells_now(self, located: Located, first: int, last: int) -> bytes | None:
        parts = []
        for index, offset, length in striping_of(located).pieces(first, last):
            drive_id = located.drives[index]
            shard = self.shards.cached(located.segment_id, located.epoch, index, drive_id)
            if shard is None:
                return None
            found = shard.reader.read_now(HEADER_SIZE + offset, length)
            if found is None or len(found) != length:
                return None
            parts.append(found)
        return parts[0] if len(parts) == 1 else b"".join(parts)

    async def _read_cold(self, located: Located, start: int, stop: int) -> bytes:
        """Those who want the same bytes at the same time wait for one reading."""
        key = (
            located.segment_id,
            located.epoch,
            located.offset,
            located.skip + start,
            stop - start,
        )
        task = self._cold.get(key)
        if task is None:
            task = asyncio.create_task(self._fetch(located, start, stop))
            self._cold[key] = task
            task.add_done_callback(lambda done: self._was_read(key, done))
        else:
            metrics.coalesced.add()
        return await asyncio.shield(task)

    async def _fetch(self, located: Located, start: int, stop: int) -> bytes:
        read = self.read_compressed if located.stored_size else self.remote.read
        found = await read(located, start, stop)
        return await self.read_thoroughly(located, start, stop) if found is None else bytes(found)

    def _was_read(self, key: _ReadKey, task: "asyncio.Task[bytes]") -> None:
        self._cold.pop(key, None)
        if not task.cancelled():
            task.exception()  # told to whoever waited; nobody may be left

    def _window(self, located: Located, *, is_fresh: bool = False) -> Window:
        return Window(located, self.shards, self._rows, self._damage, self._pace, is_fresh=is_fresh)

    async def _through(self, window: Window, start: int, stop: int) -> bytes:
        located = window.located
        if located.stored_size:
            return bytes(await self._compressed.read(located, start, stop, window.coded))
        size = located.record_size
        if size is None:
            return await window.coded(located.offset + start, located.offset + stop)
        first, last = located.skip + start, located.skip + stop
        low, high = first - first % BLOCK, min(-(-last // BLOCK) * BLOCK, size)
        records = SegmentRecords(located.segment_id)
        body = located.offset + RECORD_HEADER
        sums = body + size + low // BLOCK * 4
        sums_stop = sums + -(-(high - low) // BLOCK) * 4
        if located.layout == "coded":
            if body + high == sums:  # a whole record, which its checksums follow
                both = await window.coded(body, sums_stop)
                payload, table = both[:size], both[size:]
            else:
                payload = await window.coded(body + low, body + high)
                table = await window.coded(sums, sums_stop)
            if not records.verify_blocks(payload, low // BLOCK, table, located.offset):
                # Every shard vouches for its blocks: what was coded was wrong already.
                raise ShardCorrupt("A record failed verification.", segment=located.segment_id)
            return payload[first - low : last - low]
        blocks, _ = await window.copied(
            [(body + low, body + high), (sums, sums_stop)],
            lambda found: records.verify_blocks(found[0], low // BLOCK, found[1], located.offset),
        )
        return blocks[first - low : last - low]


def _relocated(located: Located, fresh: Whereabouts) -> Located | None:
    """None for a deleted record that encoding has cut off the end of its pack."""
    if fresh.layout == "coded" and located.offset >= fresh.size:
        return None
    return replace(located, **asdict(fresh))
