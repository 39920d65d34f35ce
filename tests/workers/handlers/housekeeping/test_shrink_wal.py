"""An idle server gives up its spare WAL files, but none that a reader needs."""

import tempfile
from pathlib import Path
from unittest.mock import Mock

import psycopg
import pytest

from objstore_core.django_helpers import statements
from objstore_core.jobs.step import GiveUp, NotYet
from objstore_site.embedded.postgres import EmbeddedPostgres
from tests.support.work import perform
from workers.handlers.housekeeping import shrink_wal as job
from workers.handlers.housekeeping.shrink_wal import release_files


@pytest.fixture
def connection():
    with tempfile.TemporaryDirectory() as directory:
        top = Path(directory)
        top.chmod(0o755)
        settings = {"fsync": "off", "shared_buffers": "16MB", "max_slot_wal_keep_size": "192MB"}
        server = EmbeddedPostgres(top / "data", top / "run", settings=settings)
        server.start()
        try:
            with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
                yield connection
        finally:
            server.stop()


def test_used_and_spare_files_go_as_the_archive_follows(connection):
    def files():
        return sorted(connection.execute("SELECT name FROM pg_ls_waldir()"))

    def archive():
        connection.execute("SELECT pg_replication_slot_advance('archive', pg_current_wal_lsn())")

    def write(count):
        for _ in range(count):
            connection.execute("SELECT pg_logical_emit_message(true, '', ''), pg_switch_wal()")

    write(12)
    connection.execute("CHECKPOINT")
    connection.execute("SELECT pg_create_physical_replication_slot('archive', true)")
    write(2)
    before = files()
    assert len(before) > 12

    release_files(connection, is_idle=lambda: True)
    assert files() == before
    archive()
    release_files(connection, is_idle=lambda: False)
    assert files() == before

    for _ in range(3):
        release_files(connection, is_idle=lambda: True)
        archive()

    assert len(files()) <= 6
    slots = connection.execute("SELECT slot_name, wal_status FROM pg_replication_slots")
    assert slots.fetchall() == [("archive", "reserved")]


def test_an_external_server_has_no_surplus(database):
    assert statements.one("SELECT surplus_wal_bytes()") == 0


@pytest.mark.parametrize("is_standby", [False, True])
def test_only_a_standby_that_is_low_on_space_stops_the_job(database, monkeypatch, is_standby):
    statements.changed(
        "INSERT INTO database_disk (id, name, is_standby, size_bytes, free_bytes, state, measured)"
        " VALUES ('a', 'a', %s, 1e10, 1e9, 'low', now())",
        is_standby,
    )
    monkeypatch.setattr(job, "_one", lambda *_: 1)
    monkeypatch.setattr(job, "release_files", release := Mock())

    perform(job.shrink_wal)

    assert release.called != is_standby


@pytest.mark.parametrize(("rounds", "outcome"), [(None, NotYet), (29, GiveUp)])
def test_a_manual_run_does_not_succeed_with_a_surplus_left(database, monkeypatch, rounds, outcome):
    monkeypatch.setattr(job, "_one", lambda _, query: "surplus" in query)

    with pytest.raises(outcome, match="idle"):
        list(job.shrink_wal("", rounds, Mock(detail={"full": True})))
