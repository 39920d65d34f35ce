"""Which lines and messages follow from a series of checks."""

from dataclasses import replace

import pytest

from objstore_core.base import clock, notices
from objstore_core.base.config import config, override
from objstore_core.base.names import random_hex
from objstore_core.base.observability import metrics
from objstore_features.health import delivery
from objstore_features.health.outbox import Outbox
from objstore_features.health.problems import Problem, State
from objstore_features.health.sent_by_peers import SentByPeers
from objstore_site.status.monitor import Monitor
from objstore_site.status.report import Report
from tests.support.clock import FakeClock
from tests.support.repository import REPOSITORY

DRIVE = Problem(State.DEGRADED, "Drive 3 is missing.", "Mount it.", "drive-down", "3")
SHARDS = Problem(State.DEGRADED, "Shards are missing.", "", "segments-degraded")
DATABASE = Problem(State.UNAVAILABLE, "It is down.", "", "database-down")
ONE_COPY = Problem(State.WARNING, "One copy.", "", "no-redundancy")
EXPIRING = Problem(State.WARNING, "It expires.", "", "certificate")


class World:
    def __init__(self, home, time):
        self.home, self.time, self.hosts = home, time, []
        self.lines, self.titles, self.bodies, self.pings, self.error = [], [], [], [], ""

    def add_host(self, peers=SentByPeers):
        host = Monitor(self.lines.append)
        host._outbox = Outbox([self.home / "none/a", self.home / f"{len(self.hosts)}"], peers)
        host._report = lambda: self.report
        self.hosts.append(host)

    def send(self, batch):
        for _, message in () if self.error else batch:
            self.titles.append(message.title.partition(", ")[2])
            self.bodies.append(message.body)
        return [delivery.Result(error=self.error)] * len(batch)

    def lasts(self, seconds, *problems, acknowledged=()):
        """Returns the titles of that time."""
        self.titles, step_s = [], max(10, seconds // 20)
        self.report = Report(home="", problems=list(problems), acknowledged=acknowledged)
        for _ in range(seconds // step_s):
            self.time.advance(step_s)
            for host in self.hosts:
                host.round()
        return self.titles


@pytest.fixture
def world(tmp_path, monkeypatch):
    (tmp_path / "run").mkdir()
    settings = {"urls": "json://127.0.0.1/hook", "heartbeat_url": "http://127.0.0.1/beat"}
    with (
        clock.use(FakeClock()) as time,
        override(replace(config(), home=tmp_path), notify=settings),
    ):
        made = World(tmp_path, time)
        monkeypatch.setattr(delivery, "send", made.send)
        monkeypatch.setattr(delivery, "ping", made.pings.append)
        made.add_host()
        yield made


def test_a_dead_disk_and_its_consequences_are_one_message_and_one_all_clear(world):
    assert world.lasts(10, SHARDS) == []
    assert world.lasts(20, SHARDS, DRIVE) == ["degraded: drive-down"]
    assert world.lasts(3000, SHARDS, DRIVE) == []
    assert world.lasts(100, SHARDS) == ["resolved: drive-down"]
    assert metrics.problems.values == {("segments-degraded",): 1}
    assert "Shards are missing" in world.bodies[-1]
    assert world.lasts(2000) == []
    assert [line.partition(":")[0] for line in world.lines] == [
        "Degraded [drive-down]",
        "Degraded [segments-degraded]",
        "Resolved [drive-down]",
        "Resolved [segments-degraded]",
    ]


def test_a_consequence_that_outlasts_its_cause_is_sent(world):
    world.lasts(100, DRIVE, SHARDS)
    assert world.lasts(1000, SHARDS) == ["resolved: drive-down", "degraded: segments-degraded"]


def test_a_blip_is_ignored_and_flapping_is_damped(world):
    assert world.lasts(10, DRIVE) + world.lasts(1000) == []
    titles = [title for _ in range(30) for title in world.lasts(10, DRIVE) + world.lasts(60)]
    assert titles == ["degraded: drive-down", "resolved: drive-down", "degraded: drive-down"]
    assert world.lasts(200) == ["resolved: drive-down"]


def test_problems_are_grouped_reminded_daily_and_sent_again_when_worse(world):
    assert world.lasts(80_000, EXPIRING, ONE_COPY) == ["warning: certificate, no-redundancy"]
    assert world.lasts(80_000, EXPIRING, ONE_COPY) == ["reminder: certificate, no-redundancy"]
    expired = replace(EXPIRING, level=State.DEGRADED)
    assert world.lasts(100, expired, acknowledged=[ONE_COPY]) == ["degraded: certificate"]
    assert "One copy" not in world.bodies[-1]


def test_without_a_database_nothing_is_cleared_and_the_heartbeat_stops(world):
    world.lasts(100, DRIVE)
    assert len(world.pings) == 2
    assert world.lasts(200, DATABASE) == ["unavailable: database-down"]
    assert len(world.pings) == 2


@pytest.mark.parametrize(
    ("code", "worse"),
    [
        ("drive-down", "node-down"),
        ("no-redundancy", "drive-down"),
        ("drive-full", "store-full"),
        ("keys", "keys-unchecked"),
        ("database-disk-low", "database-disk-full"),
    ],
)
def test_a_problem_that_a_worse_one_hides_gets_no_all_clear(world, code, worse):
    world.lasts(100, replace(DRIVE, code=code))
    assert world.lasts(200, replace(DRIVE, code=worse)) == [f"degraded: {worse}"]
    assert world.lasts(100) == [f"resolved: {code}, {worse}"]


@pytest.mark.parametrize("code", ["no-redundancy", "shared-disks"])
def test_a_new_disk_alone_brings_no_all_clear(world, code):
    one_disk, two_disks = (replace(ONE_COPY, code=code, subject=count) for count in "12")
    assert world.lasts(100, one_disk) == [f"warning: {code}"]
    assert world.lasts(200, two_disks) == []
    assert len(world.lines) == 1
    assert world.lasts(100) == [f"resolved: {code}"]


def test_an_all_clear_waits_for_a_new_problem_of_the_same_kind(world):
    first, second = (Problem(State.WARNING, text, "", "keys", text) for text in ("A.", "B."))
    world.lasts(100, first)
    assert world.lasts(200, second) == ["warning: keys"]
    assert "Resolved [keys]: A." in world.bodies[-1]
    assert not any("No problem is left" in body for body in world.bodies)
    assert world.lasts(100) == ["resolved: keys"]


def test_no_problem_is_left_only_if_the_last_check_found_none(world):
    world.lasts(100, DRIVE)
    assert world.lasts(100, EXPIRING) == ["resolved: drive-down", "warning: certificate"]
    assert "No problem is left" not in world.bodies[-2]
    assert world.lasts(100) == ["resolved: certificate"]
    assert "No problem is left" in world.bodies[-1]


def test_a_start_that_waits_clears_nothing(world):
    world.lasts(100, DRIVE)
    waiting = Problem(State.STOPPED, "It waits.", "", "start-waiting")
    assert world.lasts(200, waiting) == ["stopped: start-waiting"]


def test_a_record_with_the_number_of_disks_in_its_key_is_continued(world):
    one_disk, record = replace(ONE_COPY, subject="1"), world.home / "0"
    world.lasts(100, one_disk)
    old = record.read_text().replace('"no-redundancy":', '"no-redundancy:1":')
    assert old != record.read_text()
    record.write_text(old)
    world.hosts.clear()
    world.add_host()
    assert world.lasts(200, one_disk) == []
    assert world.lasts(200) == ["resolved: no-redundancy"]


def test_a_cluster_warns_again_when_a_new_disk_ends_an_acknowledgement(world, redis_url):
    world.hosts.clear()
    for _ in range(3):
        world.add_host(lambda: SentByPeers(redis_url))
    before, after, later = (replace(ONE_COPY, subject=random_hex(8)) for _ in range(3))
    assert world.lasts(100, before) == ["warning: no-redundancy"]
    assert world.lasts(100, acknowledged=[before]) == []
    assert world.lasts(100, after) == ["warning: no-redundancy"]
    assert world.lasts(100, later) == []
    other = replace(EXPIRING, subject=random_hex(8))
    assert world.lasts(100, later, other) == ["warning: certificate"]
    assert world.lasts(100, other) == ["resolved: no-redundancy"]
    assert world.lasts(100, after, other) == ["warning: no-redundancy"]


@pytest.mark.parametrize("is_acknowledged", [False, True])
def test_a_stale_note_in_redis_hides_no_warning(world, redis_url, is_acknowledged):
    world.hosts.clear()
    url, problem = redis_url, Problem(State.WARNING, "One copy.", "", "keys", random_hex(8))
    for _ in range(1 + is_acknowledged):
        world.add_host(lambda: SentByPeers(url))
    assert world.lasts(100, problem) == ["warning: keys"]
    url = ""
    ended = world.lasts(100, acknowledged=[problem] * is_acknowledged)
    assert ended == ([] if is_acknowledged else ["resolved: keys"])
    url = redis_url
    assert world.lasts(100, problem) == ["warning: keys"]


def test_a_copy_sends_no_heartbeat(world):
    world.hosts[0]._is_copy = True
    world.lasts(100)
    assert world.pings == []


def test_a_failed_message_is_reported_and_repeated(world):
    world.error = "Refused."
    world.lasts(100, DRIVE)
    assert "urls.1 cannot be reached. Refused." in str(notices.read(world.home)[notices.DELIVERY])
    world.error = ""
    assert world.lasts(400, DRIVE) == ["degraded: drive-down"]
    assert notices.read(world.home) == {}


def test_a_restart_repeats_no_message_and_loses_no_all_clear(world):
    world.lasts(20, DRIVE)
    golden = REPOSITORY / "tests/golden/announced-1.json"
    assert (world.home / "0").read_bytes() == golden.read_bytes()
    for problems, titles in (([DRIVE], []), ([], ["resolved: drive-down"])):
        world.hosts.clear()
        world.add_host()
        assert world.lasts(100, *problems) == titles


def test_a_cluster_sends_once_also_if_the_first_sender_dies(world, redis_url):
    world.hosts.clear()
    for _ in range(3):
        world.add_host(lambda: SentByPeers(redis_url))
    drive = replace(DRIVE, subject=random_hex(8))
    assert world.lasts(100, drive) == ["degraded: drive-down"]
    del world.hosts[0]
    assert world.lasts(100) == ["resolved: drive-down"]
    assert world.lasts(100, drive) == ["degraded: drive-down"]


def test_without_redis_one_host_speaks_for_the_cluster(world):
    world.add_host(lambda: SentByPeers(is_speaker=False))
    assert world.lasts(100, DATABASE) == ["unavailable: database-down"]


def test_a_check_that_fails_is_a_problem(world, monkeypatch):
    monkeypatch.setattr("objstore_site.status.monitor.examine", lambda *_, **__: 1 / 0)
    del world.hosts[0]._report
    assert world.lasts(60) == ["unavailable: not-monitored"]
