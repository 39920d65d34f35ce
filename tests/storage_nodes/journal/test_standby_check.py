"""A standby's files are checked while it follows its primary."""

import signal
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

import psutil
import psycopg
import pytest

from objstore_core.base.db.damage import DatabaseDamaged
from objstore_site.embedded import programs
from objstore_site.embedded.postgres import EmbeddedPostgres
from storage_nodes.journal.checking import standby
from tests.storage_nodes.journal.test_pages import FAULTS
from tests.support.local_store import wait_for

SETTINGS = {
    "fsync": "off",
    "shared_buffers": "16MB",
    "autovacuum": "off",
    "max_standby_streaming_delay": "0",
}
TABLES = """
CREATE TABLE version (id int PRIMARY KEY, other int UNIQUE);
INSERT INTO version SELECT n, n FROM generate_series(1, 1000) n;
CREATE UNLOGGED TABLE scratch AS TABLE version;
CREATE TABLE busy AS SELECT 1 AS id;
CREATE INDEX ON busy (id)
"""


@pytest.fixture(scope="module")
def servers():
    with tempfile.TemporaryDirectory() as directory:
        (top := Path(directory)).chmod(0o755)
        first, second = (
            EmbeddedPostgres(top / name, top / f"run-{name}", settings=SETTINGS) for name in "ab"
        )
        first.start()
        first.provide_database()
        with connect(first) as connection:
            connection.execute(TABLES)
        first.stop()
        subprocess.run(["cp", "-a", first.data, second.data], check=True)
        (second.data / "standby.signal").touch()
        (second.data / "postgresql.auto.conf").write_text(f"primary_conninfo = '{first.url()}'\n")
        first.start()
        second.start()
        yield first, second
        second.stop()
        first.stop()


def connect(server):
    return psycopg.connect(server.url(), autocommit=True)


def stop_after_replay(primary, server):
    """Otherwise, its next start could replay a whole page over the damage."""
    with connect(primary) as writer, connect(server) as reader:
        writer.execute("CHECKPOINT")
        position = writer.execute("SELECT pg_current_wal_flush_lsn()::text").fetchone()
        has_replayed = "SELECT WHERE pg_last_wal_replay_lsn() >= %s::pg_lsn"
        wait_for(lambda: reader.execute(has_replayed, position).rowcount, "the replay")
        reader.execute("CHECKPOINT")
    server.stop()


def check(primary, server, pace=lambda: None):
    with connect(primary) as connection:
        standby.check(connection, partial(connect, server), None, pace)


def test_an_intact_standby_passes_while_its_primary_vacuums_and_dumps_stay_clean(servers):
    calls = iter(range(10**6))

    with connect(servers[0]) as writer:

        def churn():
            if next(calls) % 20 == 0:
                writer.execute("UPDATE busy SET id = id + 1")
                writer.execute("VACUUM (TRUNCATE false) busy")

        check(*servers, churn)
        query = "SELECT has_schema_privilege('public', 'pg_objstore', 'USAGE')"
        assert writer.execute(query).fetchone() == (False,)
    dump = [programs.postgresql(None) / "pg_dump", servers[0].url()]
    assert b"pg_objstore" not in subprocess.check_output(dump)


@pytest.mark.parametrize(
    ("relation", "fault"),
    [("version", "zeros"), ("version_pkey", "noise"), ("pg_class", "truncation")],
)
def test_damage_is_found(servers, relation, fault, monkeypatch):
    monkeypatch.setattr(standby, "_CONFIRM_AFTER_S", 0)
    primary, server = servers
    with connect(primary) as connection:
        [(path,)] = connection.execute("SELECT pg_relation_filepath(%s)", [relation])
    stop_after_replay(primary, server)
    intact = (file := server.data / path).read_bytes()
    file.write_bytes(FAULTS[fault](intact, None))
    try:
        server.start()
        with pytest.raises(DatabaseDamaged):
            check(primary, server)
    finally:
        with suppress(psutil.Error):  # it may be restarting after a crash, and then ignores a stop
            server.postmaster().send_signal(signal.SIGQUIT)
        server.stop()
        file.write_bytes(intact)
        server.start()


def test_a_server_that_does_not_follow_is_not_called_damaged(servers, monkeypatch):
    monkeypatch.setattr(standby, "_REPLAY_WITHIN_S", 0)

    with pytest.raises(standby.StandbyBehind):
        check(servers[0], servers[0])


def test_a_check_gives_way_to_a_migration_that_waits_for_its_snapshot(servers, monkeypatch):
    monkeypatch.setattr(standby, "_RENEW_EVERY_S", 0)
    monkeypatch.setattr(standby.pages, "verify", lambda *_, pace, **__: pace())

    with connect(servers[0]) as migration, ThreadPoolExecutor() as pool:
        migration.execute("SELECT pg_advisory_lock(x'0B7EC7'::integer)")

        def compare(connection, _source, pace):
            connection.close()
            pool.submit(migration.execute, "CREATE INDEX CONCURRENTLY ON busy (id)")
            wait_for(pace, "the end of the check", within_s=10)

        monkeypatch.setattr(standby, "_compare", compare)
        with (
            connect(servers[0]) as primary,
            pytest.raises(standby.StandbyBehind, match="migration"),
        ):
            standby.check(primary, partial(connect, servers[1]), object(), lambda: None)


def test_a_zeroed_commit_log_is_found_although_no_row_contradicts_it(servers, monkeypatch):
    monkeypatch.setattr(standby, "_CONFIRM_AFTER_S", 0)
    primary, server = servers
    with connect(primary) as writer:
        insert = "INSERT INTO busy VALUES (0) RETURNING xmin::text::int"
        xids = [writer.execute(insert).fetchone()[0] for _ in range(40)]
        writer.execute("CHECKPOINT")
    check(primary, server)
    server.stop()
    intact = (file := server.data / "pg_xact/0000").read_bytes()
    file.write_bytes(intact[: xids[4] // 4].ljust(len(intact), b"\0"))
    try:
        server.start()
        with pytest.raises(DatabaseDamaged, match="commit log"):
            check(primary, server)
    finally:
        server.stop()
        file.write_bytes(intact)
        server.start()
