"""The database is compared with the journal, and each is renewed only from an intact other."""

from contextlib import contextmanager
from unittest.mock import Mock

import pytest
from psycopg.errors import DataCorrupted, DiskFull, InternalError_

from buckets.models import BucketDocument
from objects.maintenance import missing_rows, rewrite
from objects.services.versions.rename import rename
from objstore_core.base.db.damage import DatabaseDamaged, WrongAnswers
from objstore_core.base.errors import BackupDamaged, InternalError, OperationAborted
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from objstore_features.backup import restore_test
from objstore_site.hosts import consolidation
from storage_nodes.cluster import holds
from storage_nodes.journal import queries
from storage_nodes.journal.checking import comparison, database, pages, scratch
from storage_nodes.models import Drive
from tests.support.diverged import Diverged
from tests.support.journals import copy_changes
from tests.support.namespace import acting
from tests.support.older_pages import lost_writes, silently
from tests.support.rebuilding import take_snapshot
from workers.handlers.integrity.scrub_metadata import scrub
from workers.handlers.journaling import snapshots


@pytest.fixture(autouse=True)
def without_pages(monkeypatch):
    monkeypatch.setattr(pages, "verify", lambda *_, **__: [])


@contextmanager
def damaged(table, statement):
    with lost_writes(table):
        silently(statement)
        yield


@pytest.fixture
def space(source):
    space = source.bucket("Enabled")
    for key in ("a", "a", "b"):
        source.do(space, "put", key, b"data")
    copy_changes()
    return space


def test_an_intact_database_passes_also_when_the_changes_exceed_memory(source, monkeypatch):
    monkeypatch.setattr(scratch, "MEMORY_BYTES", 5000)
    source.story(7, "", "Enabled", "Suspended")
    source.do(source.bucket(""), "put", "not journaled yet", b"data")

    outcome = scrub()

    assert (outcome.repairs, outcome.journal_problem) == ([], "")


def test_only_an_internal_error_that_recurs_is_damage(space, monkeypatch):
    unknown = InternalError_("something that no list has")
    errors = [DiskFull("full"), unknown, None, unknown, unknown, unknown]
    monkeypatch.setattr(database.derived, "require_unjournaled", Mock(side_effect=errors))

    with pytest.raises(DiskFull):
        scrub()
    assert scrub().repairs == []
    assert not statements.one("SELECT metadata_is_damaged()")
    with pytest.raises(DatabaseDamaged, match="no list has"):
        scrub()
    assert statements.one("SELECT metadata_is_damaged()")


def test_a_backup_with_intact_pages_but_lost_extents_fails_its_restore_test(space):
    with database.connect() as restored:
        restore_test._require_intact(restored, lambda: None)
        with damaged("extent", "DELETE FROM extent"), pytest.raises(BackupDamaged, match="extent"):
            restore_test._require_intact(restored, lambda: None)


def test_each_difference_holds_collection_until_it_is_repaired(space):
    for table, statement, is_wrong in (
        ("version", "DELETE FROM version WHERE key = 'b'", True),
        ("version", "UPDATE version SET acl = 'public-read'", True),
        ("version", "UPDATE version SET is_latest = false", True),
        ("extent", "UPDATE extent SET skip = 1, length = 1", False),
        ("segment", "DELETE FROM segment", False),
        ("access_key", "UPDATE access_key SET enabled = NOT enabled", True),
        ("access_key", "UPDATE access_key SET id = reverse(id)", True),
    ):
        with damaged(table, statement):
            with pytest.raises(DatabaseDamaged, match=f"table {table} "):
                scrub()
            assert (holds.may_collect(), holds.refuses_requests()) == (False, is_wrong)
            assert table in holds.current().problem
        scrub()
        assert holds.may_collect()


@pytest.mark.parametrize("is_new_lineage", [False, True])
def test_a_snapshot_of_a_damaged_database_is_not_published(source, space, is_new_lineage):
    before = source.journal("snap")
    silently("DELETE FROM version WHERE key = 'b'")
    if is_new_lineage:
        queries.begin_lineage(queries.state(0), 1000)

    with pytest.raises(NotYet, match="1 row fewer"):
        take_snapshot()

    assert source.journal("snap") == before
    assert statements.one("SELECT count(*) FROM job WHERE family = 'scrub_metadata'") == 1


@pytest.mark.parametrize("versioning", ["", "Enabled"])
def test_a_delete_that_damage_made_miss_is_repeated_after_the_repair(source, versioning):
    space = source.bucket(versioning)
    source.do(space, "put", "hidden", b"data")
    named = [statements.one("SELECT id FROM version").hex] if versioning else []
    with damaged("version", "DELETE FROM version"):
        source.do(space, "delete", "hidden", *named)
    source.do(space, "delete", "written later", *named)
    source.do(space, "put", "written later", b"data")
    copy_changes()
    assert source.rebuild().rows["missed_delete"] == 2
    assert Diverged(source).versions() == [("written later", 4)]

    assert len(scrub().repairs) == 1

    assert statements.rows("SELECT key FROM version") == [("written later",)]
    assert statements.rows("SELECT FROM missed_delete") == scrub().repairs == []


def test_a_snapshot_clears_the_missed_deletes_that_a_paused_check_has_left(source, monkeypatch):
    monkeypatch.setattr(snapshots, "MAX_OVERDUE_DELETES", 0)
    source.do(source.bucket(""), "delete", "absent")
    copy_changes()
    take_snapshot()
    assert statements.rows("UPDATE missed_delete SET created = '2020-01-01' RETURNING 1")

    take_snapshot()

    assert statements.rows("SELECT FROM missed_delete") == []


def repeat_deletes():
    return statements.one("SELECT repeat_missed_deletes(ARRAY(SELECT id FROM missed_delete))")


def test_a_missed_delete_spares_a_version_that_another_cell_sends_later(source):
    space = source.bucket("")
    source.do(space, "put", "model", b"")
    source.do(space, "delete", "sent")
    statements.rows(
        "SELECT mirror_put(jsonb_populate_record(v, jsonb_build_object("
        "'id', gen_random_uuid(), 'key', 'sent')), '[]', NULL) FROM version v"
    )

    assert repeat_deletes() == 0
    assert statements.one("SELECT count(*) FROM version") == 2


def test_a_missed_delete_waits_while_its_bucket_is_locked_or_fenced(source):
    space = source.bucket("")
    source.do(space, "put", "hidden", b"data")
    bucket_id = statements.one("SELECT bucket_id FROM version")
    with damaged("version", "DELETE FROM version"):
        source.do(space, "delete", "hidden")

    with database.connect() as other, other.transaction():
        other.execute("SELECT pg_advisory_xact_lock(high, low) FROM lock_bucket(%s)", [bucket_id])
        assert repeat_deletes() == 0
    role = BucketDocument.objects.create(bucket_id=bucket_id, kind="cell_role", body="fenced")
    assert repeat_deletes() == 0
    role.delete()
    assert repeat_deletes() == 1


def copies_of(source, name):
    return [one.shards[name] for one in source.storage.everything.values() if name in one.shards]


def test_a_bad_copy_of_the_journal_is_renewed_from_a_good_one(source, space):
    names = [source.journal()[-1], source.journal("snap")[-1]]
    for name in names:
        copies_of(source, name)[0][:200] = bytes(200)

    assert len(scrub().repairs) == 2

    assert [len({*map(bytes, copies_of(source, name))}) for name in names] == [1, 1]


def test_without_a_good_copy_the_database_gives_a_new_snapshot(source, space):
    for copy in copies_of(source, source.journal()[-1]):
        copy[200] ^= 1
    with damaged("extent", "DELETE FROM extent"), pytest.raises(DatabaseDamaged):
        scrub()
    with pytest.raises(DatabaseDamaged):  # only the journal could refute the finding
        scrub()
    statements.changed("DELETE FROM metadata_check")

    assert scrub().journal_problem
    copy_changes("snapshot")

    assert source.rebuild().rows["version"] == 3


def test_versions_that_the_journal_missed_are_journaled_and_not_dropped(source, space):
    source.do(space, "put", "missed", b"data")
    statements.changed("DELETE FROM change WHERE key = 'missed'")

    assert "lacks" in scrub().journal_problem
    copy_changes("snapshot")

    assert source.rebuild().rows["version"] == 4


def test_the_ledger_the_usage_and_the_sequences_are_corrected(space):
    segment = statements.one("SELECT segment_id FROM extent")
    silently("TRUNCATE segment_account, extent_delta, usage_delta; SELECT setval('version_seq', 1)")
    assert not rewrite.is_accounted(segment)

    scrub()

    assert rewrite.is_accounted(segment)
    assert statements.one("SELECT sum(versions) FROM usage_delta") == 3
    assert statements.one("SELECT nextval('version_seq') > -min(rank) FROM version")


def test_a_bucket_whose_rows_are_lost_does_not_count_as_empty(space):
    silently("DELETE FROM version")

    assert not statements.one("SELECT bucket_is_empty(id) FROM bucket")
    with pytest.raises(WrongAnswers):
        scrub(repair=False)
    assert not holds.current()


def test_a_session_that_returns_after_its_end_is_damage(source):
    insert = "INSERT INTO django_session VALUES ('key', '', now() + interval '1 day')"
    statements.changed(f"{insert}; DELETE FROM django_session")
    silently(insert)

    with pytest.raises(WrongAnswers, match="session"):
        scrub()


def test_a_version_that_has_lost_an_extent_is_neither_read_nor_passed_on(source):
    space = source.bucket("")
    source.do(space, "put", "key", bytes(100_000))
    silently("UPDATE extent SET length = 10")
    who, bucket = acting(source.do(space, "look", "key"))

    with pytest.raises(InternalError, match="incomplete"):
        source.do(space, "get", "key")
    with pytest.raises(InternalError):
        source.run(rename(space.store, who, bucket, "key", "other"))

    assert statements.rows("SELECT key FROM version") == [("key",)]


def test_a_table_that_an_earlier_release_left_out_of_its_snapshot_is_no_damage(space, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(queries, "TABLES", [one for one in queries.TABLES if one.name != "zone"])
        patch.setattr(queries, "BY_NAME", {})
        patch.setattr(comparison.Comparison, "finish", lambda _: None)
        take_snapshot()

    assert not scrub().journal_problem


def test_consolidation_removes_no_drive_that_only_seems_empty(space):
    silently("DELETE FROM segment")

    with pytest.raises(OperationAborted, match="table segment"):
        consolidation._remove(Drive.objects.all(), "test")


def test_the_usage_reveals_a_lost_version(space):
    bucket_id = statements.one("SELECT bucket_id FROM version")
    assert not missing_rows.detect(bucket_id)

    silently("DELETE FROM version WHERE key = 'b'")

    assert missing_rows.detect(bucket_id)
    assert statements.one("SELECT count(*) FROM job WHERE family = 'scrub_metadata'") == 1


def test_outdated_digests_are_forgotten_and_right_ones_are_kept(source, space):
    statements.changed("UPDATE access_key SET enabled = true; UPDATE segment SET epoch = epoch + 1")
    with lost_writes("row_digest"):
        statements.changed("UPDATE bucket SET name = name")
    with pytest.raises(DataCorrupted):
        source.do(space, "get", "a")

    scrub()

    source.do(space, "get", "a")
    kinds = {kind for (kind,) in statements.rows("SELECT kind FROM row_digest")}
    assert kinds & {"access_key", "segment", "bucket"} == {"access_key", "segment"}


@pytest.mark.parametrize(
    ("table", "change"),
    [
        ("access_key", "DELETE FROM access_key"),
        ("version", "UPDATE version SET lock_hold = true"),
        ("django_session", "INSERT INTO django_session VALUES ('key', '', now())"),
    ],
)
def test_without_the_journal_a_digest_or_slot_is_evidence(source, space, table, change):
    with lost_writes(table):
        statements.changed(change)
    silently("UPDATE row_digest SET digest = digest")  # the rows of an older page are older
    for copy in copies_of(source, source.journal()[-1]):
        copy[200] ^= 1

    with pytest.raises(NotYet, match=table):
        take_snapshot()
    with pytest.raises(WrongAnswers, match=table):
        scrub()


def test_without_the_journal_a_digest_that_is_older_than_its_row_is_no_evidence(source, space):
    with lost_writes("version"):
        statements.rows("SELECT record_digest('superseded', id::text, id::text) FROM version")
    for copy in copies_of(source, source.journal()[-1]):
        copy[200] ^= 1

    assert scrub().journal_problem
