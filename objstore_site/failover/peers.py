"""The exchange of reports between agents, which spreads the roster and shows who is up."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable
from time import monotonic

import aiohttp
import msgspec

from objstore_site.failover.reports import Report, agent_url
from objstore_site.failover.roster import Profile

log = logging.getLogger("objstore_site.ha.peers")

_FRESH_S = 5.0
_TIMEOUT = aiohttp.ClientTimeout(total=2)


class Peers:
    def __init__(self, session: aiohttp.ClientSession, on_report: Callable[[Report], None]) -> None:
        self._session = session
        self._on_report = on_report
        self._reports: dict[str, tuple[float, Report]] = {}
        self._asking: dict[str, asyncio.Task[None]] = {}

    def fresh(self) -> dict[str, Report]:
        """The last reports of the hosts that are up, by name."""
        oldest = monotonic() - _FRESH_S
        self._reports = {name: pair for name, pair in self._reports.items() if pair[0] > oldest}
        return {name: report for name, (_, report) in self._reports.items()}

    def record(self, report: Report) -> None:
        self._reports[report.profile.name] = (monotonic(), report)
        self._on_report(report)

    async def exchange(self, own: Report, others: Iterable[Profile], *, wait_s: float) -> None:
        """Send this host's report. Answers that take longer than `wait_s` count when they come."""
        body, started = msgspec.json.encode(own), []
        for profile in others:
            if profile.name not in self._asking:
                self._asking[profile.name] = asyncio.create_task(self._ask(profile, body))
                started.append(self._asking[profile.name])
        if started:
            await asyncio.wait(started, timeout=wait_s)

    async def _ask(self, profile: Profile, body: bytes) -> None:
        url = f"{agent_url(profile)}/exchange"
        try:
            async with self._session.post(
                url, data=body, timeout=_TIMEOUT, raise_for_status=True
            ) as response:
                report = msgspec.json.decode(await response.read(), type=Report)
        except (aiohttp.ClientError, OSError, TimeoutError, msgspec.DecodeError) as error:
            log.debug("%s does not answer: %r", profile.name, error)
            if isinstance(getattr(error, "os_error", None), ConnectionRefusedError):
                self._forget(profile)
        else:
            self.record(report)
        finally:
            del self._asking[profile.name]

    def _forget(self, profile: Profile) -> None:
        """Unless the host has announced another place, where it may well be running."""
        _, last = self._reports.get(profile.name, (0, None))
        if last is not None and agent_url(last.profile) == agent_url(profile):
            del self._reports[profile.name]
