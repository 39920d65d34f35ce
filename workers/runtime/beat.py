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

from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES

log = logging.getLogger(__name__)

TICK_S = 1


# CASE and not AND, which is evaluated in any order. Families in order: two beats cannot deadlock.
QUEUE = """
SELECT name FROM unnest(%(names)s::text[], %(every_s)s::integer[]) f(name, every_s)
WHERE CASE WHEN slot_is_worth_it(name) THEN queue_slot(name, every_s) END
"""


def queue_due() -> list[str]:
    """Queue the present slot's job of every scheduled family that has none, and something to do;
    which families.
    """
    scheduled = {name: FAMILIES[name].every_s for name in sorted(FAMILIES)}
    scheduled = {name: every_s for name, every_s in scheduled.items() if every_s is not None}
    found = statements.rows(QUEUE, names=list(scheduled), every_s=list(scheduled.values()))
    return [name for (name,) in found]


class RowScheduler(Scheduler):
    """What `celery beat -S workers.runtime.beat:RowScheduler` runs; publishes nothing itself."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.max_interval = TICK_S

    def setup_schedule(self) -> None:
        """There is none in memory."""

    def tick(self, *args: Any, **options: Any) -> float:
        """Queue what is due; seconds until the next look."""
        try:
            queue_due()
        except Error as why:
            log.warning("Scheduler is waiting for the database", extra={"why": str(why)})
            connection.close()
        return TICK_S

    def close(self) -> None:
        """Nothing is kept that would have to be written down."""
        connection.close()
