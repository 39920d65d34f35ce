"""Pauses the periodic writes of an idle single host, so that its disk can spin down.

Requests never wait for a wake-up: all checks go on, and only unchanged results are not recorded.
A sleep ends at the next full hour at the latest, when the hourly jobs run. That also keeps the last
reading of the clock within its tolerance.
"""

from __future__ import annotations

import logging
import os
import threading
from datetime import UTC, datetime, timedelta

from django.db import Error, connection, transaction

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.observability import memory_directory
from objstore_core.django_helpers import statements
from objstore_core.jobs import sleep_state, trusted_clock
from objstore_features.backup import due as backups_due
from storage_nodes.cluster import database_disks, health

log = logging.getLogger(__name__)

AFTER_CHANGE_S, AFTER_JOB_S, CHECK_EVERY_S = 180.0, 40.0, 5.0
# By then, autovacuum and the checks of status have dirtied the pages that they are going to.
CHECKPOINT_AFTER_S = 65.0
# A longer time between two checks means that the clock was set, or the host suspended.
_MAX_STEP = timedelta(seconds=30)
_IS_IDLE = """
SELECT NOT (EXISTS (SELECT FROM job WHERE state IN ('ready', 'leased'))
         OR EXISTS (SELECT FROM segment WHERE state = 'open')
         OR EXISTS (SELECT FROM namespace)
         OR EXISTS (SELECT FROM outside_place)
         OR EXISTS (SELECT FROM copy_hold)
         OR EXISTS (SELECT FROM clock_state WHERE jumps <> '[]')
         OR store_active_since(now() - make_interval(secs => %s)))
"""


class Sleep:
    """Belongs to the dispatcher's loop."""

    def __init__(self, disk: database_disks.Watcher, *, is_allowed: bool) -> None:
        self._disk, self._is_allowed, self._home = disk, is_allowed, config().home
        self._is_announced = False
        self._check_at, self._checkpoint_at = 0.0, float("inf")
        self._busy_at = clock.monotonic()
        # During a sleep, the database's time at the last check.
        self._idle_at: datetime | None = None

    @property
    def is_asleep(self) -> bool:
        return self._idle_at is not None

    def keep(self) -> None:
        """Fall asleep or wake up. Called in each round, before the clock is observed."""
        if not self._is_allowed or clock.monotonic() < self._check_at:
            return
        if self._idle_at is not None:
            self._continue(self._idle_at)
        elif self._is_announced:  # one check after the wake-up, when the heartbeats are back
            sleep_state.withdraw()
            self._is_announced = False
        elif clock.monotonic() - self._busy_at >= AFTER_JOB_S and self._is_idle():
            self._begin()
        self._check_at = clock.monotonic() + CHECK_EVERY_S

    def wake(self) -> None:
        """End the sleep, or put the next one off."""
        self._busy_at = clock.monotonic()
        if (idle_at := self._idle_at) is not None:
            self._idle_at = None
            health.heartbeats.are_paused = False
            _record_end(idle_at)
            self._check_at = clock.monotonic() + CHECK_EVERY_S

    def close(self) -> None:
        """For a clean stop."""
        self.wake()
        if self._is_allowed:
            memory_directory.remove(self._home / "run" / "metrics")

    def _is_idle(self) -> bool:
        return (
            self._disk.has_room
            and clock.monotonic() - health.heartbeats.all_answered_at < CHECK_EVERY_S
            and statements.one(_IS_IDLE, AFTER_CHANGE_S)
            and not backups_due.needs_wal_rounds()
        )

    def _begin(self) -> None:
        now = _database_time()
        if trusted_clock.observe():
            return
        memory_directory.create(self._home / "run" / "metrics")
        self._idle_at, self._checkpoint_at = now, clock.monotonic() + CHECKPOINT_AFTER_S
        self._is_announced = health.heartbeats.are_paused = True
        sleep_state.announce()

    def _continue(self, idle_at: datetime) -> None:
        now = _database_time()
        is_on_time = idle_at <= now < min(idle_at + _MAX_STEP, _next_hour(idle_at))
        if not (is_on_time and self._is_writable() and self._is_idle()):
            self.wake()
            return
        self._idle_at = now
        sleep_state.announce()  # the connection may be a new one
        if clock.monotonic() >= self._checkpoint_at:
            self._checkpoint_at = float("inf")
            threading.Thread(target=_checkpoint, name="checkpoint", daemon=True).start()

    def _is_writable(self) -> bool:
        """The kernel refuses these without I/O if a file system is gone, shut down or read-only."""
        try:
            os.close(os.open(self._home / "postgresql" / "PG_VERSION", os.O_WRONLY))
        except OSError:
            return False
        return os.access(self._home / "run", os.W_OK)


def _record_end(idle_at: datetime) -> None:
    """Without this record, as after a kill, the sleep counts as downtime, which is safe."""
    try:
        with transaction.atomic():
            if trusted_clock.record_sleep(idle_at):
                backups_due.record_wal_idle(idle_at)
    except Error as error:
        log.warning("The end of a sleep was not recorded", extra={"why": str(error)})


def _database_time() -> datetime:
    now: datetime = statements.one("SELECT clock_timestamp()")
    return now


def _next_hour(moment: datetime) -> datetime:
    return moment.astimezone(UTC).replace(minute=0, second=0, microsecond=0) + timedelta(hours=1)


def _checkpoint() -> None:
    """PostgreSQL's own would wake the disk up to ten minutes later."""
    try:
        statements.changed("CHECKPOINT")
    except Error as error:
        log.warning("Checkpoint failed", extra={"why": str(error)})
    finally:
        connection.close()
