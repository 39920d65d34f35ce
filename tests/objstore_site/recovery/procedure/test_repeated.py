"""A merge that follows another recovery, while a host is still away."""

from contextlib import contextmanager

import msgspec
import psycopg
import pytest

from buckets import control
from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.recovery import procedure
from storage_nodes.journal import queries
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.node.history_mark import Mark
from tests.objstore_site.recovery.procedure.test_collisions import begin_upload, send_part
from tests.objstore_site.recovery.procedure.test_merging import (
    HOLD,
    change,
    new_key,
    tenant_without_keys,
)
from tests.support.drives import SealedPack
from tests.support.journals import begin, copy_changes

AWAY = (3, 6, 9, 12)
_TABLES = """
SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace
   AND relkind IN ('r', 'p') AND NOT relispartition
"""


def make_journal_newer(copy):
    """The harness leaves no marks, so the journal's numbers must show that it is newer."""
    copy.sql("DELETE FROM journal_state")
    copy.sql(
        "INSERT INTO journal_state (lineage, origin, number, snapshot, xid)"
        " VALUES (gen_random_uuid(), journal_origin(), 0, 0, change_horizon())"
    )


def current_mark():
    return msgspec.json.decode(statements.one("SELECT history_compare('[]') ->> 'mark'"), type=Mark)


@contextmanager
def undone_afterwards(source):
    """The original's rows and journal are afterwards as they were before the block."""
    copy_changes()
    files = {store: dict(store.shards) for store in source.storage.everything.values()}
    with psycopg.connect(source.url, autocommit=True) as connection:
        tables = [table for (table,) in connection.execute(_TABLES)]
        for table in tables:
            connection.execute(f"CREATE TEMP TABLE saved_{table} AS TABLE {table}")
        yield
        connection.execute("SET session_replication_role = replica")
        for table in tables:
            connection.execute(f"DELETE FROM {table}")
            with connection.cursor().copy(f"COPY saved_{table} TO STDOUT") as reading:
                content = b"".join(map(bytes, reading))
            with connection.cursor().copy(f"COPY {table} FROM STDIN") as writing:
                writing.write(content)
    for store, held in files.items():
        store.shards.clear()
        store.shards.update(held)


@contextmanager
def another_history(source):
    with undone_afterwards(source):
        statements.changed("SELECT history_begin('start'); DELETE FROM journal_state")
        begin()
        yield


def test_a_host_that_returns_does_not_undo_a_restore(source, copy):
    tenant_without_keys()
    bucket, emptied = source.bucket(""), source.bucket("")
    source.do(emptied, "put", "deleted by mistake", b"1")
    key = new_key()
    bucket_id = control.get(bucket.bucket).id
    control.put_document(bucket_id, "tagging", "right")
    copy.fork()
    control.put_document(bucket_id, "tagging", "wrong")
    source.do(emptied, "delete", "deleted by mistake")
    control.delete(control.get(emptied.bucket).id)
    source.do(bucket, "put", "given up", b"22")
    copy.restore(without=AWAY)
    make_journal_newer(copy)
    credentials.delete(key)

    copy.recover()

    assert copy.versions() == [("deleted by mistake", 1)]
    assert copy.column("SELECT body FROM bucket_document") == ["right"]
    assert key not in copy.column("SELECT id FROM access_key")


def test_a_longer_journal_revokes_what_an_earlier_merge_took_from_it(source, copy):
    tenant_without_keys()
    copy.fork(recovered=True)
    key = new_key()
    make_journal_newer(copy)
    assert copy.recover(without=AWAY).merged
    make_journal_newer(copy)
    credentials.delete(key)

    assert copy.recover().merged

    assert copy.column("SELECT id FROM access_key") == []


@pytest.mark.parametrize("recovered", [False, True])
def test_what_a_recovery_took_from_another_history_survives_the_next_merge(source, copy, recovered):
    tenant_without_keys()
    bucket = source.bucket("Enabled")
    source.do(bucket, "put", "old", b"1")
    revoked = new_key()
    copy.fork(recovered=recovered)
    with another_history(source):
        source.do(bucket, "put", "second history", b"22")
        change(source, bucket, "old", {"tags": {"a": "b"}})
        send_part(source, bucket, begin_upload(source, bucket), 1)
        credentials.delete(revoked)
        make_journal_newer(copy)
        assert copy.recover(cause=procedure.RESTORE, without=AWAY).merged
    make_journal_newer(copy)
    source.do(bucket, "put", "first history", b"333")
    change(source, bucket, "old", HOLD | {"acl": "private"})

    assert copy.recover().merged

    assert copy.versions() == [("first history", 3), ("old", 1), ("second history", 2)]
    assert copy.sql("SELECT tags, lock_hold, acl FROM version WHERE key = 'old'") == [
        ({"a": "b"}, True, "private")
    ]
    assert copy.column("SELECT number FROM part") == [1]
    assert revoked not in copy.column("SELECT id FROM access_key")


@pytest.mark.parametrize("is_in_snapshot", [False, True])
def test_what_one_journal_deleted_does_not_return_with_another_that_shares_its_creation(
    source, copy, is_in_snapshot
):
    tenant_without_keys()
    bucket = source.bucket("")
    user = credentials.find_key(bucket.access_key).user

    def key_with_a_chosen_id():
        return credentials.issue_key(user, key_id="chosen-twice").access_key

    copy.fork(recovered=True)
    revoked = new_key()
    source.do(bucket, "put", "deleted", b"1")
    copy_changes()
    statements.rows("SELECT history_compare('[]')")
    with another_history(source):
        credentials.delete(revoked)
        source.do(bucket, "delete", "deleted")
        credentials.delete(key_with_a_chosen_id())
        if is_in_snapshot:
            statements.changed("DELETE FROM journal_state")
            begin()
        make_journal_newer(copy)
        assert copy.recover(without=AWAY).merged
    make_journal_newer(copy)
    source.do(bucket, "put", "later", b"22")
    later = key_with_a_chosen_id()

    conflicts = copy.recover(without=AWAY).merged.conflicts
    make_journal_newer(copy)
    assert not copy.recover().merged.conflicts  # the same journal again

    keys = dict(copy.sql("SELECT id, enabled FROM access_key"))
    assert (keys.get(revoked), keys[later]) == (False if is_in_snapshot else None, True)
    assert ("later", 2) in copy.versions()
    assert [revoked in text for text in conflicts] == [True] * is_in_snapshot
    if not is_in_snapshot:
        assert copy.versions() == [("later", 2)]


def test_an_earlier_merge_takes_nothing_that_was_restored_or_created_after_it(source, copy):
    tenant_without_keys()
    bucket = source.bucket("")
    copy.fork(recovered=True)
    source.do(bucket, "put", "restored", b"1")
    with another_history(source):
        source.do(bucket, "delete", "restored")
        make_journal_newer(copy)
        assert copy.recover(without=AWAY).merged
    make_journal_newer(copy)
    key = new_key()
    statements.changed("UPDATE access_key SET created = now() + '1 hour' WHERE id = %s", key)
    statements.rows("SELECT history_begin('restore')")
    statements.changed("DELETE FROM journal_state")
    begin()

    assert not copy.recover().merged.conflicts

    assert copy.versions() == [("restored", 1)]
    assert dict(copy.sql("SELECT id, enabled FROM access_key"))[key]


@pytest.mark.parametrize("goes_back", [False, True])
def test_a_file_that_a_rebuild_kept_in_place_is_still_kept(source, copy, monkeypatch, goes_back):
    tenant_without_keys()
    statements.rows("SELECT history_compare('[]')")
    copy_changes()
    pack = SealedPack(source.storage, [5000])
    statements.changed("DELETE FROM change WHERE kind = 'segment'")  # it is never journaled
    monkeypatch.setattr(Directory, "quarantine", lambda *_: False)
    notes = source.rebuild(without=AWAY).notes
    assert sum("Kept shards" in note for note in notes) == 2  # one for each drive
    make_journal_newer(copy)
    new_key()

    assert copy.restore() if goes_back else copy.recover().merged

    kept = copy.sql("SELECT segment_id, drive FROM kept_shard ORDER BY drive")
    assert kept == [(pack.id, 1), (pack.id, 2)]


def test_a_merge_is_remembered_although_no_drive_was_in_doubt(source, copy):
    tenant_without_keys()
    bucket = source.bucket("")
    revoked = new_key()
    copy.fork()
    with another_history(source):
        source.do(bucket, "put", "first", b"1")
        credentials.delete(revoked)
        make_journal_newer(copy)
        assert copy.recover(without=AWAY[:1]).merged
    assert copy.column("SELECT history_is_in_doubt()") == [False]
    make_journal_newer(copy)
    source.do(bucket, "put", "second", b"22")
    with copy.in_copy():
        assert not queries.drop_recovery_records()

    assert copy.recover().merged

    assert copy.versions() == [("first", 1), ("second", 2)]
    assert revoked not in copy.column("SELECT id FROM access_key")
    with copy.in_copy():
        statements.changed("DELETE FROM change")
        while queries.drop_recovery_records():
            pass
    assert not copy.sql("TABLE diverged_row")


def test_two_journals_that_are_both_there_are_merged_one_after_the_other(source, copy, monkeypatch):
    tenant_without_keys()
    bucket = source.bucket("")
    copy.fork()
    with another_history(source):
        source.do(bucket, "put", "newest snapshot", b"1")
        copy_changes()
        other_mark = current_mark()
        other = {drive: dict(store.shards) for drive, store in source.storage.everything.items()}
    for _ in range(8):  # past the number of that snapshot
        source.do(bucket, "put", "own journal", b"22")
        copy_changes()
    own_mark = current_mark()
    for drive, store in source.storage.everything.items():
        store.shards.update(other[drive])
    drives = dict(copy.sql("SELECT uuid, id FROM drive"))
    monkeypatch.setattr(
        Directory, "mark", lambda one: other_mark if drives[one.drive] in AWAY else own_mark
    )
    monkeypatch.setattr("tests.support.diverged.copy_changes", lambda: None)

    results = copy.recover(), copy.recover()

    assert [(one.merged.versions_added, one.gaps) for one in results] == [(1, [])] * 2
    assert copy.versions() == [("newest snapshot", 1), ("own journal", 2)]
    assert copy.column("SELECT history_is_in_doubt()") == [False]
