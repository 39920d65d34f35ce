"""A worker without Celery, which takes dispatched jobs from their table and runs them on threads.

A store with one drive uses it in place of three Celery workers and their pool processes. The pools
keep their separate limits, so a slow external service holds up neither the journal nor storage.
"""

from __future__ import annotations

import logging
import math
import os
import select
import signal
import socket
import threading
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from queue import Empty, SimpleQueue
from uuid import UUID

from django.conf import settings
from django.db import Error, connection

from objects import blocking
from objstore_core.base import activation, clock
from objstore_core.base.config import config
from objstore_core.base.io import malloc
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES, RECLAIM
from workers.runtime import stopping
from workers.runtime.registry import handler_of
from workers.runtime.runner import run_delivered
from workers.runtime.waking import pool_of

log = logging.getLogger(__name__)

# Each thread has a database connection, so a burst of short jobs shares one thread.
GROW_AFTER_S = 0.25
THREAD_IDLE_S = 12.0
# It starts within a fraction of a second, so it need not stay as long as other processes.
MAX_IDLE_S = 15.0
_POLL_S, _RETRY_S = 5.0, 1.0

_NEXT_OF_EACH_TYPE = """
SELECT DISTINCT ON (family) id, family FROM job
 WHERE state = 'ready' AND sent_at IS NOT NULL AND run_at <= statement_timestamp()
   AND family = ANY (%s) AND id <> ALL (%s::uuid[])
   AND NOT EXISTS (SELECT FROM paused_job_types() p WHERE p.name = job.family)
 ORDER BY family, priority, run_at
"""


class Worker:
    """`limits` has the most threads of each pool. `on_done` is called after each job."""

    def __init__(self, limits: Mapping[str, int], on_done: Callable[[], object]) -> None:
        self._limits, self._on_done = limits, on_done
        self._lock = threading.Lock()
        self._running: dict[UUID, str] = {}
        self._deadlines: dict[UUID, float] = {}
        # The inboxes of idle threads. The newest is used first, so that the others can expire.
        self._idle: list[SimpleQueue[UUID]] = []
        self._family_started_at: dict[str, float] = {}
        self._pool_started_at: dict[str, float] = {}

    @property
    def is_busy(self) -> bool:
        return bool(self._running)

    def exit_if_hung(self) -> None:
        """End the process if a job is over its time limit, since a thread cannot be stopped.

        The job would otherwise keep its lease and its place in the pool for ever.
        """
        for job_id, deadline in self._deadlines.copy().items():
            if clock.monotonic() > deadline:
                log.error("Job exceeded its time limit; worker exits", extra={"job": str(job_id)})
                os._exit(1)

    def start_jobs(self) -> bool:
        """Give the job types turns in their pools. Returns whether any job was waiting."""
        with self._lock:
            running = dict(self._running)
        waiting = statements.rows(_NEXT_OF_EACH_TYPE, list(FAMILIES), list(running))
        waiting.sort(key=lambda row: self._family_started_at.get(row[1], -math.inf))
        counts, now = Counter(running.values()), clock.monotonic()
        for job_id, family in waiting:
            pool = pool_of(family)
            is_early = counts[pool] and now - self._pool_started_at[pool] < GROW_AFTER_S
            # The jobs that fill the pool may be waiting for the space that `reclaim` frees.
            if family == RECLAIM.name or (counts[pool] < self._limits[pool] and not is_early):
                handler_of(family)  # here, because concurrent imports can deadlock
                self._family_started_at[family] = self._pool_started_at[pool] = clock.monotonic()
                counts[pool] += 1
                if not FAMILIES[family].external:  # Celery does not limit external jobs either
                    self._deadlines[job_id] = now + settings.CELERY_TASK_TIME_LIMIT
                self._start(job_id, pool)
        return bool(waiting)

    def _start(self, job_id: UUID, pool: str) -> None:
        with self._lock:
            self._running[job_id] = pool
            if self._idle:
                self._idle.pop().put(job_id)
            else:
                threading.Thread(target=self._work, args=(job_id,), name="job", daemon=True).start()

    def _work(self, job_id: UUID | None) -> None:
        inbox: SimpleQueue[UUID] = SimpleQueue()
        while job_id is not None:
            try:
                run_delivered(job_id)
            except Exception:
                log.exception("Job could not be started", extra={"job": str(job_id)})
                threading.Event().wait(_RETRY_S)
            with self._lock:
                self._deadlines.pop(job_id, None)
                del self._running[job_id]
                self._idle.append(inbox)
            self._on_done()
            job_id = self._next(inbox)
        connection.close()

    def _next(self, inbox: SimpleQueue[UUID]) -> UUID | None:
        with suppress(Empty):
            return inbox.get(timeout=THREAD_IDLE_S)
        with self._lock:
            if not inbox.empty():
                return inbox.get()
            self._idle.remove(inbox)
            return None


def serve(limits: Mapping[str, int]) -> None:
    """Run jobs until a signal arrives or the worker is idle."""
    woken, wake = socket.socketpair()
    wake.setblocking(False)
    stopping.detach()
    signal.set_wakeup_fd(wake.fileno())
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.request())
    worker = Worker(limits, lambda: wake.send(b"!"))
    idle = activation.IdleTimer(min(config().cluster.idle_s, MAX_IDLE_S))
    while not stopping.is_requested():
        worker.exit_if_hung()
        try:
            wait_s = GROW_AFTER_S if worker.start_jobs() else _POLL_S
        except Error as error:
            log.warning("Worker is waiting for the database", extra={"why": str(error)})
            connection.close()
            wait_s = _RETRY_S
        if not worker.is_busy:
            malloc.release_freed_buffers()
        if idle.has_expired(is_busy=worker.is_busy or wait_s < _POLL_S):
            break
        for one in select.select([woken, *activation.sockets], [], [], wait_s)[0]:
            with suppress(BlockingIOError):
                while one.recv(4096, socket.MSG_DONTWAIT):
                    pass
    while worker.is_busy:
        woken.recv(4096)
    blocking.flush_access_logs()
    blocking.close()
