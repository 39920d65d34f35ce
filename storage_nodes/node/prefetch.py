"""Reads ranges of shards into the page cache, in an order that suits a hard disk.

Long runs take turns, and keep only two steps in the device's queue, so that other requests wait
for little. Short runs have a queue of their own, and go to the device whole.
"""

from __future__ import annotations

import fcntl
import mmap
import os
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path
from time import monotonic, sleep
from typing import BinaryIO

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.io import linux
from storage_nodes.stores.base import MAX_RUN_BYTES, MAX_TURN_S, SHORT_RUN_BYTES, SHORT_RUNS_AT_ONCE
from storage_nodes.volumes import block_devices

STEP_BYTES = 1 << 20
# A disk's speed is judged again whenever it has moved this much.
SAMPLE_BYTES = 32 << 20
# Linux cuts each advice to the device's read-ahead or request size, which is at least this.
_ADVICE_BYTES = 128 << 10
# A node that keeps its turn this long may be paused. The others then take no turns for a while.
MAX_WAIT_S, _WITHOUT_TURNS_S = 5 * MAX_TURN_S, 60.0
_POLL_S = 0.002

# Returns a descriptor, which the caller closes, and the size of its file.
Opener = Callable[[], tuple[int, int]]


class Prefetcher:
    """The queues of one disk, or of an array of `disks`. Threads start with the first run."""

    def __init__(self, disks: Sequence[str] = ("",), lock: Path | None = None) -> None:
        """Nodes that share the disk take turns through the file `lock`."""
        self._lock, self._disk = lock, disks[0]
        self._takes_turns_at = 0.0
        self._sampled, self._is_fast = block_devices.activity(self._disk), False
        self._long = ThreadPoolExecutor(len(disks), "long runs")
        self._short = ThreadPoolExecutor(len(disks) * SHORT_RUNS_AT_ONCE, "short runs")
        self._step_bytes = len(disks) * STEP_BYTES

    def submit(self, open_file: Opener, offset: int, length: int) -> Future[float]:
        """The result is how many seconds the disk took, or 0 if there was nothing to gain."""
        if offset < 0 or not 0 < length <= MAX_RUN_BYTES:
            raise InvalidArgument("The range to prefetch is invalid.", offset=offset, length=length)
        if self._has_been_fast():
            skipped: Future[float] = Future()
            skipped.set_result(0.0)
            return skipped
        if length <= SHORT_RUN_BYTES:
            return self._short.submit(_run, open_file, offset, length, MAX_RUN_BYTES)
        return self._long.submit(self._run_in_turn, open_file, offset, length)

    def _has_been_fast(self) -> bool:
        """A run also takes long on a fast disk that is busy, where it would only cost CPU time."""
        now = block_devices.activity(self._disk)
        if (recent := now.since(self._sampled)).moved_bytes >= SAMPLE_BYTES:
            self._sampled, self._is_fast = now, recent.outruns_hard_disk
        return self._is_fast

    def _run_in_turn(self, open_file: Opener, offset: int, length: int) -> float:
        with ExitStack() as turn:
            if self._lock is not None and monotonic() >= self._takes_turns_at:
                # flock is not fair. Whoever holds the second file is next.
                with suppress(OSError), self._lock.with_suffix(".next").open("ab") as place:
                    if not (_take(place) and _take(turn.enter_context(self._lock.open("ab")))):
                        self._takes_turns_at = monotonic() + _WITHOUT_TURNS_S
            return _run(open_file, offset, length, self._step_bytes)


@cache
def shared_by(disks: tuple[str, ...]) -> Prefetcher:
    """The one prefetcher of all drives that lie on these disks."""
    if len(disks) > 1:
        return Prefetcher(disks)
    return Prefetcher(disks, config().nodes.socket_dir / f"disk-{disks[0]}.turn")


def _take(lock: BinaryIO) -> bool:
    until = monotonic() + MAX_WAIT_S
    while monotonic() < until:
        with suppress(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        sleep(_POLL_S)
    return False


def _run(open_file: Opener, offset: int, length: int, step_bytes: int) -> float:
    fd, size = open_file()
    end, waited_s = min(offset + length, size), 0.0
    offset -= offset % mmap.PAGESIZE
    try:
        with suppress(OSError):  # the read that follows meets the same error, and reports it
            _advise(fd, offset, min(offset + step_bytes, end))
            while offset < end and waited_s < MAX_TURN_S:
                start, offset = offset, min(offset + step_bytes, end)
                _advise(fd, offset, min(offset + step_bytes, end))
                # The very last page may be cached only because it is shared with the next record.
                waited_s += _wait_for(fd, max(start, offset - 1 - mmap.PAGESIZE))
    finally:
        os.close(fd)
    return waited_s


def _advise(fd: int, start: int, stop: int) -> None:
    for at in range(start, stop, _ADVICE_BYTES):
        length = min(stop - at, STEP_BYTES - (at - start) % STEP_BYTES)
        os.posix_fadvise(fd, at, length, os.POSIX_FADV_WILLNEED)


def _wait_for(fd: int, offset: int) -> float:
    with suppress(OSError):
        linux.read_now(fd, bytearray(1), offset)
        return 0.0
    began = monotonic()
    os.pread(fd, 1, offset)
    return monotonic() - began
