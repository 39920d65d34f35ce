"""MD5s of bodies that arrive at the same time are taken further together.

Here: whose wait for others, and until when. Not here: how that is computed
(`objstore_core.base.hashing.md5`), what else is computed of a body (`digests`).

Promise: nobody waits for bodies that may not come. A load waits until there are as many as can be
taken at once, or until the body of one of them cannot go on without its MD5.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Sequence
from concurrent.futures import Executor

from objstore_core.base.hashing.md5 import LANES, Kernel, Load, Md5, Unusable, kernel
from objstore_core.base.observability import metrics

log = logging.getLogger("objects.digests")

# From so many bodies at once on, cores are busy anyway, and it pays to wait for others.
_CROWD = 4
# A batch costs the same however few lanes it fills, so a hurried one first lets the loop take so
# many turns. On an idle loop they take microseconds, and on a busy one they bring more loads.
_TURNS = 16


class Together:
    """The MD5s of one process."""

    __slots__ = (
        "_active", "_bodies", "_crowd", "_is_hurried", "_is_running", "_kernel", "_making",
        "_threads", "_turn", "_waiting",
    )  # fmt: skip

    def __init__(self, threads: Executor, ready: Kernel | None = None, cores: int = LANES) -> None:
        """Without a kernel that is `ready`, one is compiled for the first crowd."""
        self._crowd = _CROWD
        if ready is not None and ready.is_fast_alone:
            # A body is faster by itself only while each of its two digests has a core.
            self._crowd = min(_CROWD, max(2, cores // 2 + 1))
        self._bodies = 0  # being hashed, in whatever way
        self._active: deque[int] = deque(maxlen=LANES)  # which of them gave the last loads
        self._threads = threads
        self._kernel = ready
        self._making: asyncio.Task[None] | None = None
        self._waiting: deque[tuple[Load, asyncio.Future[None]]] = deque()
        self._is_running = False
        self._is_hurried = False
        self._turn: asyncio.Handle | None = None

    def begin(self) -> None:
        """One body more is being hashed."""
        self._bodies += 1

    def end(self) -> None:
        """One less."""
        self._bodies -= 1
        if not self._bodies:
            self._active.clear()

    def gave_load(self, body: int) -> None:
        """A body, by any number of its own, goes on: it does not stall."""
        self._active.append(body)

    @property
    def is_crowded(self) -> bool:
        """Whether many bodies are hashed at once. Uploads that stall make no crowd."""
        return self._bodies >= self._crowd and len(set(self._active)) >= self._crowd

    @property
    def is_alone(self) -> bool:
        """Whether a single body is being hashed."""
        return self._bodies == 1

    def md5(self, *, wants_sha256: bool = False) -> Md5 | None:
        """One to be taken further here; None for a body that is better hashed by itself."""
        if not self.is_crowded:
            return None
        if self._kernel is None:
            self._making = self._making or asyncio.create_task(self._make())
            return None
        is_cheaper = self._bodies >= LANES or self._kernel.is_fast_alone
        return Md5(with_sha256=wants_sha256 and is_cheaper and self._kernel.has_sha256)

    def take(self, md5: Md5, pieces: Sequence[bytes], *, is_last: bool) -> asyncio.Future[None]:
        """Done when they have been taken in. Whoever cannot go on before that says so: `hurry`."""
        done: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.append(((md5, pieces, is_last), done))
        self._go()
        return done

    def hurry(self, awaited: asyncio.Future[None]) -> None:
        """Do not let this wait for others any more."""
        if any(done is awaited for _, done in self._waiting):
            self._is_hurried = True
            self._go()

    def close(self) -> None:
        """No more bodies will come."""
        if self._making is not None:
            self._making.cancel()

    def _go(self, turns: int = 0) -> None:
        if self._is_running or len(self._waiting) < (1 if self._is_hurried else LANES):
            return
        if len(self._waiting) < min(LANES, self._bodies) and turns < _TURNS:
            if turns or self._turn is None:
                self._turn = asyncio.get_running_loop().call_soon(self._go, turns + 1)
            return
        if self._turn is not None:
            self._turn.cancel()
            self._turn = None
        assert self._kernel is not None
        batch: list[tuple[Load, asyncio.Future[None]]] = []
        while self._waiting and len(batch) < LANES:
            load, done = self._waiting.popleft()
            if not done.cancelled():  # its body has gone away
                batch.append((load, done))
        self._is_hurried = self._is_hurried and bool(self._waiting)
        if not batch:
            return
        self._is_running = True
        metrics.md5_batches.add()
        metrics.md5_loads.add(by=len(batch))
        loop = asyncio.get_running_loop()
        try:
            run = loop.run_in_executor(
                self._threads, self._kernel.advance, [load for load, _ in batch]
            )
        except RuntimeError as why:  # no thread can be had: these bodies fail, later ones need not
            run = loop.create_future()
            run.set_exception(why)
        run.add_done_callback(lambda run: self._done(run, [done for _, done in batch]))

    def _done(self, run: asyncio.Future[None], batch: list[asyncio.Future[None]]) -> None:
        self._is_running = False
        why = asyncio.CancelledError() if run.cancelled() else run.exception()
        for done in batch:
            if done.done():
                continue  # its body has gone away
            if why is None:
                done.set_result(None)
            else:
                done.set_exception(why)
        self._go()

    async def _make(self) -> None:
        try:
            self._kernel = await asyncio.get_running_loop().run_in_executor(self._threads, kernel)
        except (Unusable, OSError) as why:
            log.info("Multi-buffer MD5 is unavailable", extra={"why": str(why)})
