"""Grows a pool of worker processes when jobs wait, and shrinks it when it is idle.

Celery's own autoscaler would fork for every burst of short periodic jobs, and would never shrink,
since it counts each of them as activity.
"""

from __future__ import annotations

import math
from contextlib import suppress
from typing import Any

from celery.signals import worker_process_shutdown
from celery.worker import state
from celery.worker.autoscale import Autoscaler

from objects import blocking
from objstore_core.base import clock
from objstore_core.jobs.catalogue import JOURNAL

CHECK_EVERY_S = 10.0
GROW_AFTER_S = 0.5
# More than a minute, so that the jobs of each minute cannot make a pool grow and shrink in turn.
SHRINK_AFTER_S = 90.0


class PoolSize:
    """Decides how many processes a pool should have."""

    def __init__(self, least: int, most: int) -> None:
        self._least, self._most = least, most
        self._busy_since = math.inf
        self._needed_at = self._used_at = -math.inf

    def wanted(self, *, now: float, processes: int, jobs: int, is_urgent: bool = False) -> int:
        """`jobs` counts the running and the waiting ones. A pool with any job never shrinks."""
        if jobs:
            self._used_at = now
        least = max(self._least, int(now - self._used_at < SHRINK_AFTER_S))
        self._busy_since = min(self._busy_since, now) if jobs > least else math.inf
        if now - self._busy_since >= (0 if is_urgent else GROW_AFTER_S):
            self._needed_at = now
            return max(processes, min(jobs, self._most))
        if not jobs and now - self._needed_at >= SHRINK_AFTER_S:
            return least
        return max(processes, least)


class PoolScaler(Autoscaler):
    """Celery calls it for each message, and every `CHECK_EVERY_S`; a busy pool looks sooner."""

    pool: Any  # only the prefork pool can grow and shrink

    def __init__(self, pool: Any, most: int, least: int, **options: Any) -> None:
        super().__init__(pool, most, least, keepalive=CHECK_EVERY_S, **options)
        self._size = PoolSize(least, most)
        self._recheck_at = 0.0

    def maybe_scale(self, req: Any = None) -> None:
        jobs = {*state.reserved_requests, *state.active_requests}
        now, processes = clock.monotonic(), self.pool.num_processes
        wanted = self._size.wanted(
            now=now,
            processes=processes,
            jobs=len(jobs),
            # The journal's lag is what a lost database costs, so it never waits for a snapshot.
            is_urgent=any(job.name == JOURNAL.task for job in jobs),
        )
        if len(jobs) > max(self.min_concurrency, 1) and now >= self._recheck_at:
            # A time and not a flag, because a lost broker connection may clear the timers.
            self._recheck_at = now + GROW_AFTER_S
            self.worker.timer.call_after(GROW_AFTER_S, self.maybe_scale)
        if wanted > processes:
            self.pool.grow(wanted - processes)
        elif wanted < processes:
            with suppress(ValueError):  # the pool still counts every process as busy
                self.pool.shrink(processes - wanted)
        else:
            return
        self.pool.maintain_pool()


@worker_process_shutdown.connect
def _deliver_access_logs(**_: Any) -> None:
    """A process that leaves the pool may still hold the records of its last job."""
    blocking.flush_access_logs()
