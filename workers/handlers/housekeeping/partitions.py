"""Prepares the coming days' partitions and drops those of days long past."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from objstore_core.base.config import config
from objstore_core.jobs.catalogue import PARTITIONS
from objstore_core.jobs.partitions import BY_DAY, drop, prepare
from objstore_core.jobs.step import Step
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(PARTITIONS)
def partitions(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One statement after the other, each in a transaction of its own."""
    upkeep = [
        *(partial(prepare, table) for table in BY_DAY),
        partial(drop, "job_done", config().jobs.keep_days),
        # What is folded is deleted row by row; the journal's days go when the journal has them.
        partial(drop, "usage_delta", 1, only_empty=True),
    ]
    for done, work in enumerate(upkeep, start=1):
        work()
        yield Step(done=done, total=len(upkeep))
