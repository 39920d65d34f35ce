"""The original stands for a standby, and the copy for a primary that has lost its last changes."""

import json
from contextlib import contextmanager
from unittest.mock import Mock
from uuid import uuid4

import msgspec
import psycopg
import pytest

from objects.services.tiers import control as tiers
from objects.services.tiers import moves, restore
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.failover import pending_mark
from objstore_site.recovery import journal_tail, procedure, stranded_changes
from objstore_site.recovery.stranded_changes import Difference, Origin
from storage_nodes.cluster import holds
from storage_nodes.journal.checking.findings import JournalUnreachable, JournalUnusable
from storage_nodes.journal.format import Place
from storage_nodes.journal.rebuild import history
from storage_nodes.journal.rebuild.directories import open_all
from storage_nodes.node.history_mark import UNREADABLE
from tests.support.journals import copy_changes, files, settle
from tests.support.rebuilding import spill
from tests.support.stranded import (
    compare,
    journal_state,
    merge,
    needs_merge,
    set_journal_state,
    stop_serving_the_journal,
    take_in,
    uncommitted,
)


@pytest.mark.parametrize("is_partly_journaled", [False, True])
def test_its_writes_and_revocations_are_merged(source, copy, marks, is_partly_journaled):
    bucket = source.bucket("")
    copy.fork()
    assert not needs_merge(source)
    source.do(bucket, "put", "first", b"a")
    if is_partly_journaled:  # in a file that the standby has no record of
        state = journal_state()
        copy_changes()
        set_journal_state(state)
    source.do(bucket, "put", "last", b"abc")
    assert compare(source, stranded_changes.compare, Origin.STANDBY) == Difference(True)
    credentials.disable(bucket.access_key)
    assert compare(source, stranded_changes.compare, Origin.STANDBY).restricts

    compare(source, stranded_changes.journal, Difference(True))
    written = files(source.storage)
    compare(source, stranded_changes.journal, Difference(True))

    assert files(source.storage) == written
    assert marks[0] == marks[1]
    assert copy.column(
        "SELECT position < %s FROM database_history WHERE id = %s",
        marks[0].position,
        marks[0].history,
    ) == [True]
    directories = open_all(list(spill(source.storage, source.below / "drives").values()))[0]
    journal = history.find(directories)
    assert (journal.is_mixed, journal.gaps, journal.last.xid) == (False, [], marks[0].journaled)
    with psycopg.connect(source.target, autocommit=True) as connection:
        procedure.run(connection, directories, procedure.Plan(cause=procedure.AUTOMATIC))
    assert copy.versions() == [("first", 1), ("last", 3)]
    assert copy.column("SELECT enabled FROM access_key WHERE id = %s", bucket.access_key) == [False]


@pytest.mark.parametrize("origin", [Origin.PRIMARY, Origin.STANDBY])
def test_what_clients_did_later_stands(source, copy, marks, origin):
    bucket = source.bucket("")
    for key in ("deleted", "rewritten", "untouched"):
        source.do(bucket, "put", key, b"a")
    copy.fork()
    for key in ("untouched", "deleted", "rewritten"):
        source.do(bucket, "put", key, b"abcd")
        source.do(bucket, "put", key, b"ab")
    with copy.in_copy(bucket) as here:
        source.do(here, "delete", "deleted")
        source.do(here, "put", "rewritten", b"abc")

    merge(source, origin)

    found = [(key.partition("-")[0], size) for key, size in copy.versions()]
    kept = [("deleted.recovered", 2), ("rewritten.recovered", 2)]
    assert found == sorted([("rewritten", 3), *kept, ("untouched", 2)])
    is_closed = bool(copy.sql("SELECT 1 FROM bucket_document WHERE kind = 'conflict'"))
    assert is_closed == (origin is Origin.STANDBY)


def test_a_longer_copy_adds_a_commit_that_a_shorter_one_has_journaled_past(source, copy, marks):
    bucket = source.bucket("")
    copy.fork()
    shorter = journal_state()
    source.do(bucket, "put", "first", b"a")
    copy_changes()
    longer = journal_state()
    for key in ("slow", "fast"):
        source.do(bucket, "put", key, b"a")
    set_journal_state(shorter)
    with uncommitted("slow"):
        compare(source, stranded_changes.journal, Difference(True))
    set_journal_state(longer)

    compare(source, stranded_changes.journal, Difference(True))
    written = files(source.storage)
    merge(source, Origin.STANDBY)

    assert files(source.storage) == written
    assert copy.versions() == [("fast", 1), ("first", 1), ("slow", 1)]


def test_a_late_commit_gets_a_transaction_id_that_the_snapshot_does_not_see(monkeypatch):
    changes = [(10, 1, "in the snapshot"), (11, 2, "late"), (12, 3, "journaled"), (16, 4, "new")]
    monkeypatch.setattr(
        journal_tail, "_changes", lambda _, after: (one for one in changes if one[:2] > after)
    )
    tail, snapshot = journal_tail.Tail(Place(12, 3), {3: None}), history.Visible.parse("11:15:11")

    copy = Mock(execute=lambda _: [(17,)])

    found = journal_tail.continuation(copy, {"xid": 9, "id": 0}, tail, snapshot)

    assert list(found) == [(16, 4, "new"), (17, 2, "late")]


@pytest.mark.parametrize("is_recorded", [True, False])
def test_the_delete_of_a_write_that_is_in_the_journal_is_not_left_out(
    source, copy, marks, is_recorded
):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy.fork()
    before = journal_state()
    source.do(bucket, "put", "key", b"ab")
    copy_changes()
    if not is_recorded:
        set_journal_state(before)
    source.do(bucket, "delete", "key")
    with copy.in_copy(bucket) as here:
        source.do(here, "delete", "key")

    merge(source, Origin.STANDBY)

    assert copy.versions() == []


def test_a_file_has_only_whole_transactions(monkeypatch):
    monkeypatch.setattr(journal_tail, "MOST_CHANGES", 2)

    found = journal_tail.batches((xid, 0, "") for xid in (1, 2, 2, 3))

    assert [[one[0] for one in batch] for batch in found] == [[1, 2, 2], [3]]


def test_only_an_operator_gives_up_commits_that_cannot_be_read(source, copy):
    source.bucket("")
    copy.fork()
    paths = list(spill(source.storage, source.below / "drives").values())
    (paths[0] / "history.json").write_bytes(msgspec.json.encode(pending_mark.unmergeable().mark))
    directories = open_all(paths)[0]

    for cause, is_held in ((procedure.AUTOMATIC, True), (procedure.RECONCILE, False)):
        with psycopg.connect(source.target, autocommit=True) as connection:
            notes = procedure.run(
                connection, directories, procedure.Plan(cause=cause)
            ).outcome.notes
        assert copy.column("SELECT history_is_in_doubt()") == [is_held]
        assert any("commits are given up" in one for one in notes) != is_held


def test_an_extended_restore_needs_a_merge(source, copy, tmp_path):
    tiers.add("GLACIER", backend="filesystem", options={"location": str(tmp_path)}, actor="test")
    bucket = source.bucket("")
    source.run(bucket.put("key", b"a", storage_class="GLACIER"))
    source.run(moves.transition(bucket.store, source.run(bucket.look("key"))))
    source.run(restore.queue(bucket.store, source.run(bucket.look("key")), 1))
    source.run(moves.update_restore(bucket.store, source.run(bucket.look("key"))))
    copy.fork()
    assert not needs_merge(source)

    source.run(restore.queue(bucket.store, source.run(bucket.look("key")), 30))

    assert needs_merge(source)


def test_a_write_that_was_repeated_and_then_deleted_needs_no_merge(source, copy):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "key", b"a")
    with copy.in_copy(bucket) as here:
        source.do(here, "put", "key", b"a")
        source.do(here, "delete", "key")

    assert not needs_merge(source)


@pytest.mark.parametrize("request_", [("put", "key", b"ab"), ("delete", "key")])
def test_a_request_that_the_client_has_repeated_needs_no_merge(source, copy, request_):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy.fork()
    source.do(bucket, *request_)
    assert needs_merge(source, Origin.PRIMARY)

    with copy.in_copy(bucket) as here:
        source.do(here, *request_)

    assert not needs_merge(source, Origin.PRIMARY)


def test_the_expiry_of_an_older_object_supersedes_nothing(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy.fork()
    source.do(bucket, "put", "key", b"ab")
    with copy.in_copy(bucket) as here:
        source.do(here, "delete", "key")

    copy.sql("""UPDATE change SET context = '["lifecycle"]' WHERE kind = 'delete'""")

    assert compare(source, stranded_changes.compare, Origin.STANDBY) == Difference(True)


def test_a_shared_change_beyond_the_compared_ones_supersedes_nothing(source, copy, monkeypatch):
    bucket = source.bucket("")
    for key in ("key", "other"):
        source.do(bucket, "put", key, b"a")
    statements.changed("UPDATE change SET xid = (SELECT max(xid) FROM change) WHERE kind = 'put'")
    [(first,)] = statements.rows("SELECT xid::text FROM change WHERE key = 'other'")
    copy.fork()
    source.do(bucket, "put", "key", b"ab")
    [(later,)] = statements.rows("SELECT count(*) FROM change WHERE xid > %s::xid8", first)
    monkeypatch.setattr(stranded_changes, "MOST_CHANGES", later + 1)

    assert compare(source, stranded_changes.compare, Origin.PRIMARY) == Difference(True)


def test_changes_that_the_primary_may_have_dropped_count_only_if_it_has_held_them(source, copy):
    source.bucket("")
    copy.fork()
    statements.changed("UPDATE change SET at = at - interval '4 days'")
    copy.sql("DELETE FROM change")

    assert not needs_merge(source)
    assert needs_merge(source, is_awaited=True)


def test_an_absent_standby_holds_collection(source):
    assert holds.may_collect()
    statements.changed("SET objstore.awaited_members = 'c'")
    try:
        assert not holds.may_collect()
        assert holds.current().to_dict()["awaited_members"] == ["c"]
    finally:
        statements.changed("RESET objstore.awaited_members")
    assert not holds.current()


def test_no_drive_is_marked_for_a_journal_that_is_gone(source, copy, marks):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "last", b"abc")
    statements.changed("UPDATE journal_state SET snapshot = snapshot + 1000")
    before = files(source.storage)

    with pytest.raises(JournalUnusable) as raised:
        compare(source, stranded_changes.journal, Difference(True))

    assert not isinstance(raised.value, JournalUnreachable)
    assert (files(source.storage), marks) == (before, [])


def test_a_journal_on_absent_drives_is_awaited_and_one_on_its_own_is_read(source, copy, marks):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "last", b"abc")
    settle()
    own = stop_serving_the_journal(source)[:1]

    with pytest.raises(JournalUnreachable, match=f"on drive {min(source.storage.lost)} of "):
        compare(source, stranded_changes.journal, Difference(True))
    assert not marks

    compare(source, stranded_changes.journal, Difference(True), own)

    take_in(source)
    assert (copy.versions(), len(marks)) == ([("last", 3)], 1)


def test_no_drive_is_marked_if_the_primary_has_dropped_its_own_changes(source, copy, marks):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "last", b"abc")
    copy.sql("SELECT history_begin('start'); DELETE FROM change")

    with pytest.raises(JournalUnusable, match="no longer has all its changes"):
        compare(source, stranded_changes.journal, Difference(True))

    assert not marks


@pytest.mark.parametrize("position", [UNREADABLE, 9])
def test_the_hold_says_beforehand_that_a_reconcile_gives_commits_up(source, position):
    drive, uuid = statements.rows("SELECT id, uuid::text FROM drive ORDER BY id LIMIT 1")[0]
    seen = [{"uuid": uuid, "mark": {"history": str(uuid4()), "position": position}}]

    statements.one("SELECT history_compare(%s::jsonb)", json.dumps(seen))

    hold = holds.current().to_dict()
    assert hold["drives_ahead"] == [drive]
    assert hold["drives_unmergeable"] == ([drive] if position == UNREADABLE else [])
    assert ("given up" in hold["reason"]) == (position == UNREADABLE)


@contextmanager
def on_an_absent_drive(source, write=copy_changes):
    """The file with the changes so far is unrecorded, and no drive has it meanwhile."""
    state, before = journal_state(), set(files(source.storage))
    write()
    set_journal_state(state)
    [name] = set(files(source.storage)) - before
    holders = [one.shards for one in source.storage.everything.values() if name in one.shards]
    content, *_ = [one.pop(name) for one in holders]
    yield
    holders[0][name] = content


@pytest.mark.parametrize("request_", [("put", "key", b"abcd"), ("delete", "key")])
def test_a_file_that_returns_does_not_undo_what_was_left_out(source, copy, marks, request_):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy_changes()
    copy.fork()
    for key, body in (("key", b"ab"), ("other", b"a"), ("key", b"abc")):
        source.do(bucket, "put", key, body)
    with copy.in_copy(bucket) as here:
        source.do(here, *request_)
    with on_an_absent_drive(source):
        difference = compare(source, stranded_changes.compare, Origin.PRIMARY)
        compare(source, stranded_changes.journal, difference)

    assert compare(source, stranded_changes.compare, Origin.PRIMARY) == difference
    take_in(source)

    found = [(key.partition("-")[0], size) for key, size in copy.versions()]
    assert found == [("key", 4)] * (request_[0] == "put") + [("key.recovered", 3), ("other", 1)]
    assert not copy.sql("SELECT 1 FROM bucket_document WHERE kind = 'conflict'")


@pytest.mark.parametrize("is_added_later", [False, True])
def test_a_file_that_returns_adds_a_commit_that_the_copy_lacked(
    source, copy, marks, is_added_later
):
    bucket = source.bucket("")
    copy_changes()
    copy.fork()
    for key in ("first", "slow", "fast"):
        source.do(bucket, "put", key, b"a")
    with on_an_absent_drive(source):
        with uncommitted("slow"):
            compare(source, stranded_changes.journal, Difference(True))
        if is_added_later:
            compare(source, stranded_changes.journal, Difference(True))

    take_in(source)

    assert copy.versions() == [("fast", 1), ("first", 1), ("slow", 1)]


@pytest.mark.parametrize("difference", ["at = at + interval '1 s'", "id = id + 1000"])
def test_a_continuation_by_another_database_is_refused(source, copy, marks, difference):
    bucket = source.bucket("")
    copy_changes()
    copy.fork()
    for key in ("first", "last"):
        source.do(bucket, "put", key, b"a")
    with on_an_absent_drive(source):
        statements.changed(f"UPDATE change SET {difference} WHERE key = 'first'")
        compare(source, stranded_changes.journal, Difference(True))

    with pytest.raises(ConfigurationError, match="Two copies of the database"):
        take_in(source)


def test_two_continuations_by_different_databases_are_refused(source, copy, marks):
    bucket = source.bucket("")
    copy_changes()
    copy.fork()
    source.do(bucket, "put", "key", b"a")
    with on_an_absent_drive(
        source, lambda: compare(source, stranded_changes.journal, Difference(True))
    ):
        statements.changed("UPDATE change SET at = at + interval '1 s' WHERE key = 'key'")
        compare(source, stranded_changes.journal, Difference(True))

    with pytest.raises(ConfigurationError, match="Two copies of the database"):
        take_in(source)


def test_a_file_that_returns_right_after_the_comparison_is_overridden(source, copy, marks):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy_changes()
    copy.fork()
    source.do(bucket, "put", "key", b"ab")
    with on_an_absent_drive(source):
        source.do(bucket, "delete", "key")
        with copy.in_copy(bucket) as here:
            source.do(here, "delete", "key")
        difference = compare(source, stranded_changes.compare, Origin.STANDBY)

    compare(source, stranded_changes.journal, difference)
    written = files(source.storage)
    compare(source, stranded_changes.journal, difference)
    take_in(source)

    assert (copy.versions(), files(source.storage)) == ([], written)
