"""Fails requests that have stopped making progress.

Code that does long work for one request calls `advance` after each step. Time spent waiting for the
client is excluded with `pause`; the connection's own time-outs cover it.
"""

from __future__ import annotations

import asyncio
import math
from contextvars import ContextVar
from time import monotonic
from typing import Any

from objstore_core.base.errors import RequestStalled

_current: ContextVar[Watched | None] = ContextVar("progress", default=None)


def advance() -> None:
    """Restart the time-out of the current request, if there is one."""
    if (watched := _current.get()) is not None:
        watched.since = monotonic()


def extend() -> None:
    """`advance` for a task beside the request's own, which must not end a `pause`."""
    if (watched := _current.get()) is not None:
        watched.since = max(watched.since, monotonic())


def pause() -> None:
    """Stop the time-out of the current request until the next `advance`."""
    if (watched := _current.get()) is not None:
        watched.since = math.inf


class StallWatchdog:
    """One timer for all requests of an event loop."""

    def __init__(self, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._interval_s = min(1.0, timeout_s / 4)
        self._active: set[Watched] = set()
        self._loop: asyncio.AbstractEventLoop | None = None

    def watch(self) -> Watched:
        """A context manager that raises `RequestStalled` when its block stops making progress."""
        if self._loop is None:
            self._loop = asyncio.get_running_loop()
            self._loop.call_later(self._interval_s, self._check, self._loop)
        task = asyncio.current_task(self._loop)
        assert task is not None
        return Watched(task, self._active)

    def _check(self, loop: asyncio.AbstractEventLoop) -> None:
        limit = monotonic() - self._timeout_s
        for watched in self._active:
            # Cancelled again each time: its clean-up may wait for the same hung drive.
            if watched.since < limit:
                watched.cancellations += 1
                watched.task.cancel()
        if self._active:
            loop.call_later(self._interval_s, self._check, loop)
        else:
            self._loop = None


class Watched:
    """One block under a `StallWatchdog`."""

    __slots__ = ("_active", "cancellations", "since", "task")

    def __init__(self, task: asyncio.Task[Any], active: set[Watched]) -> None:
        self.task = task
        self.since = monotonic()
        self.cancellations = 0
        self._active = active

    def __enter__(self) -> None:
        self._active.add(self)
        _current.set(self)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._active.discard(self)
        _current.set(None)
        for _attempt in range(self.cancellations):
            self.task.uncancel()
        if self.cancellations and kind is asyncio.CancelledError and not self.task.cancelling():
            raise RequestStalled() from None
