"""Tests of everything that a failover would need, made by each member while all is well."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from time import monotonic

import aiohttp

from objstore_site.failover.etcd import LEADER, Etcd, EtcdError
from objstore_site.failover.guards import Patroni
from objstore_site.failover.members import ETCD_PEER_PORT, PATRONI_PORT, peer_url
from objstore_site.failover.reports import Health, Report
from objstore_site.failover.roster import Host, Role, Roster
from objstore_site.home.membership import POSTGRES_PORT

_TIMEOUT_S = 4.0
# A test that has passed counts for this long, so that one slow answer raises no alarm.
_VALID_S = 10.0
_FAILURES = (EtcdError, aiohttp.ClientError, OSError, TimeoutError, ValueError)

# Raises if there is no answer, and returns a sentence if the answer shows a fault.
_Test = Callable[[], Awaitable[str | None]]


def _is_untested(report: Report | None) -> bool:
    """A member of an earlier release does not test itself."""
    return report is not None and report.health is None


class Prober:
    """Tests this member's etcd and Patroni, and its connections to the other members."""

    def __init__(self, name: str, session: aiohttp.ClientSession) -> None:
        self._name, self._session = name, session
        # By the host, and the sentence that says that the test has no answer.
        self._passed_at: dict[tuple[str, str], float] = {}
        self._findings: dict[tuple[str, str], str] = {}
        self._etcd_seen: dict[str, object] = {}
        self._etcd_versions: dict[str, str] = {}
        self._postgres_version = ""
        self._needs_restart = False

    def health(self, roster: Roster, reports: Mapping[str, Report], activity: str) -> Health:
        """What has not been tested yet is a fault."""
        faults: dict[str, str] = {}
        for key in self._plan(roster, reports):
            if monotonic() - self._passed_at.get(key, -_VALID_S) >= _VALID_S:
                faults.setdefault(key[0], self._findings.get(key) or key[1])
        return Health(
            faults=faults,
            activity=activity,
            etcd_versions=dict(self._etcd_versions),
            postgres_version=self._postgres_version,
            needs_restart=self._needs_restart,
        )

    async def probe(self, roster: Roster, reports: Mapping[str, Report]) -> bool:
        """Run every test once, and return whether all passed."""
        tests = self._plan(roster, reports)
        tested = {
            name for name, _ in tests if name == self._name or _is_untested(reports.get(name))
        }
        self._etcd_versions = {
            name: text for name, text in self._etcd_versions.items() if name in tested
        }
        return all(await asyncio.gather(*(self._run(key, test) for key, test in tests.items())))

    def _plan(self, roster: Roster, reports: Mapping[str, Report]) -> dict[tuple[str, str], _Test]:
        tests: dict[tuple[str, str], _Test] = {}
        own = roster.find(self._name)
        if not (roster.is_ha and own and own.is_member) or roster.recovering:
            return tests
        for host in roster.members:
            name = host.name
            if host is own or _is_untested(reports.get(name)):
                if host.role is Role.VOTER:
                    silent = f"The etcd on {name} does not answer, or has no leader."
                    tests[name, silent] = partial(self._test_etcd, host)
                silent = f"Patroni on {name} does not answer, or does not reach etcd."
                tests[name, silent] = partial(self._test_patroni, host, roster)
            if host is not own and len(roster.members) > 2:
                ports = [PATRONI_PORT, POSTGRES_PORT, *([ETCD_PEER_PORT] if host.runs_etcd else [])]
                for port in ports:
                    silent = f"{self._name} gets no answer from port {port} of {name}."
                    tests[name, silent] = partial(self._test_port, host, port)
        return tests

    async def _run(self, key: tuple[str, str], test: _Test) -> bool:
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                finding = await test()
        except _FAILURES:
            self._findings.pop(key, None)
            return False
        self._findings[key] = finding or ""
        if finding:
            self._passed_at.pop(key, None)
        else:
            self._passed_at[key] = monotonic()
        return not finding

    async def _test_etcd(self, host: Host) -> str | None:
        etcd = Etcd(self._session)
        etcd.use([host.address])
        status = await etcd.status()
        self._etcd_versions[host.name] = status.version
        # With an alarm, such as NOSPACE, etcd still answers reads but elects no primary.
        if status.alarms:
            return f"The etcd on {host.name} takes no writes: {status.alarms[0].strip()}."
        await etcd.read(LEADER)
        return None

    async def _test_patroni(self, host: Host, roster: Roster) -> str | None:
        status = json.loads(await Patroni(self._session, host.address).call("GET", "/patroni"))
        if host.name == self._name:
            major, minor = divmod(status.get("server_version", 0), 10_000)
            self._postgres_version = f"{major}.{minor}" if major else ""
            self._needs_restart = bool(status.get("pending_restart"))
        # Its REST API answers from another thread, even while its main loop hangs.
        seen = status.get("dcs_last_seen")
        before, self._etcd_seen[host.name] = self._etcd_seen.get(host.name, seen), seen
        if seen == before:
            raise TimeoutError
        if roster.may_lead(host) and status.get("tags", {}).get("nofailover"):
            return f"Patroni on {host.name} is not yet allowed to promote its standby."
        if status.get("xlog", {}).get("paused"):
            return f"The standby on {host.name} has paused its replay."
        return None

    async def _test_port(self, host: Host, port: int) -> None:
        if port == ETCD_PEER_PORT:  # it logs a warning for a connection without a request
            url = f"{peer_url(host.address)}/version"
            async with self._session.get(url, raise_for_status=True) as response:
                await response.read()
        elif port == PATRONI_PORT:
            await Patroni(self._session, host.address).call("GET", "/liveness")
        else:
            _, writer = await asyncio.open_connection(host.address, port)
            writer.close()
