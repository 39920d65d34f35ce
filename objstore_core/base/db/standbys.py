"""Synchronous standbys of PostgreSQL: what they guarantee, and commits that wait for one."""

from __future__ import annotations

import logging
import re
from dataclasses import dataclass
from datetime import datetime

from objstore_core.base import clock
from objstore_core.base.db.pools import LISTING, Lanes
from objstore_core.base.wording import counted

log = logging.getLogger("core.db.standbys")

MAX_WAIT_S = 10.0
# A terminated commit becomes visible. Where failovers are automatic, a primary that is cut off must
# have been demoted by then, or a read could return what the next primary does not have.
MAX_WAIT_WITH_FAILOVER_S = 25.0

STANDBYS = """
    SELECT current_setting('synchronous_standby_names'),
           CASE WHEN pg_has_role('pg_read_all_stats', 'usage')
                  OR NOT EXISTS (SELECT FROM pg_stat_replication)
                THEN (SELECT count(*) FROM pg_stat_replication
                       WHERE sync_state IN ('sync', 'quorum')) END
"""
_WAITING = """
    FROM pg_stat_activity
   WHERE wait_event = 'SyncRep' AND datname = current_database() AND usename = session_user
"""
_COUNT = re.compile(r"\s*(?:(?:first|any)\s+)?([0-9]+)\s*\(", re.IGNORECASE)


@dataclass(frozen=True)
class Standbys:
    """A row of `STANDBYS`. `connected` is None when the server hides it from this role."""

    names: str
    connected: int | None

    @property
    def required(self) -> int:
        """How many standbys have flushed a commit before it is acknowledged."""
        if match := _COUNT.match(self.names):
            return int(match[1])
        return 1 if self.names.strip() else 0

    @property
    def confirmed(self) -> int:
        """How many of the required standbys are known to be connected."""
        return min(self.required, self.connected or 0)

    @property
    def blocks_writes(self) -> bool:
        return self.connected is not None and self.connected < self.required

    def describe(self) -> str:
        """The guarantee, for operators."""
        if not self.required:
            return (
                "PostgreSQL has no synchronous standby: the metadata depends on its disk, and a"
                " failover can lose acknowledged writes."
            )
        standbys = counted(self.required, "synchronous standby")
        if self.blocks_writes:
            return f"Writes fail: PostgreSQL requires {standbys} and has {self.connected}."
        text = f"Every commit waits for {standbys} (synchronous_commit=on)."
        if self.connected is None:
            text += " GRANT pg_read_all_stats to this role to see how many are connected."
        return text


class StandbyWaits:
    """Terminates this store's backends that have waited too long for a standby.

    Neither `statement_timeout` nor a closed socket ends such a wait, so the backends would pile up
    until reads get no connection. Terminating, unlike cancelling, makes the client see a lost
    connection, so it never acknowledges the commit.
    """

    def __init__(self, lanes: Lanes, max_wait_s: float = MAX_WAIT_S) -> None:
        self._lanes = lanes
        self._max_wait_s = max_wait_s
        self._first_seen: dict[tuple[int, datetime | None], float] = {}

    async def end_overdue(self) -> bool:
        """Call periodically. Returns whether any commit has been waiting since the last call."""
        now, earlier = clock.monotonic(), self._first_seen
        rows = await self._lanes.fetch(LISTING, f"SELECT pid, query_start {_WAITING}")
        self._first_seen = {row: earlier.get(row, now) for row in rows}
        for backend, since in self._first_seen.items():
            if now - since >= self._max_wait_s:
                log.warning("No standby confirmed a commit; terminating backend %d", backend[0])
                await self._lanes.fetch(
                    LISTING,
                    f"SELECT pg_terminate_backend(pid) {_WAITING}"
                    " AND pid = %s AND query_start IS NOT DISTINCT FROM %s",
                    backend,
                )
        return not earlier.keys().isdisjoint(self._first_seen)
