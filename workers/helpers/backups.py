"""Running one round of a backup job."""

from __future__ import annotations

import logging
from collections.abc import Callable

from objstore_core.base.errors import LeaseLost, StoreError
from objstore_core.base.io import deadline
from objstore_core.jobs.step import NotYet
from objstore_features.backup import local_trash
from objstore_features.backup.destinations.base import Check
from workers.runtime import stopping
from workers.runtime.context import Context

log = logging.getLogger(__name__)


def run_round(work: Callable[[Check], object], context: Context) -> None:
    """Run `work` until it ends, the lease is lost or the worker stops.

    An expected failure does not fail the job, because a failed job would hold up the schedule. It
    is recorded in the backup's status, and the next round tries again.
    """

    def check() -> None:
        context.check()
        if stopping.is_requested():
            raise NotYet("the worker is stopping", after_s=5.0)

    try:
        with deadline.cut_short_when(stopping.is_requested), local_trash.as_scratch_space():
            work(check)
    except LeaseLost:
        raise
    except (StoreError, OSError) as error:
        log.error("Database backup failed", extra={"why": str(error)})
