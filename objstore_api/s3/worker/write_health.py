"""Notices a gateway worker whose uploads keep failing although the cluster is healthy."""

from __future__ import annotations

import asyncio
import logging
from time import monotonic

import psycopg

from objects.services.reports.readiness import Readiness
from objstore_core.base.config import config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.db.standbys import MAX_WAIT_S, MAX_WAIT_WITH_FAILOVER_S, StandbyWaits
from objstore_core.base.errors import QuorumNotMet, RequestStalled, StoreError

log = logging.getLogger("s3.worker.write_health")

MIN_FAILURES = 3
_CHECK_EVERY_S = 2.0


class WriteHealth:
    """Consecutive failed uploads. Small and large ones take different paths and count apart."""

    def __init__(self, min_duration_s: float) -> None:
        self._min_duration_s = min_duration_s
        # By whether the uploads were large: how many failed, and when the first did.
        self._failures: dict[bool, tuple[int, float]] = {}
        self.is_failing = False

    def record(self, error: StoreError | None, *, is_large: bool) -> None:
        """Count a finished upload. Errors that the client caused count neither way."""
        if error is None:
            if self._failures.pop(is_large, None):
                self.is_failing = False
        elif isinstance(error, RequestStalled | QuorumNotMet):
            now = monotonic()
            count, since = self._failures.get(is_large, (0, now))
            self._failures[is_large] = (count + 1, since)
            if count + 1 >= MIN_FAILURES and now - since >= self._min_duration_s:
                self.is_failing = True

    async def wait_until_broken(self, lanes: Lanes, readiness: Readiness) -> None:
        """Return once failures persist that neither the database nor the drives explain.

        Meanwhile, end the commits that wait too long for a standby.
        """
        fails_over = config().database.hosts_file is not None
        standby_waits = StandbyWaits(lanes, MAX_WAIT_WITH_FAILOVER_S if fails_over else MAX_WAIT_S)
        while True:
            await asyncio.sleep(_CHECK_EVERY_S)
            try:
                is_explained = await standby_waits.end_overdue()
            except (StoreError, psycopg.Error) as error:
                log.warning("Cannot check for commits that wait for a standby: %s", error)
                is_explained = True
            if self._failures and (is_explained or await readiness.storage_problem()):
                self._failures.clear()
                self.is_failing = False
            if self.is_failing:
                return
