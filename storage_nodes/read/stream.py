"""Reading a long body: one window being sent, the next being read.

Here: cutting extents into windows, reading ahead by one, the quick way for what is in the page
cache. Not here: what is done when a drive is missing, slow or wrong (`reader.read_thoroughly`).

While the page cache has the windows, the reader's threads copy and verify the next one during the
sending of the last. If it has none, the loop does that, and nothing is read ahead. After a miss,
slow drives fill the page cache in long runs (`read_ahead`).

Promise: pieces come out verified, in order, at most `WINDOW` bytes each; memory is two of them,
or two spans from other hosts (`remote`). A
piece stays valid until the next is asked for. A location that went stale is looked up once per
window. Who reads what is deleted meanwhile gets all of it, as long as the trash has it.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from time import perf_counter
from typing import Any
from uuid import UUID

from objstore_core.base.errors import NotEnoughShards
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.located import Located
from storage_nodes.policy import policy
from storage_nodes.read import page_cache
from storage_nodes.read.read_ahead import LONG_RUN_BYTES, MIN_RUN_BYTES, StreamRuns
from storage_nodes.read.reader import Reader
from storage_nodes.read.remote import SPAN_BYTES, Span, is_remote
from storage_nodes.read.shard_reads import OpenShard
from storage_nodes.read.window import striping_of

WINDOW = 1 << 20
# Another host does not say whether it had a window cached, but a seek takes at least this long.
_SEEK_S = 0.004

Refresh = Callable[[], Awaitable[Sequence[Located]]]
Piece = bytes | bytearray | memoryview


class Stream:
    """The bytes [start, stop) of extents that follow one another. Belongs to one consumer."""

    __slots__ = (
        "__weakref__",
        "_ahead",
        "_at",
        "_cached",
        "_gone",
        "_locateds",
        "_reader",
        "_refresh",
        "_rest",
        "_runs",
        "_runs_from",
        "_span",
        "_stop",
        "_windows",
        "is_remote",
        "window",
    )

    def __init__(self, reader: Reader, *args: Any, **kwargs: Any) -> None:
        """Takes the arguments of `_initialize`, and ignores `threads`, the second in 0.3.0."""
        kwargs.pop("threads", None)
        if args and not isinstance(args[0], Sequence):
            args = args[1:]
        self._initialize(reader, *args, **kwargs)

    def _initialize(
        self,
        reader: Reader,
        locateds: Sequence[Located],
        start: int,
        stop: int,
        refresh: Refresh | None = None,
    ) -> None:
        self._reader = reader
        # The extent of the last window and its data shards, if that was in the page cache.
        self._cached: tuple[Located, list[OpenShard]] | None = None
        self._locateds = locateds
        self._refresh = refresh
        self._gone: UUID | None = None
        self._span: Span | None = None
        self._runs: StreamRuns | None = None
        self._runs_from = start
        self._at = start
        self._stop = stop
        self._windows = windows(locateds, start, stop)
        self._ahead: asyncio.Task[Piece] | None = None
        self._rest: tuple[Located, int, int] | None = None
        # The consumer may change this between pieces. Above `WINDOW`, it allows spans. At `BLOCK`,
        # nothing is read ahead or held open.
        self.window = SPAN_BYTES
        self.is_remote = False

    async def next(self) -> Piece:
        """The next piece; empty at the end."""
        is_slow = self.window <= BLOCK
        if self._cached is not None and not is_slow:
            await asyncio.sleep(0)  # a fast client must not keep the loop to itself
            if self._ahead is None and (cached := self._next_cached()):
                self._at += len(cached)
                return cached
        task = self._ahead or self._start()
        if task is None:
            return b""
        self._ahead = task
        piece = await asyncio.shield(task)
        self._at += len(piece)
        if is_slow:
            self._ahead = self._cached = self._span = None
            return piece
        self._ahead = None if self._cached and self._reader.threads is None else self._start()
        return piece

    def needed_segments(self) -> dict[UUID, int]:
        """The segments that must stay readable for the stream, and its last offset in each."""
        needed: dict[UUID, int] = {}
        for one in self._locateds if self._at < self._stop else ():
            needed[one.segment_id] = max(one.offset, needed.get(one.segment_id, 0))
        return needed

    async def close(self) -> None:
        """Stop reading ahead. Harmless when repeated."""
        task, self._ahead = self._ahead, None
        self._windows, self._locateds = iter(()), ()
        self._span = self._cached = self._rest = self._runs = None
        if task is not None:
            task.cancel()
            await asyncio.wait([task])
            if not task.cancelled():
                task.exception()

    def _next_window(self) -> tuple[Located, int, int] | None:
        window, self._rest = self._rest or next(self._windows, None), None
        if window is None or window[2] - window[1] <= self.window:
            return window
        located, start, stop = window
        cut = _cut(located, start, self.window)
        self._rest = (located, cut, stop)
        return located, start, cut

    def _next_cached(self) -> Piece | None:
        """The next window if it is where the last one was. Otherwise, start reading it."""
        if self._cached is None or (window := self._next_window()) is None:
            return None
        (previous, shards), (located, start, stop) = self._cached, window
        if located is previous and (piece := page_cache.read(located, shards, start, stop)):
            return piece
        self._ahead = asyncio.create_task(self._read(*window))
        return None

    def _start(self) -> "asyncio.Task[Piece] | None":
        if (window := self._next_window()) is None:
            return None
        threads = self._reader.threads
        if threads is not None and self._cached is not None and self._cached[0] is window[0]:
            # Begun here, because the task would start only after the last window was sent.
            cached = threads.run(page_cache.read, *self._cached, *window[1:])
            return asyncio.create_task(self._cached_or_read(cached, *window))
        return asyncio.create_task(self._read(*window))

    async def _cached_or_read(
        self, cached: Awaitable[Piece | None], located: Located, start: int, stop: int
    ) -> Piece:
        return await cached or await self._read(located, start, stop)

    async def _read(self, located: Located, start: int, stop: int) -> Piece:
        self._cached = None
        if self._gone == located.segment_id:
            return await self._reader.read_leftover(located, start, stop)
        try:
            quick = await self._with_runs(located, start, stop)
            if quick is not None:
                return quick
            return await self._reader.read_thoroughly(located, start, stop)
        except NotEnoughShards:
            if self._refresh is None:
                raise
        return await self._read_anew(located, start, stop)

    async def _with_runs(self, located: Located, start: int, stop: int) -> Piece | None:
        """`_quickly`, which begins to read ahead once it finds the bytes cold."""
        ahead = self._reader.ahead
        if self._runs is None and ahead.expects_miss(located):
            self._runs = self._begin_runs(located, start, 0)
        if self._runs is None:
            began = perf_counter()
            piece = await self._quickly(located, start, stop)
            if piece is None or (self._cached is None and perf_counter() - began > _SEEK_S):
                span = self._span and self._span.content
                self._runs = self._begin_runs(located, start, len(span or piece or b""))
            else:
                ahead.cold_streams = 0
            if piece is not None or self._runs is None:
                return piece
        is_in_span = self._span and self._span.cut(located, start, stop)
        length = self.window if self.window > WINDOW and self.is_remote else stop - start
        if not is_in_span and not await self._runs.reach(self._at + length, self.window):
            self._runs, self._runs_from = None, self._at + LONG_RUN_BYTES // 4
        piece = await self._quickly(located, start, stop)
        self._cached = None  # or the next window would not wait for its run
        return piece

    def _begin_runs(self, located: Located, start: int, have_bytes: int) -> StreamRuns | None:
        ahead, at = self._reader.ahead, self._at + have_bytes
        if at > self._stop - MIN_RUN_BYTES or (have_bytes and at < self._runs_from):
            return None
        if ahead.is_wanted(located, start, min(located.length, start + WINDOW)):
            return StreamRuns(ahead, self._locateds, at, self._stop)
        self._runs_from = at + LONG_RUN_BYTES // 4
        return None

    async def _read_anew(self, located: Located, start: int, stop: int) -> bytes:
        """The segment was rewritten: the same bytes lie elsewhere, perhaps cut differently. Or
        nobody names them any more.
        """
        assert self._refresh is not None
        length = stop - start
        if not (fresh := await self._refresh()):
            self._gone = located.segment_id
            return await self._reader.read_leftover(located, start, stop)
        self._locateds = fresh
        again = windows(self._locateds, self._at, self._at + length)
        found = b"".join([await self._reader.read_thoroughly(*window) for window in again])
        if len(found) != length:
            raise NotEnoughShards("The data no longer exists.")
        self._windows = windows(self._locateds, self._at + length, self._stop)
        self._rest = self._runs = None
        return found

    async def _quickly(self, located: Located, start: int, stop: int) -> Piece | None:
        """What lies in the page cache, or on healthy drives of other hosts."""
        if self._span and self.window > WINDOW and (ahead := self._span.cut(located, start, stop)):
            return ahead
        self._span = None
        if located.stored_size:
            self.is_remote = False  # it reads no spans
            return await self._reader.read_compressed(located, start, stop)
        if located.record_size is not None:
            copy = None if located.layout == "coded" else self._reader.open_copy(located)
            if copy is not None and (piece := page_cache.read(located, [copy], start, stop)):
                self._cached = (located, [copy])
                return piece
            found = self._reader.read_now(located, start, stop)
            return found or await self._reader.remote.read(located, start, stop)
        shards = await self._data_shards(located)
        if shards is None:
            return None
        self.is_remote = any(map(is_remote, shards))
        if self.is_remote:
            if self.window <= WINDOW:
                return await self._reader.remote.read(located, start, stop)
            limit = min(located.length, start + self._stop - self._at)
            self._span = await self._reader.remote.span(located, start, stop, limit)
            return self._span.cut(located, start, stop)
        if piece := page_cache.read(located, shards, start, stop):
            self._cached = (located, shards)
        return piece

    async def _data_shards(self, located: Located) -> list[OpenShard] | None:
        """All data shards with their checksums at hand, or None when one is not to be had."""
        reads = self._reader.shards
        found: dict[int, OpenShard] = {}
        missing = []
        for index in range(policy(located.policy).needed):
            drive_id = located.drives[index]
            if drive_id == 0 or self._reader.is_known_bad(located, index):
                return None
            shard = reads.cached(located.segment_id, located.epoch, index, drive_id)
            if shard is None or shard.footer is None:
                missing.append(index)
            else:
                found[index] = shard
        if missing:
            found.update(await self._reader.open_in_time(located, missing))
        needed = policy(located.policy).needed
        return [found[index] for index in range(needed)] if len(found) == needed else None


def windows(
    locateds: Sequence[Located], start: int, stop: int
) -> Iterator[tuple[Located, int, int]]:
    """Extents and ranges of them that make up [start, stop), each at most WINDOW bytes.

    Cut where blocks or stripes end, so that no block is read twice.
    """
    base = 0
    for located in locateds:
        end = base + located.length
        if end > start:  # there may be tens of thousands before the first that is wanted
            if base >= stop:
                return
            at, last = max(start - base, 0), min(stop - base, located.length)
            while at < last:
                cut = min(_cut(located, at), last)
                yield located, at, cut
                at = cut
        base = end


def _cut(located: Located, at: int, size: int = WINDOW) -> int:
    """Where a window that begins at `at` of the extent should end."""
    if located.record_size is not None:
        shift, step = located.skip, BLOCK
    elif (stripe := striping_of(located).stripe_size) <= size:
        shift, step = located.offset, stripe
    else:
        assert located.cell_size is not None
        shift, step = located.offset, min(located.cell_size, size)
    end = (at + shift + size) // step * step - shift
    return max(end, at + 1)
