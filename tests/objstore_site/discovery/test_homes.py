"""Real homes found, invite and join, without any server."""

import asyncio
import shlex
import shutil
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace as with_fields

from objstore_core.base import key_files
from objstore_core.base.config import preview
from objstore_core.base.errors import ConfigurationError, InvalidRequest
from objstore_core.base.settings.sources import RawValue
from objstore_site.discovery import own_home, responder
from objstore_site.discovery.messages import State
from objstore_site.failover import agent, founding, roster, rotation
from objstore_site.failover.site import Site
from objstore_site.home import location, membership
from objstore_site.home.directory import Home
from objstore_site.home.drives import remembered_drives
from objstore_site.hosts import joining, start_command
from objstore_site.startup import copies
from objstore_site.startup.facts import Invocation
from objstore_site.startup.gathering import gather
from objstore_site.startup.planning import Step, decide
from objstore_site.startup.refusals import Reason
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes.mounts import Position
from tests.support.hosts import loopback_network
from tests.support.small_faults import fail_lookups


class Hosts:
    """The first is the running primary, and the second has joined."""

    def __init__(self, root):
        self.root, self.network = root, loopback_network()
        self.first, self.second = self.config(1), self.config(2)
        own_home.found(self.first, self.greeting(self.first), use_tls=False)
        self.first.crypto.master_key_file.write_text("ab" * 32)
        self.first.console.secret_key_file.write_text("django")
        here = Position.of(self.first.home)
        location.write(self.first.home, [], location.Location(home=here, database=here))
        self.view = SimpleNamespace(primary="node-1", up=["node-1"], roster=self.roster)

    @property
    def roster(self):
        return roster.read(self.first.home)

    def config(self, number, **cluster):
        home = self.root / f"home{number}"
        Home(home).prepare()
        base = preview({"OBJSTORE_HOME": RawValue(str(home), "test")})
        listed = [f"{self.network}.{one}" for one in (1, 2, 3)]
        cluster = {"listed_hosts": ",".join(listed), "listed_as": listed[number - 1]} | cluster
        return replace(
            base,
            explicit=frozenset(),
            cluster=replace(base.cluster, nodes=1, **cluster),
            database=replace(base.database, url=""),
            nodes=replace(base.nodes, key_file=home / "keys/node.key"),
            crypto=replace(base.crypto, master_key_file=home / "keys/master.key"),
            console=replace(base.console, secret_key_file=home / "keys/django.key"),
        )

    def greeting(self, config):
        return own_home.describe(config, [self.root / f"drive-of-{config.home.name}"])

    def ask(self, **fields):
        return responder.answer(self.first, with_fields(self.greeting(self.second), **fields))

    def join(self, **fields):
        name = own_home.join(self.second, self.greeting(self.second), self.ask(**fields))
        roster.write(self.first.home, self.roster.with_profile(Site.of(self.second).profile))
        return name

    def wipe(self):
        shutil.rmtree(self.second.home)
        Home(self.second.home).prepare()

    def remove(self, name):
        roster.write(self.first.home, self.roster.without(self.roster.find(name)))


@pytest.fixture
def hosts(tmp_path, monkeypatch):
    hosts = Hosts(tmp_path)
    monkeypatch.setattr(responder, "read_view", lambda home: hosts.view)
    hosts.name = hosts.join()
    return hosts


def keys(config):
    return [file.read_text() for file in joining.key_files(config).values()]


def test_the_hosts_of_a_new_cluster_share_its_keys_and_wait_for_all(hosts):
    assert keys(hosts.second) == keys(hosts.first)
    for config in (hosts.first, hosts.second):
        assert hosts.greeting(config).state is State.MEMBER
        assert Step.AWAIT_HOSTS in decide(gather(config, Invocation())).steps
    view, listed = SimpleNamespace(roster=hosts.roster), founding.listed_hosts(hosts.first)
    assert founding._missing(view, listed, ["node-1"]) == f"{listed[1]}, {listed[2]} to join"
    assert not founding._missing(view, listed[:2], ["node-1", hosts.name])


def test_a_wiped_host_gets_its_name_once_it_is_missed_and_another_is_the_primary(hosts):
    hosts.wipe()
    for state in (("node-1", [hosts.name]), ("", [])):
        hosts.view.primary, hosts.view.up = state
        assert hosts.ask().invitation is None
    hosts.view.primary = "node-1"

    assert hosts.join() == hosts.name


@pytest.mark.parametrize("content", [None, b"", b"\xff\x00noise"])
@pytest.mark.parametrize(
    "name", ["host.json", "members.json", "node.key", "master.key", "django.key"]
)
def test_a_damaged_file_is_taken_from_the_cluster(hosts, name, content):
    for config in (hosts.first, hosts.second):
        (config.home / membership.FOUNDING_FILE).unlink()
    file = hosts.second.home / "keys" / name
    file.unlink() if content is None else file.write_bytes(content)
    assert hosts.greeting(hosts.second).state is State.INCOMPLETE

    assert hosts.join() == hosts.name
    assert hosts.greeting(hosts.second).state is State.MEMBER
    assert keys(hosts.second) == keys(hosts.first)


def test_a_host_with_any_data_or_a_cluster_id_is_not_empty(hosts):
    assert hosts.greeting(hosts.config(3)).state is State.EMPTY
    assert hosts.greeting(hosts.config(3, id="some")).state is State.INCOMPLETE
    (hosts.root / "drive-of-home3/shards").mkdir(parents=True)
    assert hosts.greeting(hosts.config(3)).state is State.INCOMPLETE


def test_a_removed_host_returns_only_empty_and_once_for_each_override(hosts):
    hosts.remove(hosts.name)
    assert hosts.ask(replaces=hosts.name).removed_as == hosts.name
    hosts.wipe()
    assert (hosts.ask().removed_as, hosts.ask().invitation) == (hosts.name, None)

    successor = hosts.join(replaces=hosts.name)
    hosts.remove(successor)
    hosts.wipe()

    assert hosts.ask(replaces=hosts.name).removed_as == successor != hosts.name


def test_a_host_that_lists_only_itself_invites_no_new_host(hosts):
    alone = hosts.config(1, listed_hosts=hosts.first.cluster.listed_as)

    answer = responder.answer(alone, hosts.greeting(hosts.config(3)))

    assert answer.invitation is None
    assert "Restart it with the new list" in answer.delay
    assert responder.answer(alone, hosts.greeting(hosts.second)).invitation


def test_the_only_possible_primary_is_invited_if_it_still_has_its_database(hosts):
    hosts.view.primary, hosts.view.roster = "", with_fields(hosts.roster, anchor=hosts.name)
    refusal = hosts.ask(state=State.EMPTY)
    assert refusal.invitation is None
    assert "cluster recover" in refusal.delay

    Home(hosts.second.home).database.mkdir(exist_ok=True)
    (Home(hosts.second.home).database / "PG_VERSION").write_text("16")
    assert "password" not in hosts.ask().invitation
    (hosts.second.home / "keys/members.json").write_text("noise")
    Site.of(hosts.first).store_roster(hosts.view.roster)
    rotated = replace(membership.read(hosts.second.home), password="cd" * 24)
    membership.write(hosts.second.home, rotated)

    assert hosts.join() == hosts.name
    assert hosts.greeting(hosts.second).state is State.MEMBER
    assert membership.read(hosts.second.home).password == rotated.password


def test_a_host_that_lists_only_itself_issues_no_token(hosts, monkeypatch):
    monkeypatch.setattr(joining, "read_view", lambda home: SimpleNamespace(lists_only_itself=True))
    address = membership.read(hosts.first.home).address

    with pytest.raises(ConfigurationError, match="lists only itself"):
        joining.issue_token(hosts.first, f"http://{address}:9100")


def test_a_host_with_several_nodes_gets_a_new_name_only_if_its_home_is_lost(hosts):
    profile = with_fields(Site.of(hosts.second).profile, nodes=(hosts.name, "further"))
    roster.write(hosts.first.home, hosts.roster.with_profile(profile))
    (hosts.second.home / "keys/members.json").unlink()
    assert own_home.join(hosts.second, hosts.greeting(hosts.second), hosts.ask()) == hosts.name

    hosts.wipe()

    assert hosts.join() != hosts.name


def test_a_rebuilt_home_learns_its_drives_and_keeps_them(hosts):
    for name in ("first", "other"):
        own_home.prepare(hosts.first, [hosts.root / name])

    assert remembered_drives(hosts.first.home) == [hosts.root / "first"]


def test_another_store_gets_no_keys(hosts):
    assert hosts.ask(store="another").invitation is None


def test_a_snapshot_takes_later_keys_and_never_earlier_ones(hosts):
    earlier, file = hosts.ask().invitation, hosts.first.crypto.master_key_file
    file.write_text(key_files.read(key_files.Kind.MASTER, file).staged().finished(1).to_text())
    membership.write(hosts.first.home, replace(membership.read(hosts.first.home), password="new"))

    assert len(list(own_home.catch_up(hosts.second, hosts.ask().invitation))) == 2
    assert not list(own_home.catch_up(hosts.second, earlier | {"password": "new"}))
    assert keys(hosts.second) == keys(hosts.first)


def test_the_home_of_another_listed_host_is_refused(hosts):
    clone = hosts.config(2, listed_as=f"{hosts.network}.3")

    with pytest.raises(Complaint, match="its own volumes"):
        own_home.follow_address(clone, hosts.greeting(clone))


def test_the_start_command_of_a_host_founds_no_other_store(hosts):
    *_, flag, cluster = shlex.split(start_command.for_shell(hosts.second))
    assert f'"{flag}" "{cluster}"\n' in start_command.unit(hosts.second)

    def refusal(named):
        return decide(gather(hosts.config(2, id=named), Invocation())).refusal

    assert refusal(cluster.upper()) is None
    assert refusal("another").reason is Reason.OTHER_CLUSTER
    hosts.wipe()
    assert refusal(cluster).reason is Reason.OTHER_CLUSTER


def rotate(config, password):
    for stage in rotation.Stage:
        rotation.advance(config.home, rotation.Step(password=password, stage=stage))


def start_second(hosts, is_roster_damaged):
    if is_roster_damaged:
        (hosts.second.home / "keys/members.json").write_text("noise")
        hosts.join()
    else:
        list(own_home.catch_up(hosts.second, hosts.ask().invitation))
    return Site.of(hosts.second)


@pytest.mark.parametrize("is_roster_damaged", [False, True])
def test_an_anchor_from_before_rotations_gives_its_database_the_last_password(
    hosts, monkeypatch, is_roster_damaged
):
    hosts.view.primary, hosts.view.roster = "", with_fields(hosts.roster, anchor=hosts.name)
    for config in (hosts.first, hosts.second):
        roster.write(config.home, hosts.view.roster)
    Home(hosts.second.home).database.mkdir(exist_ok=True)
    (Home(hosts.second.home).database / "PG_VERSION").write_text("16")
    rotate(hosts.first, "cd" * 24)
    rotate(hosts.first, "ef" * 24)
    monkeypatch.setattr(agent, "set_password", AsyncMock())

    site = start_second(hosts, is_roster_damaged)
    running = agent.Agent(site, site.profile, Mock())
    for _ in range(2):
        asyncio.run(running._finish_password_change())

    agent.set_password.assert_awaited_once_with(site.postgres_sockets, "ef" * 24)


def test_the_coordinator_goes_on_but_keeps_the_anchor_until_the_password_is_set(hosts, monkeypatch):
    hosts.view.primary, hosts.view.roster = "", with_fields(hosts.roster, anchor=hosts.name)
    for config in (hosts.first, hosts.second):
        roster.write(config.home, hosts.view.roster)
    rotate(hosts.second, "cd" * 24)
    monkeypatch.setattr(
        agent, "set_password", AsyncMock(side_effect=[InvalidRequest("slow"), None])
    )
    monkeypatch.setattr(agent.Agent, "is_coordinator", True)
    site = Site.of(hosts.second)
    running = agent.Agent(site, site.profile, Mock())
    running._coordinator, running._recloner = AsyncMock(), AsyncMock()
    running._coordinator.step.return_value = with_fields(running.roster, anchor="")
    running._publish = AsyncMock(side_effect=lambda new: setattr(running, "roster", new))

    asyncio.run(running._act(None))
    running._coordinator.step.assert_awaited_once()
    assert running.roster.anchor == hosts.name

    asyncio.run(running._act(None))
    assert (agent.set_password.await_count, running.roster.anchor) == (2, "")


@pytest.mark.parametrize("is_roster_damaged", [False, True])
def test_a_retired_password_is_not_taken_even_from_the_primary(hosts, is_roster_damaged):
    rotate(hosts.second, "cd" * 24)

    assert start_second(hosts, is_roster_damaged).membership.password == "cd" * 24
    assert own_home.has_retired_password(hosts.second, hosts.ask().invitation)


def test_a_host_whose_key_cannot_be_looked_up_is_not_empty(hosts, monkeypatch):
    third = hosts.config(3)
    fail_lookups(monkeypatch, third.nodes.key_file)

    assert hosts.greeting(third).state is State.INCOMPLETE


def test_a_copy_whose_membership_cannot_be_looked_up_counts_as_a_member(hosts, monkeypatch):
    found = copies.Relocation(hosts.first.home, is_copy=True, drives={})
    fail_lookups(monkeypatch, hosts.second.home / "keys/host.json")

    assert copies.describe(hosts.second, found).shares_membership
