"""Shares the places of a pool between tenants, so that none of them can starve the others."""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from uuid import UUID

from objstore_core.base import errors
from objstore_core.base.config import Select
from objstore_core.base.observability import metrics

# The caller's tenant. All anonymous callers count as one.
TenantId = UUID | None


class Slots:
    """A tenant leaves one slot to the others. A free one goes to the tenant that holds fewest."""

    def __init__(self, settings: Select) -> None:
        self._settings = settings
        self._held: Counter[TenantId] = Counter()
        # Of tenants that hold equally many, the first here is served first.
        self._queues: dict[TenantId, deque[asyncio.Event]] = {}

    def is_free_for(self, tenant: TenantId) -> bool:
        """Whether a new query of this tenant would start without waiting."""
        total = self._settings.processes
        return self._held.total() < total and self._held[tenant] < max(1, total - 1)

    @asynccontextmanager
    async def hold(self, tenant: TenantId) -> AsyncIterator[None]:
        """Raises `SlowDown` if the tenant's queue is full, or if no slot comes free in time."""
        if self.is_free_for(tenant):
            self._held[tenant] += 1
        else:
            await self._wait(tenant)
        try:
            yield
        finally:
            self._release(tenant)

    async def _wait(self, tenant: TenantId) -> None:
        queue = self._queues.setdefault(tenant, deque())
        if len(queue) >= self._settings.queue:
            raise errors.SlowDown("Too many queries are waiting. Try again later.")
        granted = asyncio.Event()
        queue.append(granted)
        metrics.select_waiting.add()
        try:
            async with asyncio.timeout(self._settings.queue_timeout_s):
                await granted.wait()
        except BaseException as error:
            if granted.is_set():
                self._release(tenant)
            else:
                self._dequeue(tenant, granted)
            if isinstance(error, TimeoutError):
                message = "No query worker came free in time. Try again later."
                raise errors.SlowDown(message) from None
            raise
        finally:
            metrics.select_waiting.add(by=-1)

    def _release(self, tenant: TenantId) -> None:
        self._held -= Counter([tenant])
        if tenant in self._queues:
            self._queues[tenant] = self._queues.pop(tenant)  # it has had its turn
        if eligible := [one for one in self._queues if self.is_free_for(one)]:
            chosen = min(eligible, key=lambda one: self._held[one])
            granted = self._queues[chosen][0]
            self._dequeue(chosen, granted)
            self._held[chosen] += 1
            granted.set()

    def _dequeue(self, tenant: TenantId, granted: asyncio.Event) -> None:
        self._queues[tenant].remove(granted)
        if not self._queues[tenant]:
            del self._queues[tenant]
