"""A standby that cannot follow is replaced only after it was compared with the primary."""

import asyncio

import pytest
from msgspec.structs import replace

from objstore_core.base.config import Config
from objstore_site.failover import clones, guards, pending_mark, recloning, stranded
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.reports import Report, Standby
from objstore_site.failover.roster import Profile
from objstore_site.failover.site import Site
from objstore_site.hosts import joining
from tests.objstore_site.failover.test_recloning import EndlessSource, Etcd

STREAMING = DatabaseState(is_streaming=True, received_lsn=9)
STUCK = DatabaseState(received_lsn=9)
STANDBY = Standby(name="c", is_streaming=True, is_synchronous=True, lag_bytes=0, lag_s=0)


class Member:
    def __init__(self, site, monkeypatch):
        self.site, self.now, self.outcomes, self.steps = site, 0.0, [], []
        for module in (stranded, guards, recloning):
            monkeypatch.setattr(module, "monotonic", lambda: self.now)
        has_begun = self.has_begun_to_clone = asyncio.Event()

        class Source(EndlessSource):
            async def clone(self, *arguments):
                has_begun.set()
                await super().clone(*arguments)

        monkeypatch.setattr(recloning, "Source", Source)
        self.standby = stranded.StrandedStandby(site)
        self.recloner = recloning.Recloner(site, etcd := Etcd())
        self.etcd, self.standby._run = etcd, self.compare
        roster = site.stored_roster()
        self.own = Report(profile=site.profile, roster=roster, has_quorum=True, wal_lsn=9)
        self.primary = Report(profile=Profile(name="b", address="b"), roster=roster)

    async def compare(self, step):
        self.steps.append(step)
        return self.outcomes.pop(0) if self.outcomes else "The drives do not answer."

    async def run(self, state, seconds, *others, is_awaited=False):
        for _ in range(seconds):
            self.now += 1
            reports = dict(enumerate(others))
            self.standby.poll(state, self.own, self.primary, reports, is_awaited=is_awaited)
            await self.standby.record(state)
            own = replace(self.own, awaits_comparison=self.standby.awaits_comparison)
            seen = {"own": own, "primary": self.primary, "reports": {}, "turn": self.etcd.turn}
            await self.recloner.check(
                recloning.Observation(state=state, is_awaited=is_awaited, **seen)
            )
            await asyncio.sleep(0)


@pytest.fixture
def member(tmp_path, monkeypatch):
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path)})
    joining.init(config, "127.0.0.1", "a", use_ha=False)
    site = Site.of(config)
    site.directory.mkdir(exist_ok=True)
    site.home.database.mkdir()
    (site.home.database / "PG_VERSION").touch()
    return Member(site, monkeypatch)


async def test_it_is_cloned_only_after_a_comparison_has_finished(member):
    await member.run(STREAMING, 1)

    await member.run(STUCK, 300)
    assert (member.recloner.is_cloning, member.standby.failure) == (
        False,
        "The drives do not answer.",
    )

    member.outcomes.append("")
    await member.run(STUCK, 20)
    assert (member.recloner.is_cloning, member.standby.failure) == (True, "")


async def test_a_former_primary_is_not_compared(member):
    await member.run(STREAMING, 1)
    await member.run(DatabaseState(is_primary=True, received_lsn=9), 1)

    await member.run(STUCK, 130)

    assert member.recloner.is_cloning
    assert not member.site.standby_file.exists()


@pytest.mark.parametrize("has_changes", [True, False])
async def test_an_awaited_former_primary_is_cleared_only_by_a_comparison(member, has_changes):
    await member.run(STUCK, 300, is_awaited=True)
    assert (member.recloner.is_cloning, member.standby.is_cleared) == (False, False)

    member.outcomes.append("")
    if has_changes:
        clones.keep_after_swap(member.site)
    while member.standby.awaits_comparison:
        await member.run(STUCK, 1, is_awaited=True)

    assert member.standby.is_cleared is not has_changes
    await member.run(STUCK, 20, is_awaited=has_changes)
    assert member.recloner.is_cloning is has_changes


async def test_a_copy_is_compared_only_after_it_has_replayed_its_wal(member):
    member.outcomes.append("")

    for lsn in range(1, 30):
        await member.run(DatabaseState(received_lsn=lsn), 1, is_awaited=True)

    assert member.outcomes


@pytest.mark.parametrize(
    ("has_standby", "all_answer", "restricts", "is_due"),
    [
        pytest.param(True, True, False, True, id="every host answers"),
        pytest.param(True, False, False, False, id="one is away"),
        pytest.param(True, False, True, True, id="one is away, and a key was revoked"),
        pytest.param(False, True, True, False, id="commits wait for this standby"),
    ],
)
async def test_the_store_is_stopped_for_a_merge_that_can_run_or_a_revocation(
    member, has_standby, all_answer, restricts, is_due
):
    roster = replace(member.primary.roster, anchor="")
    primary = replace(member.primary, roster=roster, standbys=(STANDBY,) * has_standby)
    pending = replace(pending_mark.unmergeable(), is_journaled=True, restricts=restricts)
    pending_mark.write(member.site, pending)

    member.standby.mark_drives(primary, {member.site.name: member.own} if all_answer else {})
    await asyncio.sleep(0)

    assert member.steps == [stranded.Step.MARK] * is_due


@pytest.mark.parametrize("is_needed", [True, False])
async def test_the_clone_of_an_unread_copy_is_cleared_after_a_drive_is_marked(member, is_needed):
    member.primary = replace(member.primary, standbys=() if is_needed else (STANDBY,))
    pending_mark.write(member.site, pending_mark.unmergeable())
    member.outcomes.append("")

    await member.run(STUCK, 10, is_awaited=True)
    assert member.standby.is_cleared is is_needed

    pending_mark.clear(member.site)
    await member.run(STUCK, 1, is_awaited=True)
    assert member.standby.is_cleared


async def test_that_it_awaits_a_comparison_is_remembered_through_a_pause(member):
    await member.run(STUCK, 1, is_awaited=True)
    member.own = replace(member.own, has_quorum=False)
    await member.run(STUCK, 1)
    assert member.site.awaited_file.exists()

    member.own = replace(member.own, has_quorum=True)
    member.outcomes.append("")
    await member.run(STUCK, 10, is_awaited=True)
    assert not member.site.awaited_file.exists()


def test_a_damaged_pending_mark_still_holds_collection(member):
    (member.site.directory / "pending-mark.json").write_text("{")

    assert pending_mark.read(member.site).is_due(member.primary, {})


async def test_a_kept_copy_that_is_promoted_does_not_pass_its_mark_to_clones(member):
    clones.keep_after_swap(member.site)

    await member.run(DatabaseState(is_primary=True, received_lsn=9), 1)

    assert not clones.is_kept(member.site)


async def test_neither_is_a_standby_that_soon_finds_its_primary_nor_one_behind_another(member):
    member.outcomes.append("")
    await member.run(STREAMING, 1)

    await member.run(STUCK, 5)
    await member.run(STREAMING, 1)
    await member.run(STUCK, 30, replace(member.own, wal_lsn=10, awaits_comparison=True))
    assert member.outcomes

    await member.run(STUCK, 3)
    assert not member.outcomes


@pytest.mark.parametrize("is_awaited", [True, False])
async def test_an_awaited_copy_that_does_not_start_outlasts_its_clone(member, is_awaited):
    await member.run(STREAMING, 1)
    await member.run(DatabaseState(), 1000, is_awaited=is_awaited)
    await asyncio.wait_for(member.has_begun_to_clone.wait(), 30)
    member.site.home.database.rename(clones.replaced(member.site))

    clones.retire_replaced(member.site)

    assert len(list(member.site.home.path.glob("postgresql.*"))) == is_awaited
    assert not clones.replaced(member.site).exists()
    assert bool(pending_mark.read(member.site)) == is_awaited
