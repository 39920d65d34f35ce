"""Has slow drives read ahead of a stream into their page cache, in long runs.

A stream waits for its run instead of sending small reads, between which a hard disk would seek.
Runs are only hints: the bytes are read and verified as usual afterwards, whatever became of them.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from objstore_core.base import clock
from objstore_core.base.errors import StoreError
from objstore_core.base.host_limits import memory_bytes
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.located import Located
from storage_nodes.policy import policy
from storage_nodes.stores.base import MAX_RUN_BYTES, MAX_TURN_S, ShardStore

# At 180 MB/s, a seek of 8 ms then takes a twelfth of the time.
LONG_RUN_BYTES = 16 << 20
FIRST_RUN_BYTES = 2 << 20
MIN_RUN_BYTES = 128 << 10
# The waiting streams of a drive share this, which bounds both their wait and the cache they need.
ROUND_BYTES = 128 << 20
MAX_PENDING = 128
# A drive that has finished no run for this long is left to the reads, which can go around it.
STALLED_AFTER_S = 2.0
PROBE_EVERY_S = 1.0
# After so many cold streams, a new one is taken to be cold too.
COLD_IN_A_ROW = 8
# The kernel's flag `rotational` is wrong for most virtual disks, so runs are timed instead.
_FAST_LATENCY_S, _FAST_BYTES_PER_S = 0.003, 500e6
_MAX_SLOWNESS = 8
_FULL_WINDOW_BYTES = 1 << 20


class FileRange(NamedTuple):
    """Bytes of a shard file."""

    drive_id: int
    name: ShardName
    offset: int
    length: int


class Shards(Protocol):
    """What is needed of `Reader`."""

    def file_ranges(self, located: Located, start: int, stop: int) -> list[FileRange]: ...

    def is_known_bad(self, located: Located, index: int) -> bool: ...

    async def prepare(self, located: Located, cached: FileRange) -> None: ...


@dataclass(slots=True)
class _DriveState:
    # Positive while more than a third of the recent runs were slow.
    slowness: int = 0
    has_overrun: bool = False
    probe_at: float = 0.0
    progressed_at: float = 0.0
    pending: set[asyncio.Task[float]] = field(default_factory=set)

    def patience_s(self) -> float:
        return self.progressed_at + STALLED_AFTER_S - clock.monotonic()

    def takes_run(self) -> bool:
        if not self.pending:
            return self.slowness > 0 or clock.monotonic() >= self.probe_at
        return self.slowness > 0 and len(self.pending) < MAX_PENDING and self.patience_s() > 0


Run = dict[asyncio.Task[float], _DriveState]


class ReadAhead:
    """The runs of one process, and what they have shown about each drive."""

    def __init__(self, store: Callable[[int], ShardStore], shards: Shards) -> None:
        self._store, self._shards = store, shards
        self._drives: defaultdict[int, _DriveState] = defaultdict(_DriveState)
        self._round_bytes = min(ROUND_BYTES, memory_bytes() // 16)
        # Since a stream last began with cached bytes.
        self.cold_streams = 0

    def expects_miss(self, located: Located) -> bool:
        """Whether to skip the look at the page cache, whose miss would cost a busy disk a seek."""
        return self.cold_streams >= COLD_IN_A_ROW and any(
            self._drives[drive_id].pending for drive_id in located.drives
        )

    def is_wanted(self, located: Located, start: int, stop: int) -> bool:
        """Whether a drive with this range of an extent is slow, or is due to be timed."""
        ranges = self._file_ranges(located, start, stop)
        return any(self._drives[one.drive_id].takes_run() for one in ranges)

    def run_bytes(self, located: Located, window_bytes: int) -> int:
        """How far to read ahead of a client. A slow one has a small window."""
        waiting = max(len(self._drives[drive_id].pending) for drive_id in located.drives)
        size = min(LONG_RUN_BYTES, self._round_bytes // (waiting + 1))
        if window_bytes < _FULL_WINDOW_BYTES:
            size = min(size, LONG_RUN_BYTES * window_bytes // _FULL_WINDOW_BYTES)
        elif located.layout == "coded":
            size = min(size * policy(located.policy).needed, self._round_bytes // 2)
        return max(size, FIRST_RUN_BYTES)

    def start(self, located: Located, start: int, stop: int) -> Run:
        """Request a range of an extent. The result omits what only times a drive."""
        run = {}
        for one in self._file_ranges(located, start, stop):
            if not (drive := self._drives[one.drive_id]).takes_run():
                continue
            if not drive.pending:
                drive.progressed_at = clock.monotonic()
            task = asyncio.create_task(self._prefetch(drive, located, one))
            drive.pending.add(task)
            task.add_done_callback(drive.pending.discard)
            if drive.slowness:
                run[task] = drive
        return run

    async def close(self) -> None:
        """Stop waiting for the drives."""
        tasks = [task for drive in self._drives.values() for task in drive.pending]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _file_ranges(self, located: Located, start: int, stop: int) -> Iterator[FileRange]:
        """Any hard disk is late at times. One that also overruns its turns is not waited for."""
        for one in self._shards.file_ranges(located, start, stop):
            has_overrun = self._drives[one.drive_id].has_overrun
            if not (has_overrun and self._shards.is_known_bad(located, one.name.index)):
                yield one

    async def _prefetch(self, drive: _DriveState, located: Located, one: FileRange) -> float:
        took_s, slowness = 0.0, 0
        with suppress(StoreError, OSError):  # also from a node of an earlier release
            # A custom store need not have it.
            if prefetch := getattr(self._store(one.drive_id), "prefetch", None):
                took_s = await prefetch(one.name, one.offset, min(one.length, MAX_RUN_BYTES))
                drive.has_overrun = took_s >= MAX_TURN_S
                if drive.slowness and took_s and not drive.has_overrun:
                    await self._shards.prepare(located, one)
                is_slow = took_s > _FAST_LATENCY_S + one.length / _FAST_BYTES_PER_S
                slowness = drive.slowness + (2 if is_slow else -1)
        drive.slowness = max(0, min(slowness, _MAX_SLOWNESS))
        drive.progressed_at = clock.monotonic()
        drive.probe_at = drive.progressed_at + PROBE_EVERY_S
        return took_s


class StreamRuns:
    """Keeps one run ahead of a stream over [start, stop) of extents that follow one another."""

    def __init__(
        self, ahead: ReadAhead, locateds: Sequence[Located], start: int, stop: int
    ) -> None:
        self._ahead, self._is_first = ahead, True
        self._window_bytes = 0  # the first run is short, so that the response begins soon
        self._runs = self._start_runs(locateds, start, stop)
        self._next = next(self._runs, None)

    async def reach(self, position: int, window_bytes: int) -> bool:
        """Wait for the bytes before `position`. False if further runs would not help."""
        self._window_bytes = window_bytes
        while self._next is not None and self._next[0] < position:
            if not await _has_read_from_disk(self._next[1]):
                self._ahead.cold_streams = 0
                return False
            if self._is_first:  # a long run follows only if the stream goes on
                self._ahead.cold_streams += 1
                self._is_first = False
                break
            self._next = next(self._runs, None)
        return True

    def _start_runs(
        self, locateds: Iterable[Located], start: int, stop: int
    ) -> Iterator[tuple[int, Run]]:
        base = 0
        for located in locateds:
            at, last = max(start - base, 0), min(stop - base, located.length)
            while last - at >= MIN_RUN_BYTES:
                size = self._ahead.run_bytes(located, self._window_bytes)
                end = last if last - at <= size * 3 // 2 else at + size
                yield base + at, self._ahead.start(located, at, end)
                at = end
            if (base := base + located.length) >= stop:
                return


async def _has_read_from_disk(run: Run) -> bool:
    for task, drive in run.items():
        while not task.done() and (patience_s := drive.patience_s()) > 0:
            await asyncio.wait([task], timeout=patience_s)
    return any(task.done() and not task.cancelled() and task.result() for task in run)
