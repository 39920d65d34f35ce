"""Copies the counts of daily traffic to the journal, and deletes those that have expired."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.jobs.catalogue import DAILY_TRAFFIC
from objstore_core.jobs.step import Step
from objstore_features.activity import daily
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(DAILY_TRAFFIC)
def daily_traffic(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    done = 0
    for work in (daily.journal_counts, daily.expire):
        # Not until none is left: a busy bucket's row changes again every few seconds.
        while (count := work()) == daily.BATCH:
            done += count
            yield Step(done=done)
