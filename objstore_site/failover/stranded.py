"""Keeps a standby that cannot follow the primary until the two copies have been compared.

A standby gets only WAL that its primary has flushed. If it has commits that the present primary
lacks, these were probably acknowledged, unlike the last ones of a former primary. So Patroni never
rewinds it, and it is cloned only after `recovery/stranded_changes.py` has run.

A member is awaited if `awaited_members.py` has recorded it. It is then always compared, even a
former primary, and Patroni lets it stream only afterwards.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from enum import StrEnum
from time import monotonic

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably, sync_directory
from objstore_core.base.isolation import python_command
from objstore_site.failover import clones, pending_mark
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.guards import Condition
from objstore_site.failover.reports import Report
from objstore_site.failover.site import Site

log = logging.getLogger("objstore_site.ha.guards")

CHECK = "objstore_site.failover.stranded_check"

# Longer than a standby needs to find a new primary.
_STRANDED_AFTER_S = 8.0
# An awaited one does not look for it, and only has to finish its own WAL.
_REPLAYED_AFTER_S = 2.0
_RETRY_AFTER_S, _COMPARISON_S = 10.0, 1800.0
# How long a copy that does not answer is expected to start.
_STARTS_WITHIN_S = 60.0


class Step(StrEnum):
    """The argument of `stranded_check.py`."""

    STANDBY = "standby"
    FORMER_COPY = "former-copy"
    MARK = "mark"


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
        # Whether the copy is awaited and has not been compared; None while that is unknown.
        self._is_unresolved: bool | None = None
        self._marking: asyncio.Task[str] | None = None
        self._mark_at = 0.0

    async def record(self, state: DatabaseState) -> None:
        """Keep the files up to date."""
        file, awaited = self._site.standby_file, self._site.awaited_file
        if self._is_unresolved and not strict_paths.exists(awaited):
            await asyncio.to_thread(replace_durably, awaited, "")
        elif self._is_unresolved is False and state.received_lsn:
            awaited.unlink(missing_ok=True)
        if state.is_streaming and not strict_paths.exists(file):
            await asyncio.to_thread(replace_durably, file, "")
        elif state.is_primary:
            clones.unmark(self._site)  # every clone of it would have the mark
            if strict_paths.exists(file):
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
        is_suspect = is_suspect and (is_awaited or strict_paths.exists(self._site.standby_file))
        is_lost = self._silent.duration_s(not state.received_lsn) > _STARTS_WITHIN_S
        subject = (own.wal_lsn, primary.wal_timeline if primary else 0)
        self.awaits_comparison = is_suspect and not is_lost and subject != self._compared
        is_compared = is_awaited and is_suspect and subject == self._compared
        self._is_unresolved = (is_awaited and not is_compared) if own.has_quorum else None
        self.is_cleared = is_compared and not self._must_stay_awaited(primary)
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
            self._comparing, self._task = subject, asyncio.create_task(self._run(Step.STANDBY))

    def mark_drives(self, primary: Report, reports: Mapping[str, Report]) -> None:
        """Start to write the pending mark, if there is one and it is due."""
        if monotonic() < self._mark_at or any(
            task and not task.done() for task in (self._task, self._marking)
        ):
            return
        if (pending := pending_mark.read(self._site)) and pending.is_due(primary, reports):
            self._mark_at = monotonic() + _RETRY_AFTER_S
            self._marking = asyncio.create_task(self._run(Step.MARK))

    def _must_stay_awaited(self, primary: Report | None) -> bool:
        """The hold passes to a drive's mark first, unless commits wait for this standby."""
        pending = pending_mark.read(self._site)
        is_unmarked = pending is not None and not pending.is_journaled
        is_needed = primary is not None and not primary.standbys
        return clones.is_kept(self._site) or (is_unmarked and not is_needed)

    async def _run(self, step: Step) -> str:
        """Returns why it did not finish, if it did not."""
        try:
            process = await asyncio.create_subprocess_exec(
                *python_command(CHECK), step, stdout=asyncio.subprocess.PIPE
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


def _is_behind_another(own: Report, reports: Mapping[str, Report]) -> bool:
    """The longer copy goes first, because the journal has no room for changes in between."""
    return any(
        one.awaits_comparison and one.wal_timeline == own.wal_timeline and one.wal_lsn > own.wal_lsn
        for one in reports.values()
    )
