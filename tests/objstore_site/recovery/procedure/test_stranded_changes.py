"""The original stands for a standby, and the copy for a primary that has lost its last changes."""

import psycopg
import pytest

from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.recovery import procedure, stranded_changes
from storage_nodes.cluster import holds
from storage_nodes.journal.checking.findings import JournalUnusable
from storage_nodes.journal.rebuild import history
from storage_nodes.journal.rebuild.directories import open_all
from tests.support.journals import copy_changes, files, settle
from tests.support.rebuilding import spill


@pytest.fixture
def marks(monkeypatch):
    given = []

    async def mark_ahead(settings, mark, enough):
        given.append(mark)

    monkeypatch.setattr(stranded_changes.marking, "mark_ahead", mark_ahead)
    return given


def compare(source, function, *arguments, absent=""):
    settle()
    held = f"-c objstore.absent_standbys={absent}"
    with (
        psycopg.connect(source.url, options="-c timezone=UTC") as standby,
        psycopg.connect(source.target, autocommit=True, options=held) as primary,
    ):
        return function(standby, primary, *arguments)


@pytest.mark.parametrize("is_partly_journaled", [False, True])
def test_its_writes_and_revocations_are_merged(source, copy, marks, is_partly_journaled):
    bucket = source.bucket("")
    copy.fork()
    assert not compare(source, stranded_changes.are_missing, "c")
    source.do(bucket, "put", "first", b"a")
    if is_partly_journaled:  # in a file that the standby has no record of
        [state] = statements.rows("SELECT number, xid::text, id FROM journal_state")
        copy_changes()
        statements.changed(
            "UPDATE journal_state SET (number, xid, id) = (%s, %s::xid8, %s)", *state
        )
    source.do(bucket, "put", "last", b"abc")
    credentials.disable(bucket.access_key)
    assert compare(source, stranded_changes.are_missing, "c")

    compare(source, stranded_changes.journal)
    written = files(source.storage)
    compare(source, stranded_changes.journal)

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


def test_changes_that_the_primary_may_have_dropped_count_only_if_it_has_held_them(source, copy):
    source.bucket("")
    copy.fork()
    statements.changed("UPDATE change SET at = at - interval '4 days'")
    copy.sql("DELETE FROM change")

    assert not compare(source, stranded_changes.are_missing, "c", absent="b")
    assert compare(source, stranded_changes.are_missing, "c", absent="b,c")


def test_an_absent_standby_holds_collection(source):
    assert holds.may_collect()
    statements.changed("SET objstore.absent_standbys = 'c'")
    try:
        assert not holds.may_collect()
        assert holds.current().to_dict()["absent_standbys"] == ["c"]
    finally:
        statements.changed("RESET objstore.absent_standbys")
    assert not holds.current()


def test_no_drive_is_marked_for_a_journal_that_is_gone(source, copy, marks):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "last", b"abc")
    statements.changed("UPDATE journal_state SET snapshot = snapshot + 1000")
    before = files(source.storage)

    with pytest.raises(JournalUnusable):
        compare(source, stranded_changes.journal)

    assert (files(source.storage), marks) == (before, [])
