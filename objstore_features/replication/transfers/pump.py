"""Transfers that stay in flight across the steps of a job, in a lane for each class of size.

A large transfer therefore never takes the place of a small one, and a job can record what has
finished, start more, and be paused while others are still under way.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Mapping
from typing import Any, Generic, TypeVar

from objstore_core.base import clock
from objstore_core.base.io import bridge
from objstore_features.replication import models

Key = TypeVar("Key", bound=Hashable)
Work = Callable[[], Awaitable[None]]

# After so long it stops starting transfers, so that the job can give its thread to another.
TURN_S = 15.0
# Small transfers are quick, so this many wait in memory for a slot.
SMALL_QUEUE = 256
# So many large transfers take turns, piece by piece. Later ones start when one of these has ended.
LARGE_BEGUN = 32
POLL_S = 0.5
_LARGER = {"small": ("medium", "large"), "medium": ("large",), "large": ()}


def size_class(size_bytes: int) -> str:
    """The lane of a transfer: a key of `models.SIZE_CLASSES`."""
    if size_bytes <= models.SMALL_BYTES:
        return "small"
    return "medium" if size_bytes <= models.PIECE_BYTES else "large"


def piece_bytes(size_bytes: int) -> int:
    """The length of a large transfer's pieces, of which there are at most 10,000."""
    return models.PIECE_BYTES * max(1, -(-size_bytes // (10_000 * models.PIECE_BYTES)))


class Pump(Generic[Key]):
    """`slots` is the number of concurrent transfers in each lane. A key has one task at most."""

    def __init__(self, slots: Mapping[str, int]) -> None:
        # With more than `SMALL_QUEUE`, so many stay in flight while the job records the others.
        self.small_capacity = SMALL_QUEUE
        self._slots = slots
        self._semaphores = {lane: asyncio.Semaphore(count) for lane, count in slots.items()}
        self._tasks: dict[Key, tuple[str, asyncio.Task[None]]] = {}
        self._paused_until = 0.0
        self.begin_turn()

    @property
    def busy(self) -> list[Key]:
        """The keys whose task `wait` has not yet seen to end."""
        return list(self._tasks)

    @property
    def is_turn_over(self) -> bool:
        return clock.monotonic() > self._turn_ends

    @property
    def is_paused(self) -> bool:
        return clock.monotonic() < self._paused_until

    def begin_turn(self) -> None:
        self._turn_ends = clock.monotonic() + TURN_S

    def pause(self, seconds: float) -> None:
        """Start nothing for so long; 0 ends a pause."""
        self._paused_until = clock.monotonic() + seconds

    def is_open(self, lane: str) -> bool:
        """Whether a transfer may start. While the turn waits for a transfer, smaller ones go on."""
        if self.is_paused:
            return False
        return not self.is_turn_over or any(one in _LARGER[lane] for one, _ in self._tasks.values())

    def room(self, lane: str) -> int:
        """How many tasks the lane takes now."""
        capacity = self.small_capacity if lane == "small" else self._slots[lane]
        taken = sum(one == lane for one, _ in self._tasks.values())
        return max(0, capacity - taken) if self.is_open(lane) else 0

    def start(
        self,
        lane: str,
        work: Mapping[Key, Work],
        batched: Callable[[Key], Work | None] = lambda _: None,
    ) -> None:
        """Run each key's work when it gets a slot, unless the lane has closed by then.

        At that moment, `batched` may replace it with work that shares a request and holds no slot.
        """

        async def run(key: Key, one: Work) -> None:
            async with self._semaphores[lane]:
                if not self.is_open(lane):
                    return
                if (replacement := batched(key)) is None:
                    await one()
                    return
            await replacement()

        async def create() -> None:
            for key, one in work.items():
                self._tasks[key] = (lane, asyncio.create_task(run(key, one)))

        bridge.run(create())

    def wait(self, timeout_s: float = POLL_S) -> None:
        """Return when the oldest small tasks or a longer one have ended, or after the time-out."""
        bridge.run(self._wait(timeout_s))

    def close(self) -> None:
        """Cancel what is in flight."""
        bridge.run(self._cancel())

    async def _wait(self, timeout_s: float) -> None:
        small = [task for lane, task in self._tasks.values() if lane == "small"]
        ends: list[asyncio.Future[Any]] = [
            task for lane, task in self._tasks.values() if lane != "small"
        ]
        if small:
            oldest = small[:-SMALL_QUEUE] or small
            ends.append(asyncio.gather(*oldest, return_exceptions=True))
        if ends:
            await asyncio.wait(ends, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        for key, (_, task) in list(self._tasks.items()):
            if task.done():
                del self._tasks[key]
                task.result()

    async def _cancel(self) -> None:
        tasks = [task for _, task in self._tasks.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self._tasks.clear()
