"""Jumps of the clock are believed after a wait, and times in the future delay nothing."""

from datetime import timedelta

import pytest
from axes.models import AccessAttempt
from django.db.models import F

from objstore_api.dashboard import attention
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs import trusted_clock
from objstore_core.jobs.models import ClockState, Job
from objstore_features.backup import due
from objstore_features.backup.models import Backup, BackupState
from storage_nodes.node import keyfile
from tests.support.in_process.tiered import mark_journaled
from workers.handlers.housekeeping.reschedule import reschedule

YEAR = timedelta(days=365)


@pytest.fixture(autouse=True)
def observed(module_database):
    ClockState.objects.all().delete()
    assert not trusted_clock.observe()


def move_clock(**by):
    ClockState.objects.update(seen=F("seen") - timedelta(**by))
    return trusted_clock.observe()


def run_for(minutes):
    for _ in range(minutes):
        move_clock(minutes=1)


def hours_in_doubt():
    return round(trusted_clock.doubt_s() / 3600)


def test_a_short_shutdown_holds_nothing():
    assert not move_clock(minutes=59)


def test_each_long_shutdown_is_believed_after_its_own_wait():
    move_clock(hours=12)
    run_for(20)
    move_clock(hours=8)
    assert hours_in_doubt() == 20
    run_for(11)
    assert hours_in_doubt() == 8
    run_for(10)
    assert trusted_clock.doubt_s() == 0


def test_a_lost_row_does_not_end_the_hold():
    move_clock(hours=48)
    statements.changed("TRUNCATE clock_state")

    assert hours_in_doubt() == 48
    assert trusted_clock.hold()
    assert trusted_clock.observe()


@pytest.mark.parametrize(("idle_minutes", "entries"), [(1, 1), (30, 0)])
def test_only_an_active_store_journals_its_readings(idle_minutes, entries):
    mark_journaled()
    ClockState.objects.update(journaled=F("seen") - timedelta(minutes=30))
    copied = clock.now() - timedelta(minutes=idle_minutes)
    statements.changed("UPDATE journal_state SET copied = %s", copied)
    before = statements.one("SELECT count(*) FROM change")

    run_for(3)

    assert statements.one("SELECT count(*) FROM change") == before + entries


def test_correcting_the_clock_ends_the_hold():
    assert move_clock(days=365).wait_s == 86_400
    assert not move_clock(days=-365)


def test_the_log_and_the_dashboard_name_the_jump_and_the_command(caplog):
    keyfile.load_or_create(config().nodes.key_file)
    move_clock(days=365)
    trusted_clock.Watcher().keep()

    for text in (caplog.records[-1].why, str(attention.health(None).findings)):
        assert "skipped 365 days" in text
        assert "objstore jobs trust-clock" in text


def test_setting_the_clock_back_brings_waits_to_the_present():
    Job.objects.all().delete()
    AccessAttempt.objects.create(username="admin", failures_since_start=10)
    AccessAttempt.objects.update(attempt_time=clock.now() + YEAR)

    move_clock(days=-365)
    list(reschedule(Job.objects.get(family="reschedule").subject, None, None))

    assert AccessAttempt.objects.get().attempt_time <= clock.now()


def test_a_backup_from_the_future_does_not_delay_the_next():
    def add(name, finished):
        fields = {"state": "verified", "chain": "c", "size_bytes": 1, "stored_bytes": 1}
        Backup.objects.create(id=name, finished=finished, **fields)

    now = clock.now()
    add("future", now + YEAR)
    add("today", now)
    state = BackupState(chain="c", attempted=now, tested=now + YEAR, tested_branch="c/0")
    state.timeline, state.failures, state.wal_unavailable = 0, 0, ""

    assert not due.is_due(state, now + timedelta(hours=2))
    assert due.is_due(state, now + timedelta(days=2))
    assert due.is_test_due(state, now)
    state.attempted = now + YEAR
    assert due.is_due(state, now)
