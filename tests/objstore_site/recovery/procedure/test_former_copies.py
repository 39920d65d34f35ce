"""The original stands for a member's copy from before a recovery, and the copy for the primary."""

import pytest

from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.recovery import journal_tail, stranded_changes
from objstore_site.recovery.stranded_changes import Origin
from storage_nodes.journal.checking.findings import JournalUnreachable
from storage_nodes.journal.format import Place
from tests.support.journals import copy_changes, files
from tests.support.stranded import (
    compare,
    journal_state,
    set_journal_state,
    stop_serving_the_journal,
    take_in,
)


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

    assert (len(first.superseded), second.needs_merge) == (1, False)
    written = files(source.storage)
    compare(source, stranded_changes.journal, second)
    assert files(source.storage) == written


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
