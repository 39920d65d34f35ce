"""Queues the periodic jobs that are due, for Celery beat or for the dispatcher."""

from __future__ import annotations

import json

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs import sleep_state
from objstore_core.jobs.catalogue import FAMILIES
from objstore_features.backup import due as backups_due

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
        "is_asleep": sleep_state.is_asleep(),
    }


class Ticker:
    """Queues what is due, at most once in each second of the clock."""

    def __init__(self) -> None:
        self._second = 0

    def tick(self) -> None:
        before, self._second = self._second, int(clock.timestamp())
        if self._second != before:
            queue_due(only_frequent=before // FULL_TICK_S == self._second // FULL_TICK_S)
