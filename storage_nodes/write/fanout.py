"""Several files written alike, one per drive, as far as a quorum of them goes along.

Here: doing the same step on every file, dropping those that fail or stay behind. Not here: what is
written (`coded_sink`, `staged_sink`).

Promise: a step returns when it has succeeded on every file still taken part, at least `quorum` of
them; with fewer it raises QuorumNotMet. A dropped file gets nothing more and is given up.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence

from objstore_core.base.errors import QuorumNotMet, StoreError
from objstore_core.base.io import progress
from storage_nodes.stores.base import ShardFile
from storage_nodes.stores.flushes import is_only_busy

# Without a quorum after so long there will be none: a drive that neither works nor fails is broken.
STALL_S = 20.0

Step = Callable[[int, ShardFile], Awaitable[None]]


class Fanout:
    """The files of one segment by their index; None where there is no drive."""

    def __init__(
        self,
        files: Sequence[ShardFile | None],
        *,
        quorum: int,
        grace_s: float,
        on_bad: Callable[[int, str], None],
    ) -> None:
        self._files = dict(enumerate(files))
        self._quorum = quorum
        self._grace_s = grace_s
        self._on_bad = on_bad
        self._moved = 0.0  # when a file last ended a step
        self._leaving: set[asyncio.Task[None]] = set()

    @property
    def live(self) -> list[int]:
        """Indexes of the files that took part in everything so far."""
        return [index for index, file in self._files.items() if file is not None]

    async def run(self, step: Step) -> None:
        """Do one step on every live file."""
        running: dict[asyncio.Task[None], int] = {}
        for index, file in self._files.items():
            if file is not None:
                running[asyncio.create_task(self._step(step, index, file))] = index
        done = 0
        stalled_s = 0.0
        now = asyncio.get_running_loop().time
        self._moved = now()
        blame = ""
        try:
            while running:
                if done + len(running) < self._quorum:
                    raise QuorumNotMet(durable=done, needed=self._quorum)
                # Woken once for all of them, as a rule, not for each: so they tell when they ended.
                grace_s = self._grace_s
                if done >= self._quorum:
                    grace_s = max(0.0, self._moved + grace_s - now())
                ready, _ = await asyncio.wait(
                    running, timeout=grace_s, return_when=asyncio.FIRST_EXCEPTION
                )
                stalled_s = 0.0 if ready else stalled_s + self._grace_s
                if stalled_s >= STALL_S and self._is_busy(running.values(), done, stalled_s):
                    progress.extend()
                elif not ready and (done >= self._quorum or stalled_s >= STALL_S):
                    blame = "lagging behind other drives"
                    break
                for task in ready:
                    index = running.pop(task)
                    why = task.exception()
                    if why is None:
                        done += 1
                    elif isinstance(why, StoreError | OSError):
                        self._drop(index, str(why), None)
                    else:
                        raise why
        finally:
            for task, index in running.items():
                self._drop(index, blame, task)
        if done < self._quorum:
            raise QuorumNotMet(durable=done, needed=self._quorum)

    def _is_busy(self, indexes: Iterable[int], done: int, waited_s: float) -> bool:
        """Whether the quorum lacks only drives that still complete other writes."""
        busy = sum(is_only_busy(self._files[index], waited_s, STALL_S) for index in indexes)
        return done < self._quorum <= done + busy

    async def _step(self, step: Step, index: int, file: ShardFile) -> None:
        await step(index, file)
        self._moved = asyncio.get_running_loop().time()

    async def abandon(self) -> None:
        """Give up every file: nothing was published, or nobody will name it."""
        for index in self.live:
            self._drop(index, "", None)
        if self._leaving:
            await asyncio.wait(set(self._leaving))

    def _drop(self, index: int, why: str, busy: "asyncio.Task[None] | None") -> None:
        file, self._files[index] = self._files[index], None
        if why:
            self._on_bad(index, why)
        if file is not None:
            leaving = asyncio.create_task(_give_up(file, busy))
            self._leaving.add(leaving)
            leaving.add_done_callback(self._leaving.discard)


async def _give_up(file: ShardFile, busy: "asyncio.Task[None] | None") -> None:
    """Abandon a file, once what is under way on it has ended."""
    if busy is not None:
        await asyncio.wait([busy])
        if not busy.cancelled():
            busy.exception()
    try:
        await file.abandon()
    except StoreError, OSError:
        return  # an unpublished file vanishes with its writer
