"""Celery beat whose schedule is the job catalogue and whose memory is the database.

Each tick queues the job of every scheduled family's present slot, if it would find anything to do.
A row keyed (family, slot) can be made once: a second beat, or one restarted, is harmless. Intervals
are rows an operator may change.
"""

from __future__ import annotations

import json
import logging
from typing import Any

from celery.beat import Scheduler
from django.db import Error, connection

from objstore_core.base import clock
from objstore_core.base.compat import released_name
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES
from objstore_features.backup import due as backups_due

log = logging.getLogger(__name__)

TICK_S = 1
# Job types with at least this interval are examined only this often.
FULL_TICK_S = 15

_QUEUE = "SELECT queue_slots(%s::jsonb, %s::jsonb, %s)"


def queue_due(*, only_frequent: bool = False) -> list[str]:
    """Queue the present slot's job of every scheduled family that has none, and something to do;
    which families.
    """
    intervals = {name: one.every_s for name, one in FAMILIES.items() if one.every_s is not None}
    settings = {} if only_frequent else _settings()
    found = statements.rows(_QUEUE, json.dumps(intervals), json.dumps(settings), FULL_TICK_S)
    return [name for (name,) in found]


def _settings() -> dict[str, float | bool]:
    jobs = config().jobs
    return {
        "trash_s": jobs.trash_s,
        "compact_after_s": jobs.compact_after_s,
        "backup_is_due": backups_due.has_work(),
    }


class Ticker:
    """Queues what is due, at most once in each second of the clock."""

    def __init__(self) -> None:
        self._second = 0

    def tick(self) -> None:
        before, self._second = self._second, int(clock.timestamp())
        if self._second != before:
            queue_due(only_frequent=before // FULL_TICK_S == self._second // FULL_TICK_S)


class RowScheduler(Scheduler):
    """What `celery beat -S workers.runtime.beat:RowScheduler` runs; publishes nothing itself."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.max_interval = TICK_S
        self._ticker = Ticker()

    def setup_schedule(self) -> None:
        """There is none in memory."""

    def tick(self, *args: Any, **options: Any) -> float:
        """Queue what is due; seconds until the next look."""
        try:
            self._ticker.tick()
        except Error as why:
            log.warning("Scheduler is waiting for the database", extra={"why": str(why)})
            connection.close()
        return TICK_S

    def close(self) -> None:
        """Nothing is kept that would have to be written down."""
        connection.close()


def __getattr__(name: str) -> object:
    return released_name(__name__, name, {"objstore_compat.constants": ["QUEUE"]})
