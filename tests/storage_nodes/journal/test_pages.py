"""Damage to PostgreSQL's files is found, and a damaged index is repaired."""

import random
import tempfile
from pathlib import Path

import psycopg
import pytest

from objstore_core.base.db.damage import DatabaseDamaged, WrongAnswers
from objstore_site.embedded.postgres import EmbeddedPostgres
from storage_nodes.journal.checking import pages

FAULTS = {
    "noise": lambda data, older: data[:12288] + random.Random(1).randbytes(4096) + data[16384:],
    "zeros": lambda data, older: data[:8192] + bytes(8192) + data[16384:],
    "truncation": lambda data, older: data[:8192],
    "older": lambda data, older: older,
    "removal": None,
}


@pytest.fixture(scope="module")
def server():
    with tempfile.TemporaryDirectory() as directory:
        top = Path(directory)
        top.chmod(0o755)
        settings = {"fsync": "off", "shared_buffers": "16MB", "autovacuum": "off"}
        server = EmbeddedPostgres(top / "data", top / "run", settings=settings)
        server.start()
        yield server
        server.stop()


def connect(server):
    return psycopg.connect(server.url("postgres"), autocommit=True)


def damage(server, table, relation, fault):
    with connect(server) as connection:
        connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        connection.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, other int UNIQUE)")
        if table == "segment":
            connection.execute("ALTER TABLE segment ADD drives int[] DEFAULT '{1,2}'")
            connection.execute("CREATE INDEX segment_drives ON segment USING gin (drives)")
        insert = f"INSERT INTO {table} SELECT n, n FROM generate_series(%s::int, %s) n"
        connection.execute(insert, (1, 1000))
        connection.execute("CHECKPOINT")
        [(path,)] = connection.execute("SELECT pg_relation_filepath(%s)", [relation])
        older = (file := server.data / path).read_bytes()
        connection.execute(insert, (1001, 1003))
    server.stop()
    file.write_bytes(FAULTS[fault](file.read_bytes(), older)) if FAULTS[fault] else file.unlink()
    server.start()
    return file


@pytest.mark.parametrize("fault", FAULTS)
def test_damage_to_a_table_is_found(server, fault):
    damage(server, "version", "version", fault)

    with connect(server) as connection, pytest.raises(DatabaseDamaged) as found:
        pages.verify(connection)

    assert isinstance(found.value, WrongAnswers) == (fault not in ("noise", "removal"))


@pytest.mark.parametrize("fault", FAULTS)
def test_a_damaged_index_is_rebuilt(server, fault, monkeypatch):
    damage(server, "version", "version_pkey", fault)
    if fault == "zeros":
        monkeypatch.setattr(pages, "_CONCURRENTLY_FROM_BYTES", 0)

    with connect(server) as connection:
        [repair] = pages.verify(connection)
        connection.execute("SET enable_seqscan = off")
        assert connection.execute("SELECT id FROM version WHERE id > 0").rowcount == 1003
    assert "version_pkey" in repair


def test_a_table_of_statistics_is_emptied_unless_repairs_are_off(server):
    damage(server, "job_done", "job_done", "noise")

    with connect(server) as connection:
        with pytest.raises(DatabaseDamaged):
            pages.verify(connection, repair=False)
        assert "emptied" in pages.verify(connection)[0]
        assert connection.execute("TABLE job_done").rowcount == 0


def test_a_wrong_permission_is_not_damage(server):
    (file := damage(server, "version", "version", "older")).chmod(0)

    with connect(server) as connection, pytest.raises(psycopg.errors.InsufficientPrivilege):
        pages.verify(connection)
    file.chmod(0o600)


def test_a_role_without_privileges_still_gets_the_checksums(server):
    damage(server, "version", "version", "noise")

    with connect(server) as connection:
        connection.execute(
            "CREATE ROLE plain; GRANT ALL ON SCHEMA public TO plain;"
            " ALTER TABLE version OWNER TO plain; SET SESSION AUTHORIZATION plain"
        )
        with pytest.raises(DatabaseDamaged, match="invalid page"):
            pages.verify(connection)


def test_a_zeroed_commit_log_is_found(server):
    with connect(server) as connection:
        connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        connection.execute("CREATE TABLE change AS SELECT pg_current_xact_id() AS xid")
        assert pages.verify(connection) == []
    server.stop()
    intact = (log := server.data / "pg_xact/0000").read_bytes()
    log.write_bytes(bytes(len(intact)))
    server.start()
    try:
        with connect(server) as connection, pytest.raises(WrongAnswers, match="commit log"):
            pages.commit_log.verify(connection)
    finally:
        server.stop()
        log.write_bytes(intact)
        server.start()


@pytest.mark.parametrize("fault", ["zeros", "older"])
def test_the_inverted_index_of_drives_is_rebuilt(server, fault):
    damage(server, "segment", "segment_drives", fault)

    with connect(server) as connection:
        assert ["segment_drives" in line for line in pages.verify(connection)] == [True]


def test_a_table_that_the_catalog_has_lost_is_found_after_a_reindex(server):
    with connect(server) as connection:
        connection.execute("CREATE DATABASE unlisted")
    with psycopg.connect(server.url("unlisted"), autocommit=True) as connection:
        connection.execute("CREATE TABLE bucket (id int)")
        connection.execute("DELETE FROM pg_class WHERE relname = 'bucket'")
        connection.execute("REINDEX TABLE pg_class")

        with pytest.raises(DatabaseDamaged, match="catalog are missing"):
            pages.verify(connection)
