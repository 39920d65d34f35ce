"""A clone in progress outlasts a moment without news from the primary."""

import asyncio
import os

from objstore_core.base.config import Config
from objstore_site.failover import recloning
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.etcd import Entry
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Profile
from objstore_site.failover.site import Site
from objstore_site.hosts import joining


class Etcd:
    turn = None

    async def swap(self, key, revision, value):
        self.turn = value and Entry(value, 1)
        return True


class EndlessSource:
    def __init__(self, site, address):
        pass

    async def test_replication(self):
        pass

    async def clone(self, directory, major):
        await asyncio.Event().wait()


async def test_a_clone_is_given_up_for_another_primary_but_not_for_a_late_report(
    tmp_path, monkeypatch
):
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path)})
    joining.init(config, "127.0.0.1", "a", use_ha=False)
    site, etcd = Site.of(config), Etcd()
    monkeypatch.setattr(recloning, "Source", EndlessSource)
    monkeypatch.setattr(recloning, "_STUCK_S", -1)
    roster, recloner = site.stored_roster(), recloning.Recloner(site, etcd)

    async def is_cloning_with(name, **facts):
        primary = Report(profile=Profile(name=name, address=name), roster=roster) if name else None
        own = Report(profile=site.profile, roster=roster, has_quorum=True)
        await recloner.check(
            recloning.Observation(
                state=DatabaseState(), own=own, primary=primary, reports={}, turn=etcd.turn, **facts
            )
        )
        return recloner.is_cloning and etcd.turn is not None

    assert not await is_cloning_with("b", has_former_copy=True)
    assert "comparison.log" in recloner.activity
    assert await is_cloning_with("b")
    assert await is_cloning_with(None)
    assert await is_cloning_with("b")
    assert not await is_cloning_with("c")


async def test_a_standby_that_keeps_failing_to_start_is_cloned(tmp_path, monkeypatch):
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path)})
    joining.init(config, "127.0.0.1", "a", use_ha=False)
    site = Site.of(config)
    site.home.database.mkdir()
    (settings := site.home.database / "postgresql.conf").touch()
    monkeypatch.setattr(recloning, "Source", EndlessSource)
    monkeypatch.setattr(recloning, "_TEST_EVERY_S", 0)
    roster, recloner = site.stored_roster(), recloning.Recloner(site, Etcd())
    seen = {
        "own": Report(profile=site.profile, roster=roster, has_quorum=True, wal_lsn=9),
        "primary": Report(profile=Profile(name="b", address="b"), roster=roster),
    }

    for attempt in [0] * 10 + [1, 2, 3, 4, 5]:
        assert not recloner.is_cloning
        os.utime(settings, (attempt, attempt))
        await recloner.check(
            recloning.Observation(
                state=DatabaseState(), reports={}, turn=None, work=attempt, **seen
            )
        )

    assert recloner.is_cloning
