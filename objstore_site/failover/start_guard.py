"""Keeps a member's Patroni from starting while that could lose acknowledged commits."""

from __future__ import annotations

from collections.abc import Mapping

from objstore_core.base.io import strict_paths
from objstore_site.failover import awaited_members, succession
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.etcd import Entry, Etcd
from objstore_site.failover.reports import Report
from objstore_site.failover.site import Site


class StartGuard:
    def __init__(self, site: Site, etcd: Etcd) -> None:
        self._site, self._etcd = site, etcd
        # A copy can go back in time only while its host is stopped.
        self._has_database_run = False

    def observe(self, state: DatabaseState) -> None:
        self._has_database_run = self._has_database_run or bool(state.received_lsn)

    def holds_patroni(self, keys: Mapping[str, Entry], reports: Mapping[str, Report]) -> bool:
        name, data = self._site.name, self._site.home.database
        is_standby = strict_paths.exists(data / "standby.signal")
        if succession.would_lose_commits(name, keys, reports, is_standby=is_standby):
            return True
        return not self._has_database_run and (
            succession.lacks_recorded_wal(name, keys, reports, data)
            or bool(awaited_members.unrecorded(name, keys, reports))
        )

    async def record_awaited(
        self, keys: Mapping[str, Entry], reports: Mapping[str, Report]
    ) -> None:
        """Record the members that may have commits which this one has lost."""
        if not self._has_database_run and (
            names := awaited_members.unrecorded(self._site.name, keys, reports)
        ):
            await awaited_members.record(self._etcd, keys, names)
