"""Tells a busy drive from a hung one: a busy drive still completes flushes."""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

# One file may hang on a drive that otherwise works, so a request gets at most this many timeouts.
MAX_TIMEOUTS = 6


class Flushes:
    """The flushes of one drive that this process has seen. Times are those of the event loop."""

    def __init__(self) -> None:
        self._last_at = -math.inf

    def record(self) -> None:
        """The drive has just made a write durable."""
        self._last_at = asyncio.get_running_loop().time()

    def deadline(self, since: float, timeout_s: float) -> float:
        """When a request that began at `since` times out, unless another flush ends before."""
        return min(max(since, self._last_at) + timeout_s, since + MAX_TIMEOUTS * timeout_s)

    @asynccontextmanager
    async def timeout(self, timeout_s: float) -> AsyncIterator[None]:
        """Raises `TimeoutError` if the block lasts beyond its `deadline`."""
        loop = asyncio.get_running_loop()
        since = loop.time()
        timer: asyncio.TimerHandle

        def check() -> None:
            nonlocal timer
            if (deadline := self.deadline(since, timeout_s)) > loop.time():
                timer = loop.call_at(deadline, check)
            else:
                limit.reschedule(0)

        async with asyncio.timeout(None) as limit:
            timer = loop.call_later(timeout_s, check)
            try:
                yield
            finally:
                timer.cancel()


def is_only_busy(file: object, waited_s: float, timeout_s: float) -> bool:
    """Whether a write that has waited this long is worth more waiting, by its drive's flushes."""
    flushes: Flushes | None = getattr(file, "flushes", None)  # a custom store need not count them
    now = asyncio.get_running_loop().time()
    return flushes is not None and flushes.deadline(now - waited_s, timeout_s) > now
