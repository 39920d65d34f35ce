"""A host knows how far its copy of the database has got, whether or not PostgreSQL runs."""

from objstore_site.failover import data_directory
from objstore_site.failover.database import DatabaseState, LocalDatabase
from objstore_site.failover.positions import PositionTracker
from tests.support.postgres_servers import crash, execute, start_and_promote

FLUSHED = "SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint"


async def test_the_position_includes_what_was_written_after_the_last_checkpoint(site, server):
    server.stop()
    server.shared = None
    start_and_promote(server)
    execute(server, "CHECKPOINT", "CREATE TABLE t AS SELECT generate_series(1, 400000)")
    written, tracker = execute(server, FLUSHED), PositionTracker(site)
    await tracker.update(await LocalDatabase(site.postgres_sockets).state(), 0)
    assert (2, written) <= tracker.position < (2, written + 8192)

    written = execute(server, "DROP TABLE t", FLUSHED)
    crash(server)
    await tracker.update(DatabaseState(), 0)
    assert (2, written) <= tracker.position < (2, written + 8192)
    assert data_directory.position(site) == tracker.position


def test_the_position_is_found_after_a_record_that_spans_segments_or_ends_one(site, server):
    for statement in (
        "pg_logical_emit_message(true, '', repeat('x', 40000000))",
        "pg_switch_wal()",
    ):
        written = execute(server, f"SELECT {statement}", FLUSHED)
        assert (1, written) <= data_directory.position(site) < (1, written + 8192)


def test_a_copy_of_another_epoch_or_an_unfinished_clone_has_no_position(site, server):
    server.stop()
    data_directory.assign(site, 7)
    assert data_directory.position(site) == (0, 0)
    data_directory.assign(site, 0)
    (site.home.database / "global" / "pg_control").unlink()
    assert data_directory.position(site) == (0, 0)


async def test_a_copy_with_a_damaged_control_file_has_no_position(site, server):
    server.stop()
    reached, tracker = data_directory.position(site), PositionTracker(site)
    with (site.home.database / "global/pg_control").open("r+b") as file:
        file.seek(32)
        file.write(b"\x7f" * 24)  # the last checkpoint, with its timeline

    assert data_directory.position(site) == (0, 0)
    await tracker.update(DatabaseState(), 0)
    assert tracker.unusable_wal == reached

    (site.home.database / "global/pg_control").unlink()
    await tracker.update(DatabaseState(), 0)
    assert tracker.unusable_wal == reached
