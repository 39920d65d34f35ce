"""A database disk that runs out of space is reported, and stops writes until it has room."""

import shutil
from dataclasses import replace
from datetime import timedelta

import pytest

from objstore_core.base import clock
from objstore_core.base.config import config, override
from objstore_core.base.observability import metrics
from objstore_core.jobs.models import DatabaseDisk
from objstore_site.hosts import database_disk
from storage_nodes.cluster import database_disks

pytestmark = pytest.mark.django_db
GIB = 1 << 30


@pytest.fixture
def data(tmp_path):
    (tmp_path / "postgresql/pg_wal").mkdir(parents=True)
    (tmp_path / "postgresql/postmaster.pid").touch()
    with override(replace(config(), home=tmp_path)):
        yield tmp_path / "postgresql"


@pytest.fixture
def measure(monkeypatch):
    """Has one watcher measure a disk of that size, and returns the state that it recorded."""
    monkeypatch.setattr(database_disks, "MEASURE_EVERY_S", 0)
    watcher, usage = database_disks.Watcher(), shutil.disk_usage("/")

    def with_free(free_gib, size_gib=100, **options):
        disk = usage._replace(total=size_gib * GIB, free=int(free_gib * GIB))
        monkeypatch.setattr(shutil, "disk_usage", lambda path: disk)
        watcher.keep(**options)
        return [disk.state for disk in database_disks.current()]

    return with_free


def report(name, state, *, is_standby=True, age_s=0):
    DatabaseDisk.objects.create(
        id=name,
        name=name,
        is_standby=is_standby,
        size_bytes=GIB,
        free_bytes=0,
        state=state,
        measured=clock.now() - timedelta(seconds=age_s),
    )


def test_a_disk_warns_early_and_refuses_until_it_has_room_to_spare(data, measure):
    assert (measure(8), list(database_disk.check(config()))) == (["ok"], [])
    assert (measure(6), database_disks.is_full()) == (["low"], False)
    assert [finding.level for finding in database_disk.check(config())] == ["warning"]

    assert measure(0.9) == measure(1.1) == ["full"]
    (finding,) = database_disk.check(config())
    assert (finding.level, "Writes are refused" in finding.problem) == ("error", True)
    database_disks.publish()
    assert metrics.database_full.values == {(): 1}
    assert list(metrics.database_disk_low.values.values()) == [1]

    assert (measure(1.3), database_disks.is_full()) == (["low"], False)


def test_a_small_disk_has_a_smaller_reserve_unless_one_is_set(data, measure):
    assert measure(0.8, size_gib=2) == ["ok"]
    with override(database={"reserve_bytes": GIB}):
        assert measure(0.8, size_gib=2) == ["full"]
    with override(database={"reserve_bytes": 0}):
        assert measure(0, size_gib=2) == ["low"]


def test_a_directory_without_a_server_is_not_measured(data, measure):
    (data / "postmaster.pid").unlink()
    assert measure(0) == []


def test_writes_go_on_while_one_standby_has_room(data, measure):
    report("primary", "ok", is_standby=False)
    report("former primary", "full", is_standby=False, age_s=600)
    report("other", "ok")
    (data / "standby.signal").touch()
    measure(0)
    assert not database_disks.is_full()
    assert "That standby may stop" in database_disks.problems()[0].text

    DatabaseDisk.objects.filter(name="other").update(state="full")
    assert database_disks.is_full()


def test_during_a_sleep_only_changes_are_recorded_and_the_old_row_counts(
    data, measure, monkeypatch
):
    monkeypatch.setattr(database_disks, "RECORD_EVERY_S", 0)
    monkeypatch.setattr(database_disks.sleep_state, "is_asleep", lambda: True)
    measure(6)
    DatabaseDisk.objects.update(measured=(long_ago := clock.now() - timedelta(minutes=30)))

    assert measure(6, is_asleep=True) == ["low"]
    assert DatabaseDisk.objects.get().measured == long_ago
    assert measure(0.5, is_asleep=True) == ["full"]
    assert database_disks.is_full()
