"""The original stands for a standby, and the copy for a primary that has lost its last changes."""

import json
from unittest.mock import Mock
from uuid import uuid4

import msgspec
import psycopg
import pytest

from objects.services.tiers import control as tiers
from objects.services.tiers import moves, restore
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


@pytest.fixture
def marks(monkeypatch):
    given = []

    async def mark_ahead(settings, mark, enough):
        given.append(mark)

    monkeypatch.setattr(stranded_changes.marking, "mark_ahead", mark_ahead)
    return given


def compare(source, function, *arguments, **options):
    settle()
    with (
        psycopg.connect(source.url, options="-c timezone=UTC") as standby,
        psycopg.connect(source.target, autocommit=True) as primary,
    ):
        return function(standby, primary, *arguments, **options)


def needs_merge(source, origin=Origin.STANDBY, **options):
    return compare(source, stranded_changes.compare, origin, **options).needs_merge


def merge(source, origin):
    compare(source, stranded_changes.journal, compare(source, stranded_changes.compare, origin))
    take_in(source)


def take_in(source):
    source.storage.lost.clear()
    directories = open_all(list(spill(source.storage, source.below / "drives").values()))[0]
    with psycopg.connect(source.target, autocommit=True) as connection:
        procedure.run(connection, directories, procedure.Plan(cause=procedure.AUTOMATIC))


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


@pytest.mark.parametrize(
    ("ahead", "is_in_journal", "has_journaled", "expected"),
    [
        pytest.param(100, True, False, False, id="the recovery took it from the journal"),
        pytest.param(100, False, False, True, id="it accepted a mark beyond the journal"),
        pytest.param(100, True, True, True, id="an earlier attempt has journaled it"),
        pytest.param(-1, True, False, True, id="the journal's end came after the recovery"),
    ],
)
def test_a_copy_from_before_a_recovery_counts_beyond_what_that_had(
    source, copy, ahead, is_in_journal, has_journaled, expected
):
    bucket = source.bucket("")
    copy.fork()
    state = journal_state()
    source.do(bucket, "put", "key", b"a")
    if is_in_journal:
        copy_changes()
    set_journal_state(state)
    statements.changed("UPDATE change SET at = at - interval '9 days'")
    [(last,)] = statements.rows("SELECT xid::text::bigint FROM change WHERE key = 'key'")
    copy.sql("DELETE FROM change")
    copy.sql(f"UPDATE database_history SET position = {last + ahead}")

    difference = compare(source, stranded_changes.compare_former, has_journaled=has_journaled)

    assert difference.needs_merge is expected


def journal_state():
    return statements.rows("SELECT number, xid::text, id FROM journal_state")[0]


def set_journal_state(state):
    statements.changed("UPDATE journal_state SET (number, xid, id) = (%s, %s::xid8, %s)", *state)


def test_a_longer_copy_adds_a_commit_that_a_shorter_one_has_journaled_past(source, copy, marks):
    bucket = source.bucket("")
    copy.fork()
    shorter = journal_state()
    source.do(bucket, "put", "first", b"a")
    copy_changes()
    longer = journal_state()
    for key in ("slow", "fast"):
        source.do(bucket, "put", key, b"a")
    [(slow,)] = statements.rows("SELECT body ->> 'id' FROM change WHERE key = 'slow'")
    set_journal_state(shorter)
    compare(source, stranded_changes.journal, Difference(True, superseded=frozenset([slow])))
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


def test_a_write_that_a_rebuilt_primary_has_deleted_is_displaced(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy_changes()
    copy.fork()
    source.do(bucket, "put", "key", b"ab")
    [(lost,)] = statements.rows("SELECT id::text FROM version")
    copy.sql("DELETE FROM change")
    copy.sql("UPDATE database_history SET position = position + 1000")
    copy.sql("SELECT history_begin('rebuild')")
    with copy.in_copy(bucket) as here:
        source.do(here, "delete", "key")
    copy.sql("UPDATE change SET xid = '3'")

    difference = compare(source, stranded_changes.compare_former, has_journaled=False)

    assert (difference.needs_merge, difference.displaced) == (True, {lost})


def test_a_file_has_only_whole_transactions(monkeypatch):
    monkeypatch.setattr(journal_tail, "MOST_CHANGES", 2)

    found = journal_tail.batches((xid, 0, "") for xid in (1, 2, 2, 3))

    assert [[one[0] for one in batch] for batch in found] == [[1, 2, 2], [3]]


def test_a_former_copy_does_not_bring_back_what_another_has_left_out(source, copy, marks):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy.fork()
    for body in (b"ab", b"abc"):
        source.do(bucket, "put", "key", body)
    with copy.in_copy(bucket) as here:
        source.do(here, "delete", "key")
    first = compare(source, stranded_changes.compare, Origin.STANDBY)
    compare(source, stranded_changes.journal, first)
    copy.sql("UPDATE database_history SET position = position + 1000")

    second = compare(source, stranded_changes.compare_former, has_journaled=False)

    assert second == first._replace(needs_merge=False)


def test_a_journal_counts_as_replaced_only_if_the_recovered_drives_answer(source, copy):
    bucket = source.bucket("")
    copy.fork()
    credentials.disable(bucket.access_key)
    copy.sql("DELETE FROM change")
    copy.sql("UPDATE database_history SET position = position + 1000")
    statements.changed("UPDATE journal_state SET snapshot = snapshot - 1")
    assert not compare(source, stranded_changes.compare_former, has_journaled=False).needs_merge

    copy.sql(
        "INSERT INTO drive SELECT (jsonb_populate_record("
        "d, jsonb_build_object('id', 99, 'uuid', gen_random_uuid(), 'path', '/silent'))).*"
        " FROM drive d LIMIT 1"
    )

    with pytest.raises(JournalUnreachable):
        compare(source, stranded_changes.compare_former, has_journaled=False)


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


def stop_serving_the_journal(source):
    """Returns the drives that have it, as directories."""
    settle()
    paths = spill(source.storage, source.below / "own")
    holders = {number: path for number, path in paths.items() if (path / "journal").exists()}
    source.storage.lost |= set(holders)
    return open_all(list(holders.values()))[0]


@pytest.mark.parametrize("has_drives", [False, True])
@pytest.mark.parametrize(("later_files", "is_replaced"), [(0, False), (1, False), (2, True)])
def test_an_unserved_journal_counts_as_replaced_only_if_the_recovery_knew_later_files(
    source, copy, has_drives, later_files, is_replaced
):
    bucket = source.bucket("")
    copy.fork()
    credentials.disable(bucket.access_key)
    copy.sql("DELETE FROM change")
    copy.sql("UPDATE database_history SET position = position + 1000")
    own = stop_serving_the_journal(source)[: int(has_drives)]
    copy.sql(
        "INSERT INTO drive_coverage (drive_id, state, journal_number)"
        " SELECT unnest(%s), 'unverified', %s",
        list(source.storage.lost),
        statements.one("SELECT number FROM journal_state") + later_files,
    )

    found = compare(source, stranded_changes.compare_former, own, has_journaled=False)

    assert (found.needs_merge, found.restricts) == (not is_replaced, not is_replaced)


@pytest.mark.parametrize(
    ("cause", "is_trimmed", "expected"),
    [("start", True, False), ("start", False, True), ("rebuild", True, True)],
)
def test_a_copy_that_the_cluster_has_left_behind_is_not_merged(
    source, copy, cause, is_trimmed, expected
):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "key", b"a")
    if is_trimmed:
        copy.sql("DELETE FROM change")
    copy.sql("UPDATE database_history SET position = position + 1000")
    copy.sql("SELECT history_begin(%s)", cause)

    found = compare(source, stranded_changes.compare_former, has_journaled=False)

    assert found.needs_merge == expected


def test_a_much_older_primary_has_not_left_the_copy_behind(source, copy):
    bucket = source.bucket("")
    copy.fork()
    statements.changed("DELETE FROM change")
    source.do(bucket, "put", "key", b"a")
    copy.sql("UPDATE database_history SET position = position + 1000")
    copy.sql("SELECT history_begin('start')")

    assert compare(source, stranded_changes.compare_former, has_journaled=False).needs_merge


def test_changes_that_the_primary_has_trimmed_need_no_merge(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy.fork()
    copy.sql("UPDATE database_history SET position = 0")
    copy.sql("DELETE FROM change WHERE at < (SELECT min(at) FROM change WHERE key = 'key')")

    assert not compare(source, stranded_changes.compare_former, has_journaled=False).needs_merge


def test_shared_changes_from_the_future_do_not_make_later_ones_look_trimmed(source, copy):
    bucket = source.bucket("")
    statements.changed("UPDATE change SET at = at + interval '9 years'")
    copy.fork()
    copy.sql("DELETE FROM change WHERE at < now()")
    source.do(bucket, "put", "key", b"a")

    assert compare(source, stranded_changes.compare_former, has_journaled=False).needs_merge


def test_changes_in_a_later_snapshot_count_as_journaled(source, copy, monkeypatch):
    bucket = source.bucket("")
    copy.fork()
    state = journal_state()
    source.do(bucket, "put", "key", b"a")
    copy_changes()
    first = statements.one("SELECT snapshot FROM journal_state")
    statements.changed("UPDATE journal_state SET snapshot_at = now() - interval '2 days'")
    copy_changes("snapshot")
    assert statements.changed(
        "UPDATE journal_state SET snapshot = %s WHERE snapshot > %s", first, first
    )
    set_journal_state(state)
    monkeypatch.setattr(journal_tail, "read", lambda *_: journal_tail.Tail(Place(0, 0), {}))
    copy.sql("DELETE FROM change")
    copy.sql("UPDATE database_history SET position = position + 1000")

    assert not compare(source, stranded_changes.compare_former, has_journaled=False).needs_merge


def test_no_drive_is_marked_if_the_primary_has_dropped_its_own_changes(source, copy, marks):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "last", b"abc")
    copy.sql("SELECT history_begin('start'); DELETE FROM change")

    with pytest.raises(JournalUnusable, match="no longer has all its changes"):
        compare(source, stranded_changes.journal, Difference(True))

    assert not marks


def test_a_host_does_not_wait_for_its_own_drives(source, copy):
    bucket = source.bucket("")
    copy.fork()
    credentials.disable(bucket.access_key)
    copy.sql("DELETE FROM change; DELETE FROM drive_coverage")
    copy.sql("UPDATE database_history SET position = position + 1000")
    statements.changed("UPDATE journal_state SET snapshot = snapshot - 1")
    own = stop_serving_the_journal(source)
    for number, drive in zip(sorted(source.storage.lost), own, strict=True):
        copy.sql("UPDATE drive SET uuid = %s WHERE id = %s", drive.drive, number)

    found = compare(source, stranded_changes.compare_former, own, has_journaled=False)

    assert not found.needs_merge


def test_a_write_that_only_its_own_drives_have_journaled_is_not_contradicted(source, copy, marks):
    bucket = source.bucket("")
    source.do(bucket, "put", "key", b"a")
    copy.fork()
    state = journal_state()
    source.do(bucket, "put", "key", b"ab")
    copy_changes()
    set_journal_state(state)
    source.do(bucket, "put", "other", b"abcd")
    with copy.in_copy(bucket) as here:
        source.do(here, "put", "key", b"abc")
    own = stop_serving_the_journal(source)

    found = compare(source, stranded_changes.compare_former, own, has_journaled=False)
    compare(source, stranded_changes.journal, found, own)

    take_in(source)
    assert sorted(size for _, size in copy.versions()) == [2, 3, 4]


@pytest.mark.parametrize("position", [UNREADABLE, 9])
def test_the_hold_says_beforehand_that_a_reconcile_gives_commits_up(source, position):
    drive, uuid = statements.rows("SELECT id, uuid::text FROM drive ORDER BY id LIMIT 1")[0]
    seen = [{"uuid": uuid, "mark": {"history": str(uuid4()), "position": position}}]

    statements.one("SELECT history_compare(%s::jsonb)", json.dumps(seen))

    hold = holds.current().to_dict()
    assert hold["drives_ahead"] == [drive]
    assert hold["drives_unmergeable"] == ([drive] if position == UNREADABLE else [])
    assert ("given up" in hold["reason"]) == (position == UNREADABLE)
