"""Changes that a recovery went ahead without still count when their drives return."""

import errno
import os
from uuid import uuid4

import psycopg
import pytest

from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.preparation import drive_marks
from objstore_site.recovery import comparison, procedure, unattended
from storage_nodes.cluster import holds
from storage_nodes.cluster.marking import is_unknown
from storage_nodes.formats.shard_name import NUMBERS_OF_A_YEAR, JournalName
from storage_nodes.journal import queries
from storage_nodes.journal.format import START, Encoder, JournalHeader
from storage_nodes.journal.rebuild import new_history
from storage_nodes.journal.rebuild.directories import Directory, open_all
from storage_nodes.models import DivergedRow
from storage_nodes.node.history_mark import Mark
from tests.objstore_site.recovery.procedure.test_closing import merge
from tests.objstore_site.recovery.procedure.test_merging import change
from tests.objstore_site.recovery.procedure.test_repeated import (
    AWAY,
    current_mark,
    make_journal_newer,
)
from tests.support.journals import copy_changes
from tests.support.rebuilding import CLUSTER, spill
from workers.handlers.journaling import returned_drive

IN_DOUBT = "SELECT drive_id, journal_number FROM drive_coverage WHERE state = 'unverified'"


def leave_only_on(source, drive):
    """Move the newest journal file to that drive, and return its name."""
    copy_changes()
    name, stores = source.journal()[-1], source.storage.everything
    content = next(store.shards[name] for store in stores.values() if name in store.shards)
    source.forget(name)
    stores[drive].shards[name] = content
    return name


def stops_the_store(source, copy, drive):
    steps = returned_drive._search(
        source.storage.everything[drive], dict(copy.sql(IN_DOUBT))[drive], 1 << 60, 0
    )
    with copy.in_copy():
        try:
            while True:
                next(steps)
        except StopIteration as end:
            return end.value


def start_merges(source, away=()):
    paths = spill(source.storage, source.below / f"start-without-{len(away)}")
    directories, _ = open_all([path for drive, path in paths.items() if drive not in away])
    with psycopg.connect(source.target) as connection:
        connection.execute("UPDATE journal_state SET number = 1 << 25")
        differs = comparison.drives_have_more(connection, directories)
        connection.rollback()
    return differs


def recover(source, copy, how, away):
    if how == "rebuild":
        source.rebuild(without=away, accept_gaps=True)
    else:
        copy.recover(cause=procedure.RESTORE, without=away, accepts_gaps=True)
    make_journal_newer(copy)


@pytest.mark.parametrize(
    ("how", "away", "is_last"),
    [
        ("rebuild", AWAY, False),
        ("restore", AWAY, False),
        ("rebuild", AWAY[:1], False),
        ("rebuild", AWAY, True),
    ],
)
def test_a_revocation_in_a_gap_stops_the_store_until_it_is_merged(source, copy, how, away, is_last):
    bucket = source.bucket("")
    statements.rows("SELECT history_compare('[]')")
    copy_changes()
    if how == "restore":
        copy.fork()
    credentials.disable(bucket.access_key)
    name = leave_only_on(source, away[0])
    if is_last:
        source.storage.everything[1].shards[name] = bytearray(b"a damaged copy")
    else:
        source.do(bucket, "put", "later", b"1")
        copy_changes()
    recover(source, copy, how, away)
    assert copy.column("SELECT enabled FROM access_key") == [True]

    assert {drive for drive, known in copy.sql(IN_DOUBT) if known < name.number} == set(away)
    assert stops_the_store(source, copy, away[0])
    assert (start_merges(source, away), start_merges(source)) == (False, True)

    assert not copy.recover(cause=procedure.AUTOMATIC).gaps
    assert copy.column("SELECT enabled FROM access_key") == [False]
    assert not copy.sql(IN_DOUBT)


def test_a_recovery_that_does_not_take_the_gap_in_leaves_its_drive_ahead(source, copy, monkeypatch):
    revoke_in_a_gap(source, copy)
    with monkeypatch.context() as patch:
        patch.setattr(procedure, "_choose", lambda *_: None)  # as if another journal came first
        copy.recover()
    assert copy.column("SELECT history_is_outdated()") == [True]

    copy.recover()

    assert copy.sql("SELECT enabled, history_is_in_doubt() FROM access_key") == [(False, False)]


def add_file(source, number, lineage, kind="jrn"):
    header = JournalHeader(kind=kind, number=number, after=START, cluster=CLUSTER, lineage=lineage)
    encoder = Encoder(header)
    content = (
        encoder.head()
        + encoder.entry(1, 1, b'{"kind":"snapshot","body":{"visible":"1:1:"}}')
        + encoder.foot()
    )
    source.storage.everything[AWAY[0]].shards[JournalName(number, 1, kind)] = bytearray(content)


def revoke_in_a_gap(source, copy):
    bucket = source.bucket("")
    copy_changes()
    credentials.disable(bucket.access_key)
    name = leave_only_on(source, AWAY[0])
    source.do(bucket, "put", "later", b"1")
    copy_changes()
    recover(source, copy, "rebuild", AWAY[:1])
    return name


@pytest.mark.parametrize("state", ["unverified", "ahead"])
def test_a_new_journal_is_numbered_above_the_files_of_a_drive_in_doubt(source, copy, state):
    name = revoke_in_a_gap(source, copy)
    copy.sql(f"DELETE FROM journal_state; UPDATE drive_coverage SET state = '{state}'")
    [known] = copy.column("SELECT journal_number FROM drive_coverage")

    with copy.in_copy():
        queries.begin_lineage(None, source.journal()[-1].number)

    [number] = copy.column("SELECT number FROM journal_state")
    assert is_unknown(name, known)
    assert not is_unknown(JournalName(number + 1, 1, "snap"), known)


@pytest.mark.parametrize("has_changed_lineage", [False, True])
def test_a_file_of_the_databases_own_journal_does_not_hide_the_missed_ones(
    source, copy, has_changed_lineage
):
    revoke_in_a_gap(source, copy)
    number = source.journal()[-1].number + 1
    [own] = copy.column("SELECT lineage FROM journal_state")
    if has_changed_lineage:
        copy.sql("SELECT history_begin('start')")
        make_journal_newer(copy)
    copy.sql(f"UPDATE journal_state SET number = {number}")
    add_file(source, number, own)

    copy.recover(accepts_gaps=True)

    assert copy.column("SELECT enabled FROM access_key") == [False]


@pytest.mark.parametrize("is_passed_over", [False, True])
def test_a_mark_of_another_journal_does_not_hide_the_missed_files(
    source, copy, monkeypatch, is_passed_over
):
    revoke_in_a_gap(source, copy)
    copy.sql("UPDATE journal_state SET number = 1 << 25")
    mark = Mark(history=uuid4(), position=5, lineage=uuid4())
    monkeypatch.setattr(Directory, "mark", lambda _: mark)

    if is_passed_over:
        with monkeypatch.context() as patch:
            patch.setattr(procedure, "_choose", lambda *_: None)  # as if the other came first
            copy.recover(accepts_gaps=True)
        assert copy.column("SELECT history_is_outdated()") == [True]
    copy.recover(accepts_gaps=not is_passed_over)

    assert copy.sql("SELECT enabled, history_is_in_doubt() FROM access_key") == [(False, False)]


@pytest.mark.parametrize(
    ("is_own", "kind", "is_superseded"),
    [(False, "snap", True), (False, "jrn", False), (True, "snap", False)],
)
def test_only_a_readable_later_journal_of_another_database_accounts_for_the_files(
    source, copy, monkeypatch, is_own, kind, is_superseded
):
    revoke_in_a_gap(source, copy)
    copy.sql("UPDATE journal_state SET number = 1 << 25")
    [later] = copy.column("SELECT lineage FROM journal_state") if is_own else [uuid4()]
    add_file(source, source.journal()[-1].number + NUMBERS_OF_A_YEAR, later, kind)
    [history] = copy.column("SELECT id FROM database_history WHERE is_current")
    mark = Mark(history=history, position=0, lineage=later)
    monkeypatch.setattr(Directory, "mark", lambda _: mark)
    assert start_merges(source)

    result = copy.recover(accepts_gaps=True)

    assert (result.merged is None) == is_superseded
    assert copy.sql("SELECT enabled, history_is_in_doubt() FROM access_key") == [
        (is_superseded, False)
    ]


def test_a_cluster_merges_again_for_a_drive_that_a_merge_has_left_ahead(source, copy):
    revoke_in_a_gap(source, copy)
    copy.sql("UPDATE drive_coverage SET state = 'ahead'")

    def subject_after_merge_of(lineage):
        digests = {"lineage": lineage}
        DivergedRow.objects.create(history=uuid4(), key=[], operation="source", digests=digests)
        return unattended._newer_journals()

    with copy.in_copy():
        first, repeated, other = map(subject_after_merge_of, ("first", "first", "other"))

    assert first == repeated != other


@pytest.mark.parametrize("lost", ["snapshot", "files", "one file", "listing"])
def test_missed_files_that_cannot_be_merged_are_not_given_up_unasked(
    source, copy, monkeypatch, lost
):
    missed = revoke_in_a_gap(source, copy)
    [(_, known)] = copy.sql(IN_DOUBT)
    forgotten = {
        "snapshot": source.journal("snap"),
        "files": [name for name in source.journal() if is_unknown(name, known)],
    }
    for name in forgotten.get(lost, ()):
        source.forget(name)
    if lost in ("files", "one file"):
        source.storage.everything[AWAY[0]].shards[missed] = bytearray(b"a damaged copy")
    if lost == "listing":
        listdir = os.listdir

        def failing(path):
            if str(path).endswith(f"drive-{AWAY[0]}/journal"):
                raise OSError(errno.EIO, "Input/output error")
            return listdir(path)

        monkeypatch.setattr(os, "listdir", failing)

    # The start of a file copy accepts a journal that ends early.
    for plan in ({}, {"cause": procedure.AUTOMATIC, "accepts_gaps": True}):
        with pytest.raises(ConfigurationError, match="--accept-gaps"):
            copy.recover(**plan)
    assert copy.sql(IN_DOUBT)

    assert copy.recover(accepts_gaps=True).gaps
    assert not copy.sql(IN_DOUBT)


def test_without_a_gap_a_missing_drive_is_not_in_doubt(source, copy):
    source.do(source.bucket(""), "put", "key", b"1")
    copy_changes()

    source.rebuild(without=AWAY[:3], accept_gaps=True)

    assert not copy.sql(IN_DOUBT)


@pytest.mark.parametrize("absent", [2, 3])
def test_a_short_journal_may_go_on_where_enough_drives_for_its_copies_are_missing(
    source, copy, monkeypatch, absent
):
    source.do(source.bucket(""), "put", "key", b"1")
    source.forget(leave_only_on(source, AWAY[0]))
    mark = current_mark()
    monkeypatch.setattr(Directory, "mark", lambda _: mark)

    assert source.rebuild(without=AWAY[:absent], accept_gaps=True).gaps

    assert set(dict(copy.sql(IN_DOUBT))) == (set(AWAY[:3]) if absent == 3 else set())


def test_a_delete_in_a_gap_that_a_restore_went_back_over_is_not_merged_unasked(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "deleted by mistake", b"1")
    copy.fork()
    source.do(bucket, "delete", "deleted by mistake")
    leave_only_on(source, AWAY[0])
    source.do(bucket, "put", "later", b"22")
    copy.restore(without=AWAY, accepts_gaps=True)
    make_journal_newer(copy)

    with pytest.raises(ConfigurationError, match="taken them back"):
        merge(copy)

    assert copy.versions() == [("deleted by mistake", 1)]


def test_a_start_that_may_not_merge_a_revocation_refuses_from_the_first_request(source, copy):
    bucket = source.bucket("")
    copy.fork()
    credentials.disable(bucket.access_key)
    leave_only_on(source, AWAY[0])
    source.do(bucket, "put", "later", b"22")
    copy.restore(without=AWAY, accepts_gaps=True)
    make_journal_newer(copy)
    with pytest.raises(ConfigurationError, match="taken them back"):
        merge(copy)
    paths = spill(source.storage, source.below / "start")

    with copy.in_copy():
        drive_marks.compare([path for drive, path in paths.items() if drive not in AWAY], CLUSTER)
        assert not holds.refuses_requests()
        drive_marks.compare(paths.values(), CLUSTER)
        assert holds.refuses_requests()

    copy.recover()
    assert copy.sql("SELECT enabled, history_is_outdated() FROM access_key") == [(False, False)]


def test_a_gap_long_ago_does_not_hide_the_newest_files(source, monkeypatch):
    bucket = source.bucket("")
    for number in range(6):
        source.do(bucket, "put", "key", bytes(number))
        copy_changes()
    source.forget(source.journal()[-6])
    monkeypatch.setattr(new_history, "NUMBERS_OF_A_YEAR", 4)

    source.rebuild(without=AWAY, accept_gaps=True)

    with psycopg.connect(source.target) as connection:
        assert {row[1] for row in connection.execute(IN_DOUBT)} == {source.journal()[-1].number - 2}


@pytest.mark.parametrize(("how", "lost"), [("rebuild", "end"), ("restore", "middle")])
def test_a_missed_change_conflicts_with_a_later_one(source, copy, monkeypatch, how, lost):
    calm, written, shared = (source.bucket("") for _ in range(3))
    source.do(shared, "put", "shared", b"1")
    if how == "restore":
        copy.fork()
    source.do(calm, "put", "calm", b"1")
    statements.rows("SELECT history_compare('[]')")
    copy_changes()
    first = len(source.journal())
    source.do(written, "put", "written", b"22")
    change(source, shared, "shared", {"acl": "private"})
    mark = current_mark()
    leave_only_on(source, AWAY[0])
    assert len(source.journal()) == first + 1
    if lost == "middle":
        source.do(calm, "put", "later", b"1")
        copy_changes()
    with monkeypatch.context() as patch:
        patch.setattr(Directory, "mark", lambda _: mark)
        recover(source, copy, how, AWAY)
    for bucket, key in ((calm, "calm"), (written, "written")):
        with copy.in_copy(bucket) as own:
            source.do(own, "put", key, b"333")
    with copy.in_copy(shared) as own:
        change(source, own, "shared", {"acl": "public-read"})

    _, closed = merge(copy)

    assert set(closed) == {written.bucket, shared.bucket}
    versions = [(key.partition("-")[0], size) for key, size in copy.versions() if key != "later"]
    assert versions == [("calm", 3), ("shared", 1), ("written", 3), ("written.recovered", 2)]
