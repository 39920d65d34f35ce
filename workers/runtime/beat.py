"""Celery beat whose schedule is the job catalogue and whose memory is the database.

Each tick queues the job of every scheduled family's present slot, if it would find anything to do.
A row keyed (family, slot) can be made once: a second beat, or one restarted, is harmless. Intervals
are rows an operator may change.
"""

from __future__ import annotations

import logging
from typing import Any

from celery.beat import Scheduler
from django.db import Error, connection

from workers.runtime.slots import FULL_TICK_S, TICK_S, Ticker, queue_due

__all__ = ["FULL_TICK_S", "TICK_S", "RowScheduler", "Ticker", "queue_due"]

log = logging.getLogger(__name__)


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
