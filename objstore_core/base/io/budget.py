"""This process's memory for bodies, as pools with queues that are fair among their owners."""

from __future__ import annotations

import asyncio
import math
from collections import Counter
from collections.abc import Hashable
from time import monotonic
from weakref import WeakKeyDictionary

from objstore_core.base import memory_plan
from objstore_core.base.config import Config, config
from objstore_core.base.errors import Overloaded
from objstore_core.base.observability import metrics

# More fast downloads at once would only make each turn of the event loop longer.
_MAX_READ_BYTES = 192 << 20
# With more, an accepted upload could wait for the drives until its client gives up.
_MAX_FAST_UPLOADS = 320
_MIN_QUEUED, _MAX_QUEUED = 256, 4096


class Reservation:
    """An amount that is taken from a pool. Releasing it again does nothing."""

    __slots__ = ("_owner", "_pool", "amount")

    def __init__(self, pool: Pool, owner: Hashable = None) -> None:
        self._pool, self._owner = pool, owner
        self.amount = 0

    def resize(self, amount: int) -> None:
        """Change the amount, even if that overdraws the pool."""
        change, self.amount = amount - self.amount, amount
        if change:
            self._pool.account(change, self._owner)

    def try_resize(self, amount: int) -> bool:
        """Change the amount if that needs no waiting."""
        if amount > self.amount and not self._pool.has_room(amount - self.amount, self._owner):
            return False
        self.resize(amount)
        return True

    def release(self) -> None:
        """Give all of it back."""
        self.resize(0)


class Pool:
    """Belongs to one event loop. Of the owners that wait, the one that holds least is served next.

    An owner that holds over half of the pool leaves the last sixteenth to the others. An amount
    that is larger than the pool is granted when the pool is unused.
    """

    def __init__(
        self, name: str, size: int, max_queued: float = math.inf, *, counts_bytes: bool = True
    ) -> None:
        self.size = size
        self.used = self.queued = 0
        self._labels, self._max_queued, self._counts_bytes = (name,), max_queued, counts_bytes
        self._held: Counter[Hashable] = Counter()
        self._queues: dict[Hashable, dict[Reservation, tuple[int, asyncio.Future[bool]]]] = {}
        metrics.queued_requests.add(self._labels, 0)
        if counts_bytes:
            metrics.buffer_limit.set(size, self._labels)
            metrics.buffer_used.add(self._labels, 0)

    def has_room(self, amount: int, owner: Hashable = None) -> bool:
        """Whether the amount fits, and nobody who waits would be served first."""
        held = self._held
        return self._fits(amount, owner) and all(held[one] > held[owner] for one in self._queues)

    def try_take(self, amount: int, owner: Hashable = None) -> Reservation | None:
        """None if that would need waiting."""
        reservation = Reservation(self, owner)
        return reservation if reservation.try_resize(amount) else None

    async def take(
        self, amount: int, owner: Hashable = None, timeout_s: float | None = None
    ) -> Reservation:
        """Raises `Overloaded` after the timeout, or when the queue overflows."""
        reservation = Reservation(self, owner)
        if reservation.try_resize(amount):
            return reservation
        loop, began = asyncio.get_running_loop(), monotonic()
        answer: asyncio.Future[bool] = loop.create_future()
        self._queues.setdefault(owner, {})[reservation] = (amount, answer)
        self._count_queued(1)
        if self.queued > self._max_queued:
            longest = max(self._queues, key=lambda one: (len(self._queues[one]), one == owner))
            self._refuse(longest, next(reversed(self._queues[longest])))
        timer = None
        if timeout_s is not None:
            timer = loop.call_later(timeout_s, self._refuse, owner, reservation)
        try:
            if await answer:
                return reservation
        except asyncio.CancelledError:
            self._refuse(owner, reservation)
            reservation.release()
            raise
        finally:
            if timer is not None:
                timer.cancel()
            metrics.queue_wait.observe(monotonic() - began, self._labels)
        metrics.queue_refusals.add(self._labels)
        raise Overloaded()

    def account(self, change: int, owner: Hashable) -> None:
        """Record that a reservation has changed."""
        self.used += change
        self._held[owner] += change
        if not self._held[owner]:
            del self._held[owner]
        if self._counts_bytes:
            metrics.buffer_used.add(self._labels, change)
        if change < 0:
            self.dispatch()

    def dispatch(self) -> None:
        """Serve the queue as far as there is room."""
        while self._queues:
            owner = min(self._queues, key=self._held.__getitem__)
            reservation, (amount, _) = next(iter(self._queues[owner].items()))
            if not self._fits(amount, owner):
                return
            reservation.resize(amount)
            self._dequeue(owner, reservation, is_granted=True)

    def _fits(self, amount: int, owner: Hashable) -> bool:
        spared = self.size // 16 if self._held[owner] > self.size // 2 else 0
        return not self.used or self.used + amount <= self.size - spared

    def _refuse(self, owner: Hashable, reservation: Reservation) -> None:
        if reservation in self._queues.get(owner, ()):
            self._dequeue(owner, reservation, is_granted=False)
            self.dispatch()

    def _dequeue(self, owner: Hashable, reservation: Reservation, *, is_granted: bool) -> None:
        queue = self._queues.pop(owner)
        _, answer = queue.pop(reservation)
        if queue:
            self._queues[owner] = queue  # now last, so owners that hold the same take turns
        self._count_queued(-1)
        if not answer.done():
            answer.set_result(is_granted)

    def _count_queued(self, change: int) -> None:
        self.queued += change
        metrics.queued_requests.add(self._labels, change)


class Budget:
    """The pools are separate so that no kind of transfer can starve another.

    `transfers` has the little that each transfer holds from start to end, `writes` the buffers of
    uploads on their way to the drives, and `reads` the windows of fast downloads. `uploads` counts
    the large uploads that are not known to be slow. `documents` limits how much of `transfers`
    unauthenticated clients can reserve by announcing a body that is read whole.
    """

    def __init__(self, size_bytes: int, settings: Config) -> None:
        writes = min(size_bytes * 3 // 10, settings.packing.memory_budget)
        reads = min(size_bytes // 10, _MAX_READ_BYTES)
        self.writes, self.reads = Pool("writes", writes), Pool("reads", reads)
        self.transfers = Pool("transfers", size_bytes - writes - reads, _queue_length(size_bytes))
        self.uploads = Pool("uploads", _MAX_FAST_UPLOADS, _MIN_QUEUED, counts_bytes=False)
        self.documents = Pool(
            "documents", self.transfers.size // 4, _MIN_QUEUED, counts_bytes=False
        )
        self.queue_timeout_s = settings.s3.queue_timeout_s
        # When an upload that holds write buffers last made progress.
        self.written_at = 0.0
        self.receiving: set[object] = set()  # the uploads that have been admitted


def request_slots(settings: Config) -> Pool:
    """One unit for each request that may be at work on a port."""
    queued = _queue_length(memory_plan.transfer_bytes(settings))
    return Pool("requests", settings.s3.inflight, queued, counts_bytes=False)


def _queue_length(size_bytes: int) -> int:
    """A queued upload holds what arrived together with its headers."""
    return min(max(size_bytes >> 20, _MIN_QUEUED), _MAX_QUEUED)


_budgets: WeakKeyDictionary[asyncio.AbstractEventLoop, Budget] = WeakKeyDictionary()


def current() -> Budget:
    """The budget of the running event loop. A process has one loop that handles bodies."""
    loop = asyncio.get_running_loop()
    if (budget := _budgets.get(loop)) is None:
        budget = _budgets[loop] = Budget(memory_plan.transfer_bytes(config()), config())
    return budget
