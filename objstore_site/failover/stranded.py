"""Keeps a standby that cannot follow the primary until the two copies have been compared.

A standby gets only WAL that its primary has flushed. If it has commits that the present primary
lacks, these were probably acknowledged, unlike the last ones of a former primary. So Patroni never
rewinds it, and it is cloned only after `recovery/stranded_changes.py` has run.

A member is awaited if `absent_standbys.py` has recorded it. It is then always compared, even a
former primary, and Patroni lets it stream only afterwards.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from time import monotonic

from objstore_core.base.io.files import replace_durably, sync_directory
from objstore_core.base.isolation import python_command
from objstore_site.failover import clones
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.guards import Condition
from objstore_site.failover.reports import Report
from objstore_site.failover.site import Site

log = logging.getLogger("objstore_site.ha.guards")

# Longer than a standby needs to find a new primary.
_STRANDED_AFTER_S = 8.0
# An awaited one does not look for it, and only has to finish its own WAL.
_REPLAYED_AFTER_S = 2.0
_RETRY_AFTER_S, _COMPARISON_S = 10.0, 1800.0
# How long its changes wait for a silent host, without which the cluster does not merge by itself.
_HOSTS_WITHIN_S = 300.0
# How long a copy that does not answer is expected to start.
_STARTS_WITHIN_S = 60.0


class StrandedStandby:
    def __init__(self, site: Site) -> None:
        self._site = site
        # Whether the copy may have commits of its own, so that nothing must replace it yet.
        self.awaits_comparison = False
        # Whether it is awaited, and a comparison has found that it has no changes of its own.
        self.is_cleared = False
        # Why the last comparison did not finish.
        self.failure = ""
        self._stranded, self._silent = Condition(), Condition()
        self._task: asyncio.Task[str] | None = None
        # The end of this copy's WAL and the primary's timeline, when they were last compared.
        self._compared: tuple[int, int] | None = None
        self._comparing = (0, 0)
        self._not_before = 0.0
        self._replayed_lsn = 0

    async def record(self, state: DatabaseState) -> None:
        """Keep the files up to date."""
        file = self._site.standby_file
        if state.is_streaming and not file.exists():
            await asyncio.to_thread(replace_durably, file, "")
        elif state.is_primary:
            clones.unmark(self._site)  # every clone of it would have the mark
            if file.exists():
                file.unlink()
                await asyncio.to_thread(sync_directory, file.parent)

    def poll(
        self,
        state: DatabaseState,
        own: Report,
        primary: Report | None,
        reports: Mapping[str, Report],
        *,
        is_awaited: bool,
    ) -> None:
        """Start or collect a comparison."""
        if self._task is not None and self._task.done():
            self.failure, self._task = self._task.result(), None
            self._compared = None if self.failure else self._comparing
            self._not_before = monotonic() + _RETRY_AFTER_S
        is_suspect = not (state.is_primary or state.is_streaming or own.damage) and own.wal_lsn > 0
        is_suspect = is_suspect and (is_awaited or self._site.standby_file.exists())
        is_lost = self._silent.duration_s(not state.received_lsn) > _STARTS_WITHIN_S
        subject = (own.wal_lsn, primary.wal_timeline if primary else 0)
        self.awaits_comparison = is_suspect and not is_lost and subject != self._compared
        is_compared = is_awaited and is_suspect and subject == self._compared
        self.is_cleared = is_compared and not clones.is_kept(self._site)
        if not self.awaits_comparison:
            self.failure = ""
        has_replayed = 0 < state.received_lsn == self._replayed_lsn
        self._replayed_lsn = state.received_lsn
        is_ready = self.awaits_comparison and primary is not None and has_replayed
        wait_s = _REPLAYED_AFTER_S if is_awaited else _STRANDED_AFTER_S
        waited_s = self._stranded.duration_s(is_ready)
        if primary is None or waited_s <= wait_s or self._task is not None:
            return
        if monotonic() >= self._not_before and not _is_behind_another(own, reports):
            marks = _marks(primary, reports, waited_s)
            self._comparing, self._task = subject, asyncio.create_task(self._compare(marks))

    async def _compare(self, marks: int) -> str:
        """Returns why it did not finish, if it did not."""
        try:
            process = await asyncio.create_subprocess_exec(
                *python_command("objstore_site.failover.stranded_check"),
                str(marks),
                stdout=asyncio.subprocess.PIPE,
            )
            try:
                async with asyncio.timeout(_COMPARISON_S):
                    output = (await process.communicate())[0].decode().strip()
            finally:
                with suppress(ProcessLookupError):
                    process.kill()
        except OSError as error:
            return str(error) or "It took too long."
        if process.returncode:
            return output or "See logs/agent.log."
        if output:
            log.warning("%s", output)
        return ""


def _marks(primary: Report, reports: Mapping[str, Report], waited_s: float) -> int:
    """Two marks stop the store until it has merged, which needs every host.

    And no node can register until the primary has a standby, which this host becomes afterwards.
    """
    if not any(one.is_streaming for one in primary.standbys):
        return 1
    if all(host.name in reports for host in primary.roster.hosts):
        return 2
    return int(waited_s > _HOSTS_WITHIN_S)


def _is_behind_another(own: Report, reports: Mapping[str, Report]) -> bool:
    """The longer copy goes first, because the journal has no room for changes in between."""
    return any(
        one.awaits_comparison and one.wal_timeline == own.wal_timeline and one.wal_lsn > own.wal_lsn
        for one in reports.values()
    )
