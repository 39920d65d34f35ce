"""Backups of a real PostgreSQL into a directory: gaps, failovers, limits and the schedule."""

import os
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import psycopg
import pytest
from django.db import connection

from objstore_core.base.config import config, override
from objstore_core.base.errors import BackupDamaged, BackupError, BackupUnavailable
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.tenants.keyring import keyring
from objstore_features.backup import (
    archiver,
    base_backup,
    catalog,
    chain_test,
    continuity,
    control,
    restore_test,
    schedule,
    status,
)
from objstore_features.backup.destinations.opening import find_backups, open_destination
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.postgres import recovery
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.recovery import findings
from storage_nodes.node import keyfile
from tests.support import session

pytestmark = pytest.mark.timeout(600)


def go_on():
    pass


@contextmanager
def connected(server, user="objstore"):
    """Django and the configuration use this server in the block."""
    before = connection.settings_dict
    connection.close()
    options = {**before["OPTIONS"], "host": str(server.sockets)}
    place = {"NAME": "objstore", "HOST": str(server.sockets), "OPTIONS": options}
    connection.settings_dict = {**before, **place}
    # The first host is down, as after a failover.
    url = f"postgresql://{user}@/objstore?host={server.sockets}/absent,{server.sockets}"
    try:
        with override(database={"url": url}):
            yield
    finally:
        connection.close()
        connection.settings_dict = before


@pytest.fixture
def place():
    with tempfile.TemporaryDirectory(prefix="pg-", dir="/tmp") as directory:
        Path(directory).chmod(0o711)
        (Path(directory) / "backups").mkdir()
        yield Path(directory)


@pytest.fixture
def server(place, django_db_blocker):
    made = EmbeddedPostgres(
        place / "data",
        place / "sock",
        log=place / "log",
        settings={"shared_buffers": "16MB", "fsync": "off"},
    )
    session.current().copy_migrated_server(made.data)
    keyfile.load_or_create(place / "node.key")
    made.start()
    try:
        with (
            django_db_blocker.unblock(),
            override(
                backup={"destination": str(place / "backups"), "scratch_dir": place},
                nodes={"key_file": place / "node.key", "reserve_bytes": 0, "reserve_fraction": 0},
            ),
            connected(made),
        ):
            keyring().prepare()
            statements.changed("CREATE TABLE note (text text)")
            yield made
    finally:
        made.stop()


def note(text):
    statements.changed("INSERT INTO note VALUES (%s)", text)
    return statements.one("SELECT clock_timestamp()")


def entries():
    with open_destination() as destination:
        return catalog.read(destination).entries


def notes_at(to, into=None):
    with open_destination() as destination:
        entry = catalog.read(destination).choose(to)
        with recovery.recovered(destination, entry, go_on, to=to, into=into) as restored:
            return [text for (text,) in restored.execute("SELECT text FROM note")]


def slots():
    return statements.one("SELECT count(*) FROM pg_replication_slots")


def restart(server, **settings):
    connection.close()
    server.stop()
    server.settings |= settings
    server.start()


def test_a_restore_follows_a_failover_and_starts_without_patronis_settings(server, place):
    (server.data / "postgresql.base.conf").write_text("work_mem = 5MB\n")
    (server.data / "patroni.dynamic.json").write_text("{}")
    with (server.data / "postgresql.conf").open("a") as file:
        file.write("ssl = on\nssl_cert_file = '/nowhere'\nhba_file = '/nowhere'\n")
    with (server.data / "postgresql.auto.conf").open("a") as file:
        file.write("synchronous_standby_names = 'nobody'\n")
    base_backup.create(go_on)
    note("before")
    archiver.archive_new_wal(go_on)
    note("not yet archived")
    # A standby that is promoted has the same slot, and begins a new timeline.
    connection.close()
    server.stop()
    (server.data / "standby.signal").touch()
    hba = str(server.data / "pg_hba.conf")
    restart(server, ssl="off", hba_file=hba, synchronous_standby_names="")
    with psycopg.connect(server.url()) as standby:
        assert standby.execute("SELECT pg_promote()").fetchone() == (True,)
    target = note("after")
    statements.one("SELECT pg_switch_wal()")
    note("last")
    archiver.archive_new_wal(go_on)

    assert [span.timeline for span in entries()[0].spans] == [1, 2]
    assert status.current().state == "pending"
    schedule.tick(go_on)
    assert (status.current().message, len(entries())) == ("Backups are up to date.", 1)
    assert Backup.objects.get().restorable_until == entries()[0].until
    assert notes_at(target, place / "restored") == ["before", "not yet archived", "after"]
    restored = EmbeddedPostgres(place / "restored", place / "sock-2", log=place / "log")
    restored.start()
    try:
        with psycopg.connect(restored.url()) as database:
            assert database.execute("SHOW synchronous_standby_names").fetchone() == ("",)
    finally:
        restored.stop()
    assert not list(place.glob("backup-scratch-*"))


def write_wal(rows):
    statements.changed(f"CREATE TABLE filler AS SELECT generate_series(1, {rows})")


def go_back(server, place, *, as_standby=False):
    """Archive a commit, then start an earlier copy of the database. Returns the time."""
    base_backup.create(go_on)
    note("shared")
    connection.close()
    server.stop()
    subprocess.run(["cp", "-a", server.data, place / "copy"], check=True)
    server.start()
    write_wal(20_000)
    abandoned = note("abandoned")
    archiver.archive_new_wal(go_on)
    assert status.current().state == "ok"
    connection.close()
    server.stop()
    shutil.rmtree(server.data)
    (place / "copy").rename(server.data)
    if as_standby:
        (server.data / "standby.signal").touch()
    server.start()
    if as_standby:
        with psycopg.connect(server.url()) as standby:
            assert standby.execute("SELECT pg_promote()").fetchone() == (True,)
    note("recovered")
    return abandoned


@pytest.mark.parametrize("as_standby", [False, pytest.param(True, marks=pytest.mark.extended)])
def test_a_database_that_went_back_begins_a_new_chain(server, place, as_standby):
    abandoned = go_back(server, place, as_standby=as_standby)
    write_wal(50_000)  # the server's position is then beyond the archive's
    assert status.current().state == "pending"

    archiver.archive_new_wal(go_on)
    assert "has gone back" in next(findings.check(config())).problem
    schedule.tick(go_on)
    latest = note("latest")
    archiver.archive_new_wal(go_on)

    assert (status.current().state, status.current().errors) == ("ok", ())
    assert notes_at(latest) == ["shared", "recovered", "latest"]
    assert notes_at(abandoned) == ["shared", "abandoned"]


@pytest.mark.extended
def test_a_chain_that_an_earlier_release_mixed_fails_its_test_and_is_replaced(server, place):
    go_back(server, place)
    BackupState.change(server=continuity.server(), tested=None, tested_branch="")
    archiver.archive_new_wal(go_on)
    assert status.current().state == "pending"

    with pytest.raises(BackupDamaged):
        chain_test.run(go_on)
    assert "did not pass its test" in " ".join(status.current().errors)
    schedule.tick(go_on)

    assert (status.current().state, status.current().errors) == ("ok", ())
    assert notes_at(None) == ["shared", "recovered"]


@pytest.mark.extended
def test_removed_wal_ends_the_chain_although_a_slot_exists(server):
    base_backup.create(go_on)
    state = BackupState.load()
    with archiver.primaries.connect() as primary:
        assert not primary.has_removed(state.timeline, state.archived_lsn)
        primary.drop_slot()
        for _ in range(2):
            note("not archived")
            statements.one("SELECT pg_switch_wal()")
            statements.changed("CHECKPOINT")
        primary.create_slot()

    archiver.archive_new_wal(go_on)

    assert status.current().errors == ("The server no longer has WAL that was not archived.",)


def test_an_absent_destination_loses_no_wal_and_a_lost_slot_is_reported_as_a_gap(server, place):
    first = base_backup.create(go_on)
    (place / "backups").rename(place / "unmounted")
    (place / "backups").mkdir()
    while_absent = note("while absent")
    with pytest.raises(BackupError, match="Is it mounted"):
        archiver.archive_new_wal(go_on)
    assert "Is it mounted" in next(findings.check(config())).problem
    assert not list((place / "backups").iterdir())
    (place / "unmounted").rename(place / "backups")
    archiver.archive_new_wal(go_on)
    assert entries()[0].until > while_absent
    assert not list(findings.check(config()))

    statements.one("SELECT pg_drop_replication_slot('objstore_backup')")
    in_the_gap = note("in the gap")
    archiver.archive_new_wal(go_on)

    assert "gap" in status.current().errors[0]
    assert "no WAL is archived" in status.current().message
    assert schedule.is_due(BackupState.load(), in_the_gap + timedelta(minutes=6))
    as_restored = BackupState(destination=BackupState.load().destination, created=in_the_gap)
    as_restored.chain = as_restored.wal_unavailable = ""
    assert schedule.is_due(as_restored, in_the_gap)
    second = base_backup.create(go_on)
    assert first.manifest.chain != second.manifest.chain
    assert not schedule.is_due(BackupState.load(), in_the_gap + timedelta(hours=23))
    assert schedule.is_due(BackupState.load(), in_the_gap + timedelta(hours=25))
    with pytest.raises(BackupError, match="No backup reaches"):
        notes_at(in_the_gap)

    with override(backup={"enabled": False}):
        archiver.archive_new_wal(go_on)
    assert slots() == 0


def test_damaged_wal_stops_only_the_restores_that_need_it(server, place):
    def truncate_newest():
        newest = max(place.glob("backups/*/wal-*"), key=lambda file: file.name.split("-")[-2])
        newest.write_bytes(newest.read_bytes()[:50])

    base_backup.create(go_on)
    note("first")
    # As if the archiver were killed while it wrote a file: the next round repeats the range.
    position = BackupState.load().archived_lsn
    archiver.archive_new_wal(go_on)
    truncate_newest()
    BackupState.change(archived_lsn=position)
    archiver.archive_new_wal(go_on)
    intact_until = entries()[0].until
    note("second")
    archiver.archive_new_wal(go_on)
    truncate_newest()

    assert notes_at(intact_until) == ["first"]
    with pytest.raises(BackupDamaged, match=f"checksum.*--to {catalog.time_text(intact_until)}"):
        notes_at(None)


def test_a_full_disk_releases_the_wal_and_takes_no_backup(server, place):
    base_backup.create(go_on)
    (place / "postgresql").symlink_to(server.data)
    full = {"reserve_bytes": shutil.disk_usage(place).total}

    with override(replace(config(), home=place), nodes=full):
        with pytest.raises(BackupError, match="not enough space"):
            archiver.archive_new_wal(go_on)
        assert slots() == 0
        with pytest.raises(BackupError, match="not enough space"):
            base_backup.create(go_on)
        with open_destination() as destination, pytest.raises(BackupError, match="enough space"):
            restore_test.run(destination, entries()[0].id, go_on, replay_all=False)

    assert [entry.state for entry in entries()] == ["verified"]


def test_a_server_without_a_wal_limit_gets_no_slot_and_damage_fails_the_test(server, place):
    restart(server, max_slot_wal_keep_size="-1")
    note("kept")

    entry = base_backup.create(go_on)

    assert (slots(), entry.state, entry.until) == (0, "verified", entry.manifest.finished)
    assert "unlimited" in status.current().wal_unavailable
    assert status.current().wal_lag_s is None
    (part,) = place.glob("backups/*/base-*-000001.bak")
    part.write_bytes(part.read_bytes()[:-1])
    with open_destination() as destination, pytest.raises(BackupDamaged, match=part.name):
        restore_test.run(destination, entry.id, go_on, replay_all=True)
    assert entries()[0].state == "failed"


def test_the_schedule_takes_a_backup_a_day_after_the_last(server):
    base_backup.create(go_on)
    schedule.tick(go_on)
    assert len(entries()) == 1

    yesterday = note("today") - timedelta(days=1)
    Backup.objects.update(finished=yesterday)
    # The upkeep would read the time from the destination again.
    BackupState.change(attempted=yesterday, maintained=note("later"))
    schedule.tick(go_on)

    assert [one.state for one in entries()] == ["verified", "verified"]


def test_a_new_store_waits_and_only_a_possible_backup_becomes_overdue(server):
    statements.one("SELECT pg_create_physical_replication_slot('objstore_backup', true)")
    schedule.tick(go_on)
    archiver.archive_new_wal(go_on)
    assert (status.current().state, slots(), BackupState.load().attempted) == ("pending", 0, None)

    BackupState.change(created=note("") - timedelta(days=1))
    status.measure()
    assert metrics.backup_overdue.values == {(): 1}
    assert [finding.level for finding in findings.check(config())] == ["error"]

    statements.changed("CREATE ROLE plain LOGIN")
    with connected(server, "plain"), pytest.raises(BackupUnavailable, match="REPLICATION"):
        base_backup.create(go_on)
    BackupState.change(attempted=None)
    statements.changed("CREATE DATABASE other")
    schedule.tick(go_on)

    status.measure()
    assert (metrics.backup_overdue.values, metrics.backup_missing.values) == ({(): 0}, {(): 1})
    assert (status.current().state, slots()) == ("unavailable", 0)
    assert "other databases: other" in status.current().message


def test_a_saved_destination_takes_over_and_is_found_without_the_database(server, place):
    (place / "saved").mkdir()
    with override(replace(config(), home=place)):
        earlier = base_backup.create(go_on)
        control.set_destination("filesystem", {"location": str(place / "saved")}, actor="test")
        schedule.tick(go_on)
        moment = note("after the change")
        archiver.archive_new_wal(go_on)
        assert notes_at(moment) == ["after the change"]
        assert control.overview()["last_destination"] == str(place / "saved")

        connection.close()
        server.stop()
        with find_backups() as found:
            (entry,) = catalog.read(found).entries
        assert entry.id != earlier.id
        given = replace(config(), explicit=frozenset({"OBJSTORE_BACKUP_DESTINATION"}))
        with override(given), find_backups() as found:
            assert [one.id for one in catalog.read(found).entries] == [earlier.id]


@pytest.mark.extended
def test_unreadable_wal_ends_the_chain_and_the_next_begins_behind_it(server, place):
    with open_destination() as destination, archiver.primaries.connect() as primary:
        destination.prepare()
        archiver.begin_chain(primary)
        note("not archived")
        assert not primary.has_damaged_wal(1, primary.flushed_lsn() - 1, primary.flushed_lsn())
        name = statements.one("SELECT pg_walfile_name(pg_switch_wal())")
        os.truncate(place / "data/pg_wal" / name, primary.segment_bytes // 2)
        damaged_until = primary.flushed_lsn()

        archiver.catch_up(primary, destination, go_on)

        state = BackupState.load()
        assert not state.chain
        assert "cannot read WAL" in state.wal_error
        chain = archiver.begin_chain(primary)
        assert BackupState.load().archived_lsn > damaged_until
        archiver.catch_up(primary, destination, go_on)
        assert BackupState.load().chain == chain
