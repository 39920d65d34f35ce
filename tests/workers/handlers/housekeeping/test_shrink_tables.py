"""After mass deletes, tables and indexes shrink, and their rows stay as they are."""

from unittest.mock import Mock

import psycopg
import pytest

from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import GiveUp, NotYet
from storage_nodes.journal.checking import database as checks
from tests.support.local_store import wait_for
from tests.support.work import perform
from workers.handlers.housekeeping import shrink_tables as job

FILL = """
INSERT INTO version (id, bucket_id, key, rank, is_latest, is_marker, is_null, size, etag, headers,
                     metadata, tags, storage_class, storage_policy, lock_hold, last_modified)
SELECT gen_random_uuid(), md5('')::uuid, md5(n::text), -n, true, false, true, n, md5(''), '{}',
       '{}', '{}', 'STANDARD', 'rep-1', n = 4000, now() FROM generate_series(1, 4000) n;
INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)
SELECT id, n, bucket_id, size, 1, 0, 1 FROM version, generate_series(0, 1) n;
DELETE FROM version WHERE mod(size, 20) > 0;
DELETE FROM extent WHERE mod("offset", 20) > 0;
ANALYZE version, extent
"""
SIZES = """
SELECT pg_relation_size(name)
  FROM unnest('{version, extent, version_rank, extent_of_version}'::text[]) name
"""


@pytest.fixture(autouse=True)
def sparse(database, monkeypatch):
    monkeypatch.setattr(job, "MIN_WASTE_BYTES", 200_000)
    statements.changed(FILL)


def sizes():
    return [size for (size,) in statements.rows(SIZES)]


def contents():
    tables = ("version", "extent", "extent_delta", "change", "row_digest")
    return [statements.rows(f"SELECT t::text FROM {table} t ORDER BY 1") for table in tables]


def test_scattered_deletes_give_their_space_back():
    before, rows = sizes(), contents()

    # Another database's transaction can keep a vacuum from removing rows for a while.
    def has_shrunk():
        perform(job.shrink_tables)
        return all(now < then / 2 for now, then in zip(sizes(), before, strict=True))

    wait_for(has_shrunk, "smaller tables")

    assert contents() == rows
    assert statements.rows("SELECT * FROM sparse_tables(200000)") == []


def test_a_locked_row_is_not_waited_for():
    slot = "SELECT ctid FROM version WHERE size = 4000"
    with checks.connect() as request, request.transaction():
        [(before,)] = request.execute(f"{slot} FOR SHARE")
        page = int(before[1:].split(",")[0])

        statements.rows("SELECT vacate_pages('version', %s, %s)", page, page + 1)

        assert statements.one(slot) == before


def test_a_full_disk_only_loses_the_index_of_an_interrupted_run():
    statements.changed("""
        INSERT INTO database_disk (id, name, is_standby, size_bytes, free_bytes, state, measured)
        VALUES ('a', 'a', true, 1e10, 1e6, 'full', now());
        CREATE INDEX version_rank_ccnew ON version (rank);
        UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'version_rank_ccnew'::regclass
    """)
    before = sizes()

    perform(job.shrink_tables)

    assert sizes() == before
    assert statements.one("SELECT to_regclass('version_rank_ccnew')") is None
    with pytest.raises(GiveUp, match="too little room"):
        list(job.shrink_tables("", None, Mock(detail={"full": True})))


def test_the_indexes_of_a_damaged_database_are_kept_as_evidence(monkeypatch):
    def verify(*_, **__):
        raise DatabaseDamaged("The table version has lost rows.")

    monkeypatch.setattr(job.pages, "verify", verify)
    before = sizes()

    perform(job.shrink_tables)

    assert sizes() == before
    assert Job.objects.filter(family="scrub_metadata").exists()


def test_a_check_that_is_no_job_does_not_wait_for_the_whole_run(monkeypatch):
    def check_meanwhile(connection, pace):
        pace()
        checks.check(Mock(), pace=lambda: pace() or pytest.fail("The job went on."), repair=False)

    monkeypatch.setattr(job, "_is_intact", check_meanwhile)

    with pytest.raises(NotYet, match="giving way"):
        perform(job.shrink_tables)


def test_a_server_whose_concurrent_reindex_loses_rows_is_refused(monkeypatch):
    monkeypatch.setattr(psycopg.ConnectionInfo, "server_version", 140003)

    with pytest.raises(GiveUp, match=r"before 14\.4"):
        perform(job.shrink_tables)
