"""How commands talk to the agents and to Patroni."""

from __future__ import annotations

import socket
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import msgspec
import urllib3

from objstore_core.base.errors import InvalidRequest
from objstore_site.failover import certificates
from objstore_site.failover.members import patroni_url
from objstore_site.failover.reports import CANNOT_PAUSE, Report, agent_url
from objstore_site.failover.roster import Host, Profile, Roster
from objstore_site.failover.site import Site

_NO_ANSWER = "does not answer at"


class Agents:
    def __init__(self, site: Site) -> None:
        self._site = site
        self._pool = urllib3.PoolManager(
            ssl_context=certificates.client_context(site.membership, site.rotation),
            assert_hostname=False,
        )

    def call(
        self, host: Profile, operation: str, argument: object = None, *, timeout_s: float = 10
    ) -> Report:
        """Raises `InvalidRequest` if the agent refuses or does not answer."""
        answer = self._post(host, f"{agent_url(host)}/{operation}", argument, timeout_s)
        return msgspec.json.decode(answer, type=Report)

    def survey(self, also: Iterable[Profile] = ()) -> tuple[Roster, dict[str, Report]]:
        """The newest roster that any host has, and the reports of those that answer, by name."""
        roster = self._site.stored_roster()
        reports: dict[str, Report] = {}
        asked: set[str] = set()
        while True:
            known = [host.profile for host in self._site.located(roster).hosts]
            new = {agent_url(one): one for one in [*known, *also] if agent_url(one) not in asked}
            if not new:
                return roster, reports
            asked |= set(new)
            with ThreadPoolExecutor(16) as threads:
                for report in filter(None, threads.map(self._report, new.values())):
                    reports[report.profile.name] = report
                    roster = report.roster if report.roster.is_newer_than(roster) else roster

    def obstacle_to_pause(self, reports: dict[str, Report], *, must_answer: bool = False) -> str:
        """Why one of these hosts could not pause; empty if none says so."""
        for report in reports.values():
            try:
                self.call(report.profile, "test-home", timeout_s=4)
            except InvalidRequest as error:
                # Other errors come from an earlier release, which has no such test.
                if CANNOT_PAUSE in error.message or (must_answer and _NO_ANSWER in error.message):
                    return f"{error.message} Correct that first."
        return ""

    def switch_over(self, primary: Host, successor: str | None = None) -> None:
        """Have Patroni hand the primary's role to a standby, and wait for it.

        Name no successor that runs 0.5.0 or older, which would take over even if it lacked commits.
        """
        url = f"{patroni_url(primary.address)}/switchover"
        self._post(primary.profile, url, {"leader": primary.name, "candidate": successor}, 60)

    def _report(self, host: Profile) -> Report | None:
        with suppress(InvalidRequest):
            return self.call(host, "report", timeout_s=4)
        return None

    def _post(self, host: Profile, url: str, argument: object, timeout_s: float) -> bytes:
        timeout = urllib3.Timeout(connect=3, read=timeout_s)
        try:
            answer = self._pool.request(
                "POST", url, body=msgspec.json.encode(argument), timeout=timeout, retries=False
            )
        except urllib3.exceptions.HTTPError:
            raise InvalidRequest(f"{host.name} {_NO_ANSWER} {url}.") from None
        if answer.status != 200:
            raise InvalidRequest(f"{host.name}: {answer.data.decode(errors='replace')[:300]}")
        return answer.data


def primary_of(roster: Roster, reports: dict[str, Report]) -> Host | None:
    """The host whose database takes writes, which is also the coordinator."""
    for name, report in reports.items():
        has_lease = report.has_quorum or not roster.is_ha
        if report.is_primary and has_lease and report.roster.epoch == roster.epoch:
            return roster.find(name)
    return None


def offers_drives(host: Profile) -> bool:
    """Whether its node port takes connections."""
    try:
        socket.create_connection((host.address, host.node_port), 2).close()
    except OSError:
        return False
    return True
