"""Decides when this host's standby is checked: after each start, and after its primary was."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from time import monotonic

from objstore_core.base.isolation import python_command
from objstore_site.failover.reports import Report
from objstore_site.failover.site import Site

log = logging.getLogger("objstore_site.ha.guards")

_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 10.0, 3600.0


class StandbyScrub:
    def __init__(self, site: Site) -> None:
        self._site = site
        self._task: asyncio.Task[str | None] | None = None
        # The primary's check that the last or the running check follows.
        self._follows = 0.0
        self._pause_s, self._not_before = _FIRST_PAUSE_S, 0.0

    @property
    def is_running(self) -> bool:
        return self._task is not None

    @property
    def keeps_failing(self) -> bool:
        """Whether the attempts of more than an hour have ended without a result."""
        return self._pause_s >= _LONGEST_PAUSE_S

    def request(self) -> None:
        """Check again, although the primary has not."""
        self._follows = 0.0

    def poll(self, own: Report, primary: Report | None) -> str:
        """Start, stop or collect a check. Returns the damage that one has just found."""
        if self._task is not None and self._task.done():
            finished, self._task = self._task, None
            return self._collect(finished.result())
        if own.is_primary or own.damage:
            self._pause_s = _FIRST_PAUSE_S
        if not own.is_streaming or own.damage:
            self._follows = 0.0
            # It could delay a promotion. Otherwise it goes on, for it may have crashed the server.
            if self._task is not None and (primary is None or own.is_primary):
                self._task.cancel()
                self._task = None
        elif primary and primary.is_verified and primary.verified_at != self._follows:
            self._start(primary)
        return ""

    def _start(self, primary: Report) -> None:
        if self._task is None and monotonic() >= self._not_before:
            self._follows, self._task = primary.verified_at, asyncio.create_task(self._run())

    def _collect(self, damage: str | None) -> str:
        if damage is None:
            self._follows, self._not_before = 0.0, monotonic() + self._pause_s
            self._pause_s = min(2 * self._pause_s, _LONGEST_PAUSE_S)
            return ""
        self._pause_s = _FIRST_PAUSE_S
        if not damage:
            log.info("This host's standby has passed its check")
        return damage

    async def _run(self) -> str | None:
        """None if the check could not finish."""
        try:
            process = await asyncio.create_subprocess_exec(
                *python_command("objstore_site.failover.standby_check"),
                self._site.postgres_sockets,
                stdout=asyncio.subprocess.PIPE,
            )
        except OSError as error:
            log.warning("The standby could not be checked: %s", error)
            return None
        try:
            output, _ = await process.communicate()
        finally:
            with suppress(ProcessLookupError):
                process.kill()
        return None if process.returncode else output.decode()
