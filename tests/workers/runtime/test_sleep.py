"""An idle single host stops writing, and neither status nor the clock takes that for an outage."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.db import connection

from objstore_core.base import clock
from objstore_core.base.config import config, override
from objstore_core.base.observability import memory_directory
from objstore_core.django_helpers import statements
from objstore_core.jobs import sleep_state, trusted_clock
from objstore_core.jobs.models import ClockState
from objstore_features.backup import due
from objstore_features.backup.models import BackupState
from storage_nodes.cluster import health
from workers.runtime import sleep

HOUR = timedelta(hours=1)


@pytest.fixture
def host(journaled, tmp_path, monkeypatch):
    """A host that has just fallen asleep, ten seconds before a full hour."""
    for name in ("run", "postgresql"):
        (tmp_path / name).mkdir()
    (tmp_path / "postgresql/PG_VERSION").touch()
    for name in ("AFTER_CHANGE_S", "AFTER_JOB_S", "CHECK_EVERY_S"):
        monkeypatch.setattr(sleep, name, 0)
    host = SimpleNamespace(now=clock.now().replace(minute=59, second=50), has_room=True)
    monkeypatch.setattr(sleep, "_database_time", lambda: host.now)
    monkeypatch.setattr(trusted_clock, "_database_time", lambda: host.now)
    monkeypatch.setattr(memory_directory, "PARENT", tmp_path)
    monkeypatch.setattr(health, "heartbeats", health.Heartbeats(all_answered_at=float("inf")))
    trusted_clock.observe()
    BackupState.load()
    statements.changed("DELETE FROM job; DELETE FROM change")
    with override(replace(config(), home=tmp_path)):
        host.sleep = sleep.Sleep(host, is_allowed=True)
        host.sleep.keep()
        assert sleep_state.is_asleep()
        yield host
    sleep_state.withdraw()


def test_a_sleep_goes_on_without_writing(host):
    statements.changed("SET default_transaction_read_only = on")
    try:
        host.now += timedelta(seconds=5)
        host.sleep.keep()
    finally:
        statements.changed("RESET default_transaction_read_only")
    assert host.sleep.is_asleep
    assert health.heartbeats.are_paused


CAUSES = {
    "job": lambda host: statements.one("SELECT owe('scrub', '')"),
    "change": lambda host: statements.changed("DELETE FROM journal_state"),
    "unarchived WAL": lambda host: BackupState.change(chain="a", destination="/backups"),
    "silent node": lambda host: setattr(health.heartbeats, "all_answered_at", 0),
    "full disk": lambda host: setattr(host, "has_room", False),
    "vanished home": lambda host: (config().home / "run").rmdir(),
    "vanished database": lambda host: (config().home / "postgresql/PG_VERSION").unlink(),
    "full hour": lambda host: setattr(host, "now", host.now + timedelta(seconds=10)),
    "clock set back": lambda host: setattr(host, "now", host.now - HOUR),
}


@pytest.mark.parametrize("cause", CAUSES)
def test_heartbeats_resume_before_readers_expect_them(host, cause):
    CAUSES[cause](host)
    host.sleep.keep()
    assert (health.heartbeats.are_paused, sleep_state.is_asleep()) == (False, True)
    host.sleep.keep()
    assert not sleep_state.is_asleep()


def test_a_host_that_may_not_sleep_stays_awake(host):
    other = sleep.Sleep(host, is_allowed=False)
    other.keep()
    assert not other.is_asleep


def test_a_sleep_is_announced_again_on_a_new_connection(host):
    sleep_state.withdraw()
    connection.close()
    host.sleep.keep()
    assert sleep_state.is_asleep()


def test_a_jump_during_a_sleep_is_measured_exactly(host):
    ClockState.objects.update(seen=host.now - 0.9 * HOUR)
    host.now += 1.5 * HOUR
    host.sleep.keep()
    assert trusted_clock.observe().jump_s == 5400


def test_a_kill_during_a_sleep_does_not_widen_the_clocks_tolerance(host):
    ClockState.objects.update(seen=host.now - 0.9 * HOUR)
    host.now += 0.2 * HOUR
    sleep.Sleep(host, is_allowed=True).keep()
    assert trusted_clock.observe()


def test_the_wal_archive_counts_as_complete_until_the_sleep_ends(host):
    BackupState.change(chain="a")
    assert clock.now() <= due.wal_last_idle()
    host.sleep.wake()
    host.sleep.keep()
    assert due.wal_last_idle() == host.now
