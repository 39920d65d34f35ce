"""`rotate-password` finishes an interrupted rotation, and `remove-host` says what is left."""

import json
import shutil
from dataclasses import replace
from io import StringIO
from types import SimpleNamespace
from unittest import mock

import psycopg
import pytest
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db import OperationalError

from objstore_core.base.config import Config
from objstore_core.base.errors import InvalidRequest
from objstore_site.failover import roster as rosters
from objstore_site.failover import rotation
from objstore_site.failover.roster import Host, Profile, Role, Roster
from objstore_site.failover.rotation import Stage, Step
from objstore_site.home import membership
from objstore_site.hosts import commands, joining, maintenance
from objstore_site.keys import cluster_password
from objstore_site.system.waiting import NotInTime
from tests.support.commands import run_on_terminal

NEW, NAMES = "cd" * 24, ("node-1", "b", "c")


class Cluster:
    """Real homes, behind simulated agents. A standby streams only with the database's password."""

    def __init__(self, root):
        self.root, self.down, self.primary, self.audited = root, set(), "b", []
        self.sets_password, self.served = True, NAMES
        self.config = Config.from_env({"OBJSTORE_HOME": str(root / "node-1")})
        joining.init(self.config, "127.0.0.1", "a")
        hosts = [
            Host(profile=Profile(name=name, address=f"127.0.0.{number}"), role=Role.VOTER)
            for number, name in enumerate(NAMES, 1)
        ]
        self.roster = Roster(is_ha=True, anchor="", revision=1, hosts=tuple(hosts))
        rosters.write(self.config.home, self.roster)
        for name in NAMES[1:]:
            shutil.copytree(self.config.home, root / name)
        self.first_password = self.database_password = self.password_of("node-1")

    def password_of(self, name):
        return membership.read(self.root / name).password

    def advance(self, name, step):
        rotation.advance(self.root / name, step)
        if name == self.primary and step.stage is Stage.USE and self.sets_password:
            self.database_password = step.password

    def reach(self, *stages):
        for stage in Stage:
            for name, last in zip(NAMES, stages, strict=True):
                if stage <= last:
                    self.advance(name, Step(password=NEW, stage=stage))

    def report(self, name):
        password = self.password_of(name)
        return SimpleNamespace(
            roster=self.roster,
            has_quorum=True,
            is_primary=name == self.primary,
            is_streaming=password == self.database_password or not self.sets_password,
            standbys=[SimpleNamespace(name=one, is_streaming=True) for one in self.served],
            health=None,
            password=rotation.progress(password, rotation.read(self.root / name)),
        )

    def survey(self):
        names = [host.name for host in self.roster.hosts if host.name not in self.down]
        return self.roster, {name: self.report(name) for name in names}

    def call(self, profile, operation, step):
        if profile.name in self.down:
            raise InvalidRequest(f"{profile.name} does not answer.")
        self.advance(profile.name, step)
        return self.report(profile.name)

    def connect(self, place, password):
        if password != self.database_password:
            raise psycopg.OperationalError("password authentication failed")
        return mock.Mock()

    def audit(self, actor, action, subject):
        if self.password_of("node-1") != self.database_password:
            raise OperationalError("password authentication failed")
        self.audited.append(action)

    def remove(self, site, name, **options):
        self.roster = self.roster.without(self.roster.find(name))
        return [7]

    def is_rotated(self):
        names = [host.name for host in self.roster.hosts]
        return (
            {self.password_of(name) for name in names} == {self.database_password}
            and self.database_password not in (self.first_password, NEW)
            and not any(rotation.read(self.root / name) for name in names)
        )


def look_once(is_over, **limits):
    if not is_over():
        raise NotInTime


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    made = Cluster(tmp_path)
    monkeypatch.setattr(cluster_password, "Agents", lambda site: made)
    monkeypatch.setattr(cluster_password, "wait_until", look_once)
    monkeypatch.setattr(cluster_password, "_has_final_members", lambda roster, reports: True)
    monkeypatch.setattr(cluster_password, "_still_accepting", lambda site, former: iter(()))
    driver = SimpleNamespace(connect=made.connect, OperationalError=psycopg.OperationalError)
    monkeypatch.setattr(cluster_password, "psycopg", driver)
    monkeypatch.setattr(maintenance, "audit", SimpleNamespace(record=made.audit))
    monkeypatch.setattr(maintenance, "connection", mock.Mock())
    monkeypatch.setattr(commands, "removal", SimpleNamespace(remove_host=made.remove))
    for module in (commands, maintenance):
        monkeypatch.setattr(module, "config", lambda: made.config)
    return made


def run(*arguments, output=None):
    output = output or StringIO()
    call_command("cluster", *arguments, stdout=output)
    return output.getvalue()


@pytest.mark.parametrize(
    "stages",
    [(0, 0, 0), (1, 0, 0), (2, 1, 1), (2, 2, 2), (3, 2, 2), (2, 3, 2), (3, 3, 2), (4, 3, 3)],
    ids=str,
)
def test_a_rotation_is_finished_wherever_it_stopped(cluster, stages):
    cluster.reach(*stages)
    assert "is rotated" in run("rotate-password")
    assert cluster.is_rotated()
    assert cluster.audited == ["cluster.rotate_password"]


def test_a_rotation_does_not_begin_while_the_primary_lacks_a_standby(cluster):
    cluster.served = ["node-1"]

    with pytest.raises(CommandError, match="standby on c is not streaming"):
        run("rotate-password")

    assert not any(rotation.read(cluster.root / name) for name in NAMES)


def test_a_rotation_is_finished_after_a_crash_between_the_two_writes_of_a_step(cluster):
    cluster.reach(2, 2, 2)
    home = cluster.root / "c"
    membership.write(home, replace(membership.read(home), password=NEW))
    run("rotate-password")
    assert cluster.is_rotated()


@pytest.mark.parametrize("stage_of_absent_host", [Stage.TRUST, Stage.SIGN, Stage.USE])
def test_the_running_hosts_agree_on_the_password_while_one_is_down(cluster, stage_of_absent_host):
    cluster.reach(2, 2, stage_of_absent_host)
    cluster.down = {"c"}
    with pytest.raises(CommandError, match=r"c is down.*finish the rotation"):
        run("rotate-password")
    assert cluster.password_of("node-1") == cluster.password_of("b") == NEW
    assert cluster.database_password == NEW
    cluster.down = set()
    run("rotate-password")
    assert cluster.is_rotated()


def test_nothing_changes_while_a_host_is_down_and_none_can_have_the_new_password(cluster):
    cluster.reach(2, 1, 1)
    cluster.down = {"c"}
    with pytest.raises(CommandError, match="c is down"):
        run("rotate-password")
    assert [cluster.report(name).password.stage for name in NAMES] == [2, 1, 1]


def test_the_hosts_keep_the_rotation_until_the_database_has_the_new_password(cluster):
    cluster.sets_password = False
    with pytest.raises(CommandError, match="does not accept the new password"):
        run("rotate-password")
    assert {cluster.report(name).password.stage for name in NAMES} == {Stage.USE}


def test_a_removed_host_cannot_begin_a_rotation(cluster):
    cluster.remove(None, "node-1")
    with pytest.raises(CommandError, match="a host that stays"):
        run("rotate-password")
    assert rotation.read(cluster.root / "b") is None


def test_a_host_that_died_during_a_rotation_is_removed_and_never_learns_the_password(cluster):
    cluster.reach(2, 3, 3)
    cluster.down = {"c"}
    answer = json.loads(run("remove-host", "c", "--rotate-password", "--json"))
    assert answer == {"host": "c", "drives": [7], "password_rotated": True}
    assert cluster.is_rotated()


@pytest.mark.parametrize("error", [InvalidRequest("Run rotate-password."), OperationalError()])
def test_a_removal_is_reported_when_its_rotation_fails(cluster, monkeypatch, error):
    monkeypatch.setattr(maintenance, "rotate_password", mock.Mock(side_effect=error))
    output = StringIO()
    with pytest.raises(CommandError, match=r"c is removed, but .* not rotated.*rotate-password"):
        run("remove-host", "c", "--rotate-password", "--json", output=output)
    assert json.loads(output.getvalue()) == {"host": "c", "drives": [7], "password_rotated": False}


def test_a_removal_rotates_the_password_by_default(cluster):
    assert json.loads(run("remove-host", "c", "--json"))["password_rotated"] is True
    assert cluster.is_rotated()
    assert cluster.password_of("c") != cluster.database_password


def test_a_person_must_agree_to_a_removal_that_cannot_rotate(cluster):
    cluster.down = {"b"}
    with pytest.raises(CommandError, match="Nothing was changed"):
        run_on_terminal("cluster", "remove-host", "c")
    assert cluster.roster.find("c")
    assert "b is down" in run_on_terminal("cluster", "remove-host", "c", typed="y\n")
    assert not cluster.roster.find("c")


def test_a_refused_rotation_says_that_nothing_was_removed(cluster):
    cluster.down = {"b", "c"}
    with pytest.raises(CommandError, match=r"Nothing was removed.*b is down.*leave out"):
        run("remove-host", "c", "--rotate-password")
    assert cluster.roster.find("c")


@pytest.mark.parametrize(
    ("changes", "remedy"),
    [
        ({}, "run `objstore cluster rotate-password`"),
        ({"version": 1}, "run `objstore cluster enable-ha` and then"),
        ({"version": 1, "database_url": "postgresql://own/db"}, "your PostgreSQL and Redis"),
    ],
)
def test_a_removal_says_how_to_lock_the_host_out(cluster, capsys, changes, remedy):
    home = cluster.config.home
    membership.write(home, replace(membership.read(home), **changes))
    cluster.down = {"b"}
    assert remedy in run("remove-host", "c")
    answer = run("remove-host", "b", "--no-rotate-password", "--json")
    assert json.loads(answer)["password_rotated"] is False
    assert remedy in capsys.readouterr().err
