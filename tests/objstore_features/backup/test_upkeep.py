"""Cleaning up and monitoring when backups were interrupted, are out of reach, or never ran."""

import threading
from datetime import timedelta
from types import SimpleNamespace
from uuid import uuid4

import pytest
from django.core.files.storage import FileSystemStorage

from objstore_core.base import clock
from objstore_core.base.config import config, override
from objstore_core.base.crypto import key_file
from objstore_core.base.observability import metrics
from objstore_core.jobs.models import Job
from objstore_features.backup import due, maintenance, names, status
from objstore_features.backup.destinations.storage import StorageDestination
from objstore_features.backup.models import Backup, BackupState
from storage_nodes.models import MetadataCheck
from tests.support.backups import Memory, at
from tests.support.holds import held
from workers.helpers.backups import run_round
from workers.runtime import stopping

pytestmark = pytest.mark.django_db


@pytest.fixture
def kept(tmp_path):
    key_file(tmp_path / "master.key")
    with override(crypto={"master_key_file": tmp_path / "master.key"}):
        yield Memory()


def test_a_backup_whose_manifest_a_kill_truncated_is_deleted(kept):
    whole, cut = kept.backup(0, passed=None), kept.backup(1, passed=None)
    kept.files[names.info(cut)] = b""

    maintenance.delete_unfinished(kept)

    assert kept.names() == {names.info(whole), names.part(whole, 0)}


def test_nothing_expires_while_the_only_proof_may_be_on_an_absent_drive(kept):
    ids = [kept.backup(hour, passed=None) for hour in range(3)]
    primary = SimpleNamespace(now=lambda: at(4))

    def remaining():
        return [entry.id for entry in maintenance.run(primary, kept, lambda: None).entries]

    kept.unreachable = {"drive 1": "Its node is down."}
    assert remaining() == ids
    kept.unreachable = {}
    assert remaining() == ids[1:]


def test_a_backup_is_due_a_day_after_the_last():
    last = clock.now()
    Backup.objects.create(
        id="a", state="verified", finished=last, chain="c", size_bytes=1, stored_bytes=1
    )
    state = BackupState(attempted=last, failures=0, chain="c")

    assert not due.is_due(state, last + timedelta(hours=23))
    assert due.is_due(state, last + timedelta(hours=24))


def test_backups_become_overdue_even_if_no_backup_job_ever_runs():
    status.measure()
    assert metrics.backup_overdue.values == {(): 0}

    BackupState.change(created=clock.now() - timedelta(days=1))
    status.measure()
    assert metrics.backup_overdue.values == {(): 1}


def test_a_silent_destination_does_not_hold_up_a_stopping_worker(tmp_path, monkeypatch, caplog):
    asked, released = threading.Event(), threading.Event()

    def silent(storage, name):
        asked.set()
        released.wait(60)

    monkeypatch.setattr(FileSystemStorage, "exists", silent)
    monkeypatch.setattr(stopping, "is_requested", asked.is_set)
    with override(backup={"destination": str(tmp_path)}):
        destination = StorageDestination(config().backup, uuid4())
    try:
        run_round(lambda check: destination.names(), SimpleNamespace())
    finally:
        released.set()

    assert "cut short by a stop" in caplog.records[-1].why


def test_a_database_that_is_behind_its_drives_expires_no_backup(kept):
    ids = [kept.backup(hour) for hour in range(2)]
    kept.wal(0, 1)
    primary = SimpleNamespace(now=lambda: at(24 * 10))

    def remaining():
        return [entry.id for entry in maintenance.run(primary, kept, lambda: None).entries]

    MetadataCheck.objects.create(single=True, compared=at(2))
    with held():
        assert remaining() == ids
    assert remaining() == ids[1:]


def test_a_backup_replaces_another_only_after_a_comparison_with_the_journal(kept):
    kept.backup(0)
    kept.backup(2)
    kept.wal(0, 1, 2)
    primary = SimpleNamespace(now=lambda: at(24 * 10))
    MetadataCheck.objects.create(single=True, compared=at(1))

    assert len(maintenance.run(primary, kept, lambda: None).entries) == 2
    assert Job.objects.filter(family="scrub_metadata").exists()
    MetadataCheck.objects.update(compared=at(3))
    assert len(maintenance.run(primary, kept, lambda: None).entries) == 1
