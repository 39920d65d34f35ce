"""`guards.Fence` and `guards.Recloner` as release 0.3.0 offered them to other programs.

The agent uses those of `fencing.py` and `recloning.py`, which are safer.
"""

from __future__ import annotations

import logging

from objstore_site.failover.database import DatabaseState
from objstore_site.failover.fencing import stop_primary
from objstore_site.failover.guards import Condition, Patroni
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site

log = logging.getLogger("objstore_site.ha.guards")

# It ends before another host can be promoted, which takes a lease of 20 s.
_PATRONI_SILENT_S = 13.0
# Patroni has this long to demote a primary once another host holds the lease.
_DEPOSED_S = 3.0
# How long a standby may fail to stream before it is cloned again: if the WAL that it needs is
# known to be gone, and otherwise.
_WAL_GONE_S = 10.0
_STUCK_S = 900.0


class Fence:
    """Stops a primary whose Patroni hangs, before it could serve stale reads."""

    def __init__(self, site: Site, patroni: Patroni) -> None:
        self._site = site
        self._patroni = patroni
        self._silent, self._deposed = Condition(), Condition()

    async def check(self, roster: Roster, state: DatabaseState, leader: str) -> None:
        has_rivals = state.is_primary and not roster.anchor
        is_deposed = has_rivals and leader not in ("", self._site.name)
        is_silent = has_rivals and not await self._patroni.is_alive()
        deposed_s, silent_s = (
            self._deposed.duration_s(is_deposed),
            self._silent.duration_s(is_silent),
        )
        if deposed_s >= _DEPOSED_S or silent_s >= _PATRONI_SILENT_S:
            stop_primary(self._site)


class Recloner:
    """Has Patroni erase and clone a standby that can no longer catch up with a running primary."""

    def __init__(self, patroni: Patroni) -> None:
        self._patroni = patroni
        self._stalled = Condition()
        self._lsn = 0

    async def check(self, state: DatabaseState, primary: Report | None) -> None:
        is_stalled = (
            not (state.is_primary or state.is_streaming) and state.received_lsn == self._lsn
        )
        self._lsn = state.received_lsn
        stalled_s = self._stalled.duration_s(primary is not None and is_stalled)
        is_wal_gone = primary is not None and 0 < state.received_lsn < primary.oldest_wal_lsn
        if stalled_s > (_WAL_GONE_S if is_wal_gone else _STUCK_S):
            self._stalled.duration_s(False)
            # Patroni refuses this while it is cloning or rewinding.
            await self._patroni.call("POST", "/reinitialize", {})
            log.warning("This standby cannot catch up, so it is cloned again")
