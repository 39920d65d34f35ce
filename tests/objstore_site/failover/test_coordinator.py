"""Membership changes against a model of etcd, with the safety rules checked after every step."""

import json
import random
from dataclasses import replace as replace_member
from itertools import count

import pytest
from msgspec.structs import replace

from objstore_site.failover.coordinator import Coordinator, Situation
from objstore_site.failover.etcd import Member
from objstore_site.failover.members import peer_url
from objstore_site.failover.reports import Report, Standby
from objstore_site.failover.roster import Profile, Role, founded_by


def profile(name, zone=None, **fields):
    fields = {"address": f"{name}.example", "node_port": 9101, **fields}
    return Profile(name=name, zone=zone or name, **fields)


class World:
    """It stands in for etcd and Patroni too."""

    def __init__(self):
        self.running = {"a": profile("a")}
        self.roster = founded_by(self.running["a"], is_ha=True)
        self.primary, self.config, self._ids = "a", {}, count(1)
        self.is_patroni_stalled = False
        self.etcd = [Member("0", "a", peer_url("a.example"), False)]

    async def members(self):
        return list(self.etcd)

    async def add_learner(self, address):
        assert all(not one.is_learner and one.peer_url != peer_url(address) for one in self.etcd)
        self.etcd.append(Member(str(next(self._ids)), "", peer_url(address), True))
        return self.etcd[-1]

    async def promote(self, member):
        self.etcd[self.etcd.index(member)] = replace_member(member, is_learner=False)

    async def move(self, member, address):
        self.etcd[self.etcd.index(member)] = replace_member(member, peer_url=peer_url(address))

    async def remove(self, member):
        self.etcd.remove(member)

    async def configure(self, settings):
        self.config |= settings

    def start(self, *profiles):
        self.running |= {one.name: one for one in profiles}

    def roles(self):
        return {host.name: str(host.role) for host in self.roster.hosts}

    async def step(self, *, is_published=True):
        standbys = tuple(
            Standby(name=host.name, is_streaming=True, is_synchronous=False, lag_bytes=0, lag_s=0)
            for host in self.roster.members
            if host.name in self.running and host.name != self.primary
        )
        reports = {
            name: Report(profile=one, roster=self.roster, has_etcd_data=True, standbys=standbys)
            for name, one in self.running.items()
        }
        is_applied = self.config.get("synchronous_mode") and not self.is_patroni_stalled
        wanted = await Coordinator(self, self.configure).step(
            Situation(
                roster=self.roster,
                own=reports[self.primary],
                reports=reports,
                patroni_config=json.dumps(self.config).encode(),
                sync_state=json.dumps({"leader": self.primary if is_applied else None}).encode(),
                knows_who_is_up=True,
            )
        )
        if is_published and wanted != self.roster:
            self.roster = replace(wanted, revision=wanted.revision + 1)
        leaders = {host.name for host in self.roster.hosts if self.roster.may_lead(host)}
        assert self.primary in leaders
        assert leaders == {self.primary} or self.config.get("synchronous_mode_strict")

    async def settle(self):
        for _ in range(30):
            await self.step()
        return self.roles()


@pytest.fixture
async def three():
    world = World()
    world.start(profile("b"), profile("c"))
    await world.settle()
    return world


async def test_a_second_host_has_no_vote_and_delays_no_commit():
    world = World()
    world.start(profile("b"))
    assert await world.settle() == {"a": "voter", "b": "standby"}
    assert (len(world.etcd), world.config, world.roster.anchor) == (1, {}, "a")


async def test_three_hosts_vote_and_later_ones_are_clients(three):
    three.start(profile("d"))
    assert await three.settle() == {"a": "voter", "b": "voter", "c": "voter", "d": "client"}
    assert (three.config["synchronous_mode"], three.roster.anchor) == ("quorum", "")


async def test_no_standby_may_lead_before_the_primary_has_applied_synchronous_mode():
    world = World()
    world.is_patroni_stalled = True
    world.start(profile("b"), profile("c"))
    await world.settle()
    assert (world.config["synchronous_mode"], world.roster.anchor) == ("quorum", "a")


async def test_a_member_that_is_down_keeps_its_seat(three):
    del three.running["b"]
    three.start(profile("d"))
    assert await three.settle() == {"a": "voter", "b": "voter", "c": "voter", "d": "client"}


async def test_members_spread_over_zones_but_the_primary_stays():
    world = World()
    world.start(profile("b", zone="a"), profile("c"))
    await world.settle()
    world.primary = "b"
    world.start(profile("d", zone="c"), profile("e"))
    roles = await world.settle()
    assert [name for name in roles if roles[name] == "voter"] == ["b", "c", "e"]
    assert len(world.etcd) == 3


@pytest.mark.parametrize(
    "fields", [{"obstacle": "Port 5432 is taken."}, {"address": "b.example", "node_port": 9201}]
)
async def test_a_host_that_cannot_run_the_servers_stays_a_client(fields):
    world = World()
    world.start(profile("b"), profile("c", **fields))
    assert await world.settle() == {"a": "voter", "b": "standby", "c": "client"}


async def test_a_wiped_host_replaces_its_predecessor_while_commits_stay_synchronous(three):
    del three.running["c"]
    three.start(profile("new", address="c.example"))
    for _ in range(30):
        await three.step()
        assert three.config["synchronous_mode"]
    assert three.roles() == {"a": "voter", "b": "voter", "new": "voter"}
    three.start(profile("c"))
    assert "c" not in await three.settle()


async def test_a_host_that_moves_keeps_its_vote(three):
    before = three.roster.find("b").etcd_id
    three.start(profile("b", address="::2"))
    await three.settle()
    assert Member(before, "", "https://[::2]:2380", False) in three.etcd


async def test_with_two_hosts_left_the_primary_is_the_only_voter(three):
    three.primary = "b"
    three.roster = three.roster.without(three.roster.find("c"))
    assert await three.settle() == {"a": "standby", "b": "voter"}
    assert (len(three.etcd), three.config["synchronous_mode"]) == (1, False)


@pytest.mark.parametrize("seed", range(20))
async def test_it_converges_although_the_coordinator_is_killed_before_it_publishes(seed):
    chance, world = random.Random(seed), World()
    for number in range(150):
        others = [host for host in world.roster.hosts if host.name != world.primary]
        if chance.random() < 0.06:
            world.start(profile(f"host{number}", zone=chance.choice("axyz")))
        elif others and chance.random() < 0.04:
            world.roster = world.roster.without(chance.choice(others))
        await world.step(is_published=chance.random() < 0.7)
    await world.settle()
    expected = 3 if len(world.roster.hosts) >= 3 else 1
    assert len(world.etcd) == len(world.roster.voters) == expected
    assert bool(world.config.get("synchronous_mode")) == (expected == 3)
    assert all(host.role is not Role.LEARNER for host in world.roster.hosts)


async def test_a_learner_that_never_catches_up_gets_a_new_seat(monkeypatch):
    world = World()
    world.start(profile("b"), profile("c"))
    with monkeypatch.context() as patch:
        patch.setattr("objstore_site.failover.coordinator._LEARN_S", -1)
        await world.settle()
    assert len(world.roster.voters) == 1

    assert set((await world.settle()).values()) == {"voter"}


async def test_a_cluster_of_an_earlier_release_begins_to_check_timelines(three):
    del three.config["check_timeline"]
    await three.settle()
    assert three.config["check_timeline"]
