"""Takes due job rows to Celery: when told so by NOTIFY, and each second in any case.

Any number may run: rows are taken with SKIP LOCKED and marked before they are published. What a
crash between the two, or an emptied Redis, loses is sent again by the sweep: after a minute, the
rows whose messages lie in no queue. What is sent twice finds its row taken. Nothing here waits for
Redis with a row locked.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Sequence
from importlib import import_module
from typing import Any
from uuid import UUID

from django.db import Error, connection

from objstore_core.base import clock, failpoints
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs import queries, trusted_clock
from objstore_core.jobs.catalogue import FAMILIES, LONGEST_WAIT_S
from objstore_features.backup import settings as backup_settings
from storage_nodes.cluster import database_disks
from workers.runtime import slots, waking
from workers.runtime.gauges import Gauges
from workers.runtime.runner import Due
from workers.runtime.sleep import Sleep

log = logging.getLogger(__name__)

SWEEP_EVERY_S = 5.0
# After a failure of PostgreSQL or Redis.
RETRY_AFTER_S = 1.0
_WAKE_EVERY_S = 0.5
_CELERY_TASKS = "workers.runtime.tasks"
_SENT = "SELECT id FROM job WHERE state = 'ready' AND sent_at IS NOT NULL"
_ANY_JOB = "SELECT true FROM job ORDER BY id LIMIT 1"

READ = failpoints.declare(
    "dispatcher.read", point="C10", doc="job rows are about to be taken from the table"
)
TAKEN = failpoints.declare(
    "dispatcher.taken", point="C10", doc="rows are marked as sent and not yet published"
)
PUBLISHED = failpoints.declare(
    "dispatcher.published", point="C10", doc="the first of a batch's ids is published, others not"
)

Publish = Callable[[Sequence[Due]], None]
# The jobs whose messages lie in these families' queues.
Lying = Callable[[Sequence[str]], list[UUID]]


class Dispatcher:
    """One round after the other; keeps nothing that matters in memory."""

    def __init__(self, send: Publish | None = None, lying: Lying | None = None) -> None:
        self._send: Publish = send or import_module(_CELERY_TASKS).publish
        self._lying: Lying = lying or import_module(_CELERY_TASKS).lying
        self._sweep_at = self._wake_at = 0.0
        self._families = sorted(FAMILIES)
        self._scheduled = [name for name in self._families if FAMILIES[name].every_s is not None]
        self._rooms = [FAMILIES[name].window for name in self._families]

    @classmethod
    def direct(cls) -> Dispatcher:
        """For the worker of `direct`, which reads the marked rows. There is no message to lose."""
        return cls(lambda batch: None, lambda families: [row[0] for row in statements.rows(_SENT)])

    def round(self) -> int:
        """Publish what is due now; how many that was."""
        READ.hit()
        sent, now = 0, clock.monotonic()
        if has_jobs := statements.one(_ANY_JOB):
            sent = self._publish(
                statements.rows(queries.TAKE, families=self._families, rooms=self._rooms)
            )
            if now >= self._wake_at:
                self._wake_at = now + _WAKE_EVERY_S
                waking.wake_for_waiting()
        if now >= self._sweep_at:
            self._sweep_at = now + SWEEP_EVERY_S
            sent += self.sweep() if has_jobs else 0
            # Here, because every host runs a dispatcher, while a job runs on only one of them.
            backup_settings.refresh_copy()
        return sent

    def sweep(self) -> int:
        """Free the leases of vanished workers, the slots of failed jobs, and what a clock put off
        that was ahead; publish again what got lost on its way.
        """
        expired = statements.changed(
            queries.EXPIRE,
            families=self._families,
            attempts=[FAMILIES[name].attempts for name in self._families],
        )
        if expired:
            log.warning("leases expired", extra={"jobs": expired})
        statements.changed(queries.RETIRE_SLOTS, scheduled=self._scheduled)
        statements.changed(queries.OVERDUE, families=self._families)
        put_off = statements.changed(
            queries.PULL_BACK,
            families=self._families,
            wait_s=LONGEST_WAIT_S,
            lease_s=max(each.lease_s for each in FAMILIES.values()),
        )
        if put_off:
            log.warning("Clock moved backwards; jobs rescheduled", extra={"jobs": put_off})
        lost = statements.rows(
            queries.RESEND,
            families=self._families,
            lying=self._lying(self._families),
            after_s=config().jobs.sweep_after_s,
        )
        if lost:
            log.warning("Jobs redelivered", extra={"jobs": len(lost)})
        return self._publish(lost)

    def _publish(self, taken: list[tuple[Any, ...]]) -> int:
        """The most urgent first."""
        if not taken:
            return 0
        taken.sort(key=lambda row: row[2:])
        batch = [Due(job_id, family) for job_id, family, _, _ in taken]
        TAKEN.hit()
        waking.wake({due.family for due in batch})
        try:
            self._send(batch[:1])
            PUBLISHED.hit()
            self._send(batch[1:])
        except Exception:
            # Not known which of them arrived; those that did find their row in order when they run.
            statements.changed(queries.UNSEND, ids=[due.job_id for due in batch])
            raise
        return len(batch)


def run(
    stop: threading.Event,
    dispatcher: Dispatcher | None = None,
    *,
    with_beat: bool = False,
    may_sleep: bool = False,
) -> None:
    """Dispatch until `stop` is set; failures of PostgreSQL or Redis are waited out."""
    dispatcher, gauges = dispatcher or Dispatcher(), Gauges()
    database_disk = database_disks.Watcher()
    ticker, clock_watcher = slots.Ticker(), trusted_clock.Watcher()
    sleep = Sleep(database_disk, is_allowed=may_sleep)
    while not stop.is_set():
        try:
            _listen()
            while not stop.is_set():
                # First, because a full disk may also stop Redis.
                database_disk.keep(is_asleep=sleep.is_asleep)
                _keep_sleep(sleep)
                if not sleep.is_asleep:
                    clock_watcher.keep()
                if with_beat:
                    _tick(ticker)
                if _round(dispatcher, gauges):
                    sleep.wake()
                wait_s = config().jobs.poll_s
                if with_beat:
                    wait_s = min(wait_s, slots.TICK_S - clock.timestamp() % slots.TICK_S)
                _wait_for_notice(wait_s)
        except Exception as why:
            log.warning("Dispatcher restarting", extra={"why": f"{type(why).__name__}: {why}"})
            connection.close()
            stop.wait(RETRY_AFTER_S)
    sleep.close()
    connection.close()


def _round(dispatcher: Dispatcher, gauges: Gauges) -> int:
    """Without Redis every round may fail, but the gauges need only the database."""
    try:
        sent = dispatcher.round()
    except Exception as why:
        if not isinstance(why, Error):
            gauges.keep()
        raise
    gauges.keep(is_idle=not sent)
    return sent


def _keep_sleep(sleep: Sleep) -> None:
    """A failing check must hold up neither the heartbeats nor the jobs."""
    try:
        sleep.keep()
    except Error as error:
        if not connection.is_usable():
            raise
        log.warning("Idle check failed", extra={"why": str(error)})
        sleep.wake()


def _tick(ticker: slots.Ticker) -> None:
    """A failing schedule must not hold up the jobs that are queued already."""
    try:
        ticker.tick()
    except Error as error:
        log.warning("Periodic jobs were not queued", extra={"why": str(error)})


def _listen() -> None:
    with connection.cursor() as cursor:
        cursor.execute("LISTEN job")


def _wait_for_notice(timeout_s: float) -> None:
    """Return when a job was owed, or after `timeout_s`."""
    if connection.connection is None:
        raise Error("the connection was closed")
    for _ in connection.connection.notifies(timeout=timeout_s, stop_after=1):
        pass
