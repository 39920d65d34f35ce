"""A member that cannot write gives way, but only to standbys that are better off."""

import asyncio
import errno
import signal
import subprocess
import threading
from types import SimpleNamespace
from unittest.mock import Mock

import aiohttp
import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from objstore_core.base.readiness_codes import STORE_HEADER
from objstore_site.failover import other_stores, overview, site, watchdog, write_test
from objstore_site.failover.database import DatabaseState
from objstore_site.failover.reports import FAILS, HANGS, IS_FULL, Health, Report
from objstore_site.failover.roster import Host, Profile, Role, Roster
from objstore_site.hosts import service

HOSTS = tuple(Host(profile=Profile(name=one, address=one), role=Role.VOTER) for one in "abc")
ROSTER = Roster(is_ha=True, anchor="", hosts=HOSTS)
ABLE = {"can_write": True, "is_steady": True, "has_quorum": True, "is_streaming": True}


def standby(**fields):
    return Report(profile=HOSTS[1].profile, roster=ROSTER, **ABLE | fields)


@pytest.mark.parametrize(
    ("other", "after_s"),
    [
        ({}, 20),
        ({"is_steady": False}, 90),
        ({"can_write": False}, None),
        ({"has_quorum": False}, None),
        ({"is_streaming": False, "has_replayed_its_wal": True}, 20),
        ({"is_streaming": False}, None),
        ({"is_cloning": True}, None),
        ({"damage": "A page is lost."}, None),
        ({"is_failover_paused": True}, None),
    ],
)
def test_both_standbys_must_be_better_off(other, after_s):
    reports = msgspec.to_builtins([standby(), standby(**other)])

    assert next((s for s in range(999) if watchdog.should_stop(s, reports)), None) == after_s


@pytest.mark.parametrize("is_known", [True, False])
def test_the_lease_is_released_only_after_the_servers_were_killed(is_known):
    dog = watchdog.Watchdog(None)
    dog._post = Mock(return_value=msgspec.to_builtins(standby()))
    with (
        subprocess.Popen(["cat"], stdin=subprocess.PIPE) as patroni,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE) as postgres,
    ):
        servers = {
            "patroni": (patroni.pid, watchdog.start_time(patroni.pid)),
            "postgres": (postgres.pid, watchdog.start_time(postgres.pid) if is_known else "1"),
        }
        state = {"name": "a", "is_primary": True, "fails_over": True, "etcd_port": 1, "fault": ""}
        state |= {"agents": [("b", 1), ("c", 1)], "servers": servers}
        dog.hear(state)
        dog.tick(3600)  # the whole machine was paused
        dog._post.assert_not_called()
        for _ in range(20):
            dog.tick(1)

    assert patroni.returncode == -signal.SIGKILL
    assert postgres.returncode == (-signal.SIGKILL if is_known else 0)
    assert sum("txn" in call.args[2] for call in dog._post.call_args_list) == is_known


def disk_test(home, reserve_bytes=1):
    config = SimpleNamespace(database=SimpleNamespace(reserve_bytes=reserve_bytes))
    return write_test.WriteTest(
        Mock(home=Mock(database=home / "db"), directory=home, config=config)
    )


async def finish(test):
    test.update(DatabaseState())
    await asyncio.wait([test._test])
    test.update(DatabaseState())
    return test.fault, test.can_write


async def test_a_disk_is_fit_only_with_room_and_a_completed_write(tmp_path, monkeypatch):
    assert not disk_test(tmp_path).can_write
    assert await finish(disk_test(tmp_path)) == ("", True)
    assert await finish(disk_test(tmp_path, 1 << 60)) == (IS_FULL, False)
    monkeypatch.setattr(write_test, "_write", Mock(side_effect=OSError(errno.EROFS, "")))
    assert await finish(disk_test(tmp_path)) == (FAILS, False)


async def test_a_slow_disk_does_not_hang_while_commits_go_on(tmp_path, monkeypatch):
    test, released, faults = disk_test(tmp_path), threading.Event(), []
    monkeypatch.setattr(write_test, "_write", lambda file: released.wait())
    for lsn in (1, 2, 3, 3, 4):
        test.update(DatabaseState(received_lsn=lsn))
        faults.append(test.fault)
    released.set()
    await test._test

    assert faults == ["", "", "", HANGS, ""]


def test_a_full_disk_still_learns_where_the_primary_is(tmp_path, monkeypatch):
    site.replace_quickly(file := tmp_path / "hosts", b"host=former")
    monkeypatch.setattr(site.tempfile, "mkstemp", Mock(side_effect=OSError(errno.ENOSPC, "")))

    site.replace_quickly(file, b"host=b")

    assert file.read_text().split() == ["host=b"]


@pytest.mark.parametrize(
    ("health", "text"),
    [(Health(disk_faults={"a": HANGS}), "on a hangs"), (Health(other_stores=("a",)), "different")],
)
def test_status_gives_the_cause_and_does_not_advise_a_start(health, text):
    reports = dict.fromkeys("bc", standby(health=health))
    members = overview.from_reports(Mock(located=lambda roster: roster), ROSTER, reports, "b")

    assert any(text in one.text for one in members.problems())
    assert not any("Start it" in one.fix for one in members.problems())
    advice = "\n".join(service._unsaid(members, members.host_loss()[1]))
    assert advice.count(next(members.problems()).fix) == 1


@pytest.mark.parametrize(("store", "found"), [("ours", ()), ("", ()), ("theirs", ("a",))])
async def test_another_store_is_recognized_by_its_health_check(store, found):
    async def health(request):
        return web.Response(headers={STORE_HEADER: store})

    async with RawTestServer(health) as server, aiohttp.ClientSession() as session:
        host = Profile(name="a", address=server.host, s3_port=server.port)
        assert await other_stores.among([host], "ours", session) == found
