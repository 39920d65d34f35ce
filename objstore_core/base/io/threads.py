"""A few threads that wait for the disk on behalf of one event loop.

What a `ThreadPoolExecutor` does for a coroutine, without the second future and its locks: half of
what the loop pays for a hop, and every durable write is three of them.

Promise: work is begun in the order in which it was asked for; what was asked for before `close` is
done, unless it is done only for whoever waits (`is_for_asker`) and nobody does; arguments are let
go of as soon as the work is done, and not before, whoever still waits.
"""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

Result = TypeVar("Result")
_Work = tuple[asyncio.Future[Any], Callable[..., Any], tuple[Any, ...]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Patience:
    """How long work is waited for, and the error that says it was too long."""

    within_s: float
    error: Callable[[], Exception]


class Hands:
    """At most `count` threads, started when needed. Belongs to the loop that first asks.

    With `patience`, work that takes too long is waited for no more. It goes on all the same: what
    it was to do is unknown, and until it has come back nothing more is taken, so that threads and
    what they hold do not pile up behind a disk that hangs.
    """

    def __init__(
        self,
        count: int,
        name: str,
        patience: Patience | None = None,
        *,
        is_for_asker: bool = False,
    ) -> None:
        self._count = count
        self._name = name
        self._patience = patience
        self._is_for_asker = is_for_asker
        # What was given up and has not come back.
        self._overdue: set[asyncio.Future[Any]] = set()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._work: deque[_Work] = deque()
        # Each idle thread waits on a lock of its own: a shared queue wakes two for one call.
        self._idle: list[threading.Lock] = []
        self._lock = threading.Lock()
        self._threads = 0
        # Counted on the loop's thread only.
        self._busy = 0
        self._is_closed = False

    def run(self, call: Callable[..., Result], *arguments: Any) -> asyncio.Future[Result]:
        """The result of a blocking call, to be awaited. RuntimeError once closed, the error of
        impatience while something is overdue.
        """
        if self._is_closed:
            raise RuntimeError("the thread pool is shut down")
        if self._patience is not None and self._overdue:
            raise self._patience.error()
        if self._loop is None:
            self._loop = asyncio.get_running_loop()
        answer: asyncio.Future[Result] = self._loop.create_future()
        self._busy += 1
        with self._lock:
            self._work.append((answer, call, arguments))
            if self._idle:
                self._idle.pop().release()
        if self._busy > self._threads and self._threads < self._count:
            self._threads += 1
            serving = threading.Thread(
                target=self._serve, args=(self._loop,), name=self._name, daemon=True
            )
            serving.start()
        if self._patience is not None:
            timer = self._loop.call_later(self._patience.within_s, self._give_up, answer)
            answer.add_done_callback(lambda _: timer.cancel())
        return answer

    @property
    def is_overdue(self) -> bool:
        """Whether something was waited for in vain and has still not come back."""
        return bool(self._overdue)

    def close(self) -> None:
        """Let the threads go when they have done what was asked for. Does not wait."""
        with self._lock:
            self._is_closed = True
            while self._idle:
                self._idle.pop().release()

    def _take(self, wake_up: threading.Lock) -> _Work | None:
        """Wait for the next work; None once the pool is closed and has none left."""
        while True:
            with self._lock:
                if self._work:
                    return self._work.popleft()
                if self._is_closed:
                    return None
                self._idle.append(wake_up)
            wake_up.acquire()

    def _serve(self, loop: asyncio.AbstractEventLoop) -> None:
        wake_up, tell = threading.Lock(), loop.call_soon_threadsafe
        wake_up.acquire()
        while (work := self._take(wake_up)) is not None:
            answer, call, arguments = work
            try:
                # Reads given up for a quicker drive would keep a slow one from ever catching up.
                result = None
                if not (self._is_for_asker and answer.cancelled()):
                    result = call(*arguments)
            except BaseException as why:
                outcome: tuple[Any, ...] = (self._failed, answer, why)
            else:
                outcome = (self._done, answer, result)
                del result
            # A descriptor among the arguments is closed when nobody holds it any more.
            del work, call, arguments
            try:
                tell(*outcome)
            except RuntimeError:
                return  # the loop has been closed: nobody waits
            del answer, outcome

    def _give_up(self, answer: asyncio.Future[Any]) -> None:
        assert self._patience is not None
        if not answer.done():
            self._overdue.add(answer)
            answer.set_exception(self._patience.error())

    def _done(self, answer: asyncio.Future[Any], result: Any) -> None:
        self._busy -= 1
        if not answer.done():
            answer.set_result(result)
        else:
            self._overdue.discard(answer)

    def _failed(self, answer: asyncio.Future[Any], why: BaseException) -> None:
        self._busy -= 1
        if not answer.done():
            answer.set_exception(why)
        else:
            self._overdue.discard(answer)
