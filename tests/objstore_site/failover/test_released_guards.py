"""`Fence` and `Recloner` take the calls of release 0.3.0."""

from types import SimpleNamespace

import pytest

from objstore_site.failover import guards, released_guards
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Profile, Roster

ROSTER = Roster(is_ha=True, anchor="", hosts=())


class Patroni:
    def __init__(self):
        self.calls = []

    async def is_alive(self):
        return True

    async def call(self, method, path, body):
        self.calls.append(path)


@pytest.fixture(autouse=True)
def slow_rounds(monkeypatch):
    monkeypatch.setattr(guards, "monotonic", iter(range(0, 1000, 20)).__next__)


async def test_the_fence_stops_a_primary_once_another_leads(monkeypatch):
    site, stopped = SimpleNamespace(name="a"), []
    monkeypatch.setattr(released_guards, "stop_primary", stopped.append)
    fence = guards.Fence(site, Patroni())
    await fence.check(ROSTER, DatabaseState(is_primary=True), "a")
    assert stopped == []
    await fence.check(ROSTER, DatabaseState(is_primary=True), "b")
    assert stopped == [site]


async def test_the_recloner_asks_patroni_for_a_clone_once_the_wal_is_gone():
    patroni = Patroni()
    recloner = guards.Recloner(patroni)
    primary = Report(profile=Profile(name="b", address="b"), roster=ROSTER, oldest_wal_lsn=9)
    for _ in range(2):
        await recloner.check(DatabaseState(received_lsn=5), primary)
    assert patroni.calls == ["/reinitialize"]
