"""A copy of the database that was only restarted goes on with the same journal as the original."""

import msgspec
import pytest

from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.recovery import procedure
from storage_nodes.journal.rebuild.directories import Directory
from tests.objstore_site.recovery.procedure.test_merging import new_key, tenant_without_keys
from tests.objstore_site.recovery.procedure.test_repeated import current_mark, undone_afterwards
from tests.support import session
from tests.support.journals import copy_changes

KEYS = "SELECT id FROM access_key"


def revoke_in_other_copy(key, *, is_restarted=True):
    """Returns the mark that it leaves."""
    if is_restarted:
        statements.rows("SELECT history_begin('start')")
    credentials.delete(key)
    copy_changes()
    return current_mark()


def test_the_other_copy_s_journal_is_merged_although_it_ends_earlier(source, copy, monkeypatch):
    tenant_without_keys()
    revoked = new_key()
    copy.fork()
    mark = revoke_in_other_copy(revoked)
    with session.pointed_at(source.target):
        kept = new_key()
    copy.sql("UPDATE journal_state SET (xid, id) = (SELECT max(xid), max(id) FROM change)")
    monkeypatch.setattr(Directory, "mark", lambda _: mark)

    assert copy.recover().merged

    assert copy.column(KEYS) == [kept]


@pytest.mark.parametrize(("is_restarted", "unjournaled"), [(True, 0), (False, 0), (True, 10**6)])
def test_its_mark_is_not_accepted_if_its_files_are_hidden(
    source, copy, monkeypatch, is_restarted, unjournaled
):
    tenant_without_keys()
    revoked = new_key()
    current_mark()
    with undone_afterwards(source):
        mark = revoke_in_other_copy(revoked, is_restarted=is_restarted)
    mark = msgspec.structs.replace(mark, position=mark.position + unjournaled)
    if not is_restarted:
        statements.rows("SELECT history_begin('start')")
    new_key()
    copy_changes()
    monkeypatch.setattr(Directory, "mark", lambda _: mark)
    with pytest.raises(ConfigurationError, match="another copy of the database"):
        source.rebuild()
    copy.fork()

    for cause in (procedure.RECONCILE, procedure.AUTOMATIC):
        with pytest.raises(ConfigurationError, match="Two copies of the database"):
            copy.recover(cause=cause, accepts_gaps=True)

    with pytest.raises(ConfigurationError, match="another copy of the database"):
        copy.recover(cause=procedure.RESTORE)
    assert copy.recover(cause=procedure.RESTORE, accepts_gaps=True, dry_run=True).gaps
    assert copy.recover(discards=True).merged is None


@pytest.mark.parametrize(
    ("is_restarted", "is_idle"), [(True, False), (False, False), (False, True)]
)
def test_its_mark_is_not_accepted_if_both_journals_end_at_the_same_transaction_id(
    source, copy, monkeypatch, is_restarted, is_idle
):
    tenant_without_keys()
    revoked = new_key()
    current_mark()
    with undone_afterwards(source):
        mark = revoke_in_other_copy(revoked, is_restarted=is_restarted)
    if not is_restarted:
        statements.rows("SELECT history_begin('start')")
    if not is_idle:
        new_key()
    copy_changes()
    end = current_mark().journaled
    mark = msgspec.structs.replace(mark, position=end, journaled=end)
    monkeypatch.setattr(Directory, "mark", lambda _: mark)
    with pytest.raises(ConfigurationError, match="written by a newer database"):
        source.rebuild()
    copy.fork()

    for cause in (procedure.RECONCILE, procedure.AUTOMATIC, procedure.RESTORE):
        with pytest.raises(ConfigurationError, match="written by a newer database"):
            copy.recover(cause=cause)

    assert copy.recover(accepts_gaps=True).gaps


def test_accepting_an_earlier_mark_of_the_other_copy_does_not_accept_a_later_one(
    source, copy, monkeypatch
):
    tenant_without_keys()
    revoked = new_key()
    current_mark()
    with undone_afterwards(source):
        mark = revoke_in_other_copy(revoked)
    statements.changed(
        "INSERT INTO database_history (id, number, cause, server, is_current, position,"
        " first_change) VALUES (%s, 0, 'start', '', false, %s, 0)",
        mark.history,
        mark.history.node,
    )
    copy_changes()
    end = current_mark().journaled
    mark = msgspec.structs.replace(mark, position=end, journaled=end)
    monkeypatch.setattr(Directory, "mark", lambda _: mark)

    with pytest.raises(ConfigurationError, match="written by a newer database"):
        source.rebuild()


@pytest.mark.parametrize("has_later_file", [True, False])
def test_a_restart_that_the_journal_has_not_reached_is_no_second_writer(
    source, copy, monkeypatch, has_later_file
):
    tenant_without_keys()
    copy_changes()
    before = current_mark()
    key = new_key()
    copy_changes()
    statements.rows("SELECT history_begin('start')")
    mark = current_mark()
    if has_later_file:
        mark = msgspec.structs.replace(mark, journaled=before.journaled)
    monkeypatch.setattr(Directory, "mark", lambda _: mark)

    assert not source.rebuild().gaps

    assert copy.column(KEYS) == [key]
    assert copy.column("SELECT server FROM database_history WHERE id = %s", mark.history) == [""]
