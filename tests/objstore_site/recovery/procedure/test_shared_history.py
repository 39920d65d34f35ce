"""The database has gone on in a history that another copy of it has left."""

from unittest.mock import Mock
from uuid import uuid4

import psycopg
import pytest
from django.contrib.auth.models import Group, Permission, User

from buckets import control
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from objstore_site.recovery import procedure
from storage_nodes.journal.rebuild import new_history
from storage_nodes.journal.rebuild.tables import MARGIN
from storage_nodes.node.history_mark import Mark
from tests.objstore_site.recovery.procedure.test_closing import create
from tests.objstore_site.recovery.procedure.test_merging import (
    HOLD,
    change,
    new_key,
    tenant_without_keys,
)
from tests.objstore_site.recovery.procedure.test_repeated import (
    another_history,
    make_journal_newer,
    undone_afterwards,
)
from tests.support import session
from tests.support.journals import begin, copy_changes

COMPARE = "SELECT history_compare('[]')"
KEYS = "SELECT id FROM access_key"
ON_FORMER_TIMELINE = """
UPDATE journal_state SET origin = '1/0';
UPDATE database_history SET server = '1/0/0' WHERE is_current
"""


def leave(how, *, position=None, is_recorded=True):
    """The original begins a history and a journal, as a copy does that is taken into use."""
    if position is not None:
        statements.changed("UPDATE database_history SET position = %s WHERE is_current", position)
    if how == "rebuild":
        statements.rows("SELECT setval('change_id_seq', nextval('change_id_seq') + %s)", MARGIN)
    if how == "start":
        statements.changed(
            "UPDATE journal_state SET copied = pg_postmaster_start_time() - '1 s'::interval"
        )
    if how == "promotion":
        statements.changed(ON_FORMER_TIMELINE)
    statements.rows("SELECT history_begin(%s)", "start" if how == "promotion" else how)
    if not is_recorded:
        statements.changed("UPDATE database_history SET inherited = NULL")
    statements.changed("DELETE FROM journal_state")
    begin()


def go_on(source, revoked):
    """In the copy, without a new history. Returns a new key."""
    with session.pointed_at(source.target):
        statements.rows("SELECT setval('change_id_seq', nextval('change_id_seq') + 10)")
        credentials.delete(revoked)
        kept = new_key()
        statements.rows(COMPARE)
    return kept


@pytest.mark.parametrize("how", ["start", "rebuild", "standby", "promotion"])
def test_its_later_changes_stay(source, copy, how):
    tenant_without_keys()
    revoked, shared = new_key(), new_key()
    copy.fork()
    leave(how)
    kept = go_on(source, revoked)
    assert len(copy.sql("TABLE database_history")) == 1
    credentials.delete(shared)
    theirs = new_key()

    for _ in range(2):
        make_journal_newer(copy)
        assert copy.recover().merged
        assert set(copy.column(KEYS)) == {kept, theirs}


@pytest.mark.parametrize("how", ["start", "standby", "promotion"])
def test_a_change_just_before_the_fork_is_not_its_own(source, copy, how):
    tenant_without_keys()
    statements.rows(COMPARE)
    stale = statements.one("SELECT position FROM database_history")
    key = new_key()
    journaled = statements.one("SELECT xid::text FROM journal_state")
    copy.fork()
    statements.changed("UPDATE journal_state SET xid = %s::xid8", journaled)
    leave(how, position=stale)
    credentials.delete(key)
    make_journal_newer(copy)

    assert copy.recover().merged

    assert not copy.column(KEYS)


@pytest.mark.parametrize("how", ["rebuild", "promotion"])
def test_a_merge_is_refused_once_those_changes_are_trimmed(source, copy, how):
    tenant_without_keys()
    revoked = new_key()
    copy.fork()
    leave(how)
    kept = go_on(source, revoked)
    copy.sql("DELETE FROM change")
    make_journal_newer(copy)

    with pytest.raises(ConfigurationError, match="no longer has all of its changes"):
        copy.recover()

    assert copy.column(KEYS) == [kept]


@pytest.mark.parametrize("how", ["start", "promotion"])
def test_a_database_that_was_rebuilt_up_to_the_fork_takes_the_other_journal(source, copy, how):
    tenant_without_keys()
    statements.rows(COMPARE)
    first = new_key()  # after the last health check
    copy_changes()
    source.rebuild()
    leave(how)
    second = new_key()
    make_journal_newer(copy)

    assert copy.recover().merged

    assert set(copy.column(KEYS)) == {first, second}


@pytest.mark.parametrize("how", ["start", "promotion"])
def test_a_database_that_was_rebuilt_beyond_the_fork_refuses_the_other_journal(source, copy, how):
    tenant_without_keys()
    revoked = new_key()
    statements.rows(COMPARE)
    with undone_afterwards(source):
        credentials.delete(revoked)
        kept = new_key()
        copy_changes()
        source.rebuild()
    leave(how)
    make_journal_newer(copy)

    with pytest.raises(ConfigurationError, match="no longer has all of its changes"):
        copy.recover()

    assert copy.column(KEYS) == [kept]


@pytest.mark.parametrize("how", ["start", "promotion"])
@pytest.mark.parametrize("is_compared", [False, True])
def test_changes_just_after_a_crash_or_promotion_stay(source, copy, how, is_compared):
    tenant_without_keys()
    bucket = source.bucket("")
    deleted, disabled = new_key(), new_key()
    bucket_id = create("acme", "settings")
    control.put_document(bucket_id, "policy", '{"Id": "wide"}')
    source.do(bucket, "put", "held", b"1")
    copy_changes()
    journaled = statements.one("SELECT xid::text FROM journal_state")
    for key in ("deleted there", "replaced there", "replaced here"):
        source.do(bucket, "put", key, b"1")
    copy.fork()
    statements.changed("UPDATE journal_state SET xid = %s::xid8", journaled)
    leave(how, position=int(journaled))
    with copy.in_copy(bucket) as own:
        statements.changed("DELETE FROM database_history WHERE is_current")  # no new history
        statements.changed("UPDATE database_history SET is_current = true")
        source.do(own, "put", "replaced here", b"22")
        source.do(own, "put", "new", b"22")
        change(source, own, "held", HOLD)
        control.put_document(bucket_id, "public_access", "{}")
        credentials.disable(disabled)
        credentials.delete(deleted)
        control.put_document(bucket_id, "policy", '{"Id": "narrow"}')
        if is_compared:
            statements.rows(COMPARE)
        else:
            statements.changed("UPDATE database_history SET position = %s", int(journaled))
    source.do(bucket, "delete", "deleted there")
    source.do(bucket, "put", "replaced there", b"333")
    make_journal_newer(copy)

    assert copy.recover().merged

    assert copy.versions() == [("held", 1), ("new", 2), ("replaced here", 2), ("replaced there", 3)]
    assert copy.column("SELECT key FROM version WHERE lock_hold") == ["held"]
    documents = copy.column("SELECT body FROM bucket_document ORDER BY kind")
    assert documents == ['{"Id": "narrow"}', "{}"]
    assert not copy.sql("SELECT FROM extent WHERE segment_id NOT IN (SELECT id FROM segment)")
    keys = dict(copy.sql("SELECT id, enabled FROM access_key"))
    assert (deleted in keys, keys[disabled]) == (False, False)


def test_a_membership_that_it_added_just_after_a_promotion_stays(source, copy):
    tenant_without_keys()
    user, group = User.objects.create(username="ann"), Group.objects.create(name="restricted")
    copy.fork()
    leave("promotion")
    with session.pointed_at(source.target):
        user.groups.add(group)
    make_journal_newer(copy)

    assert copy.recover().merged

    assert copy.column("SELECT user_id FROM auth_user_groups") == [user.pk]


@pytest.mark.parametrize("cause", ["start", "standby"])
def test_a_transaction_that_was_open_at_the_promotion_is_its_own(source, copy, cause):
    tenant_without_keys()
    revoked = new_key()
    copy.fork()
    with psycopg.connect(source.target) as slow:
        slow.execute("DELETE FROM access_key WHERE id = %s", [revoked])
        Group.objects.create(name="overtakes it")
        statements.rows(COMPARE)
        statements.changed(ON_FORMER_TIMELINE)
        statements.rows("SELECT history_begin(%s)", cause)
    statements.changed("DELETE FROM journal_state")
    begin()
    make_journal_newer(copy)

    assert copy.recover().merged

    assert not copy.column(KEYS)


def test_a_promoted_copy_does_not_bring_back_a_replicated_key(source, copy):
    tenant_without_keys()
    statements.rows(COMPARE)
    stale = statements.one("SELECT position FROM database_history")
    shared = new_key()
    copy.fork()
    copy.sql("UPDATE database_history SET position = %s", stale)
    [replayed] = copy.column("SELECT now()")
    with session.pointed_at(source.target):
        own = new_key()
        statements.rows("SELECT history_begin('start')")
    copy.sql(
        "UPDATE database_history SET inherited = inherited || jsonb_build_object('replayed', %s)",
        replayed,
    )
    credentials.delete(shared)
    statements.changed("DELETE FROM journal_state")
    begin()  # its snapshot hides both events
    make_journal_newer(copy)

    assert copy.recover().merged

    assert copy.column(KEYS) == [own]


def test_without_a_record_the_operator_decides_about_changes_near_the_fork(source, copy):
    tenant_without_keys()
    revoked = new_key()
    statements.rows(COMPARE)
    stale = statements.one("SELECT position FROM database_history")
    shared = new_key()
    copy.fork()
    leave("promotion", position=stale, is_recorded=False)
    kept = go_on(source, revoked)
    credentials.delete(shared)
    make_journal_newer(copy)

    with pytest.raises(ConfigurationError, match="has not recorded which"):
        copy.recover()
    with pytest.raises(ConfigurationError, match="has not recorded which"):
        copy.recover(cause=procedure.AUTOMATIC, accepts_gaps=True)
    [warning] = copy.recover(accepts_gaps=True).merged.conflicts

    assert "has not recorded which" in warning
    assert copy.column(KEYS) == [kept]


@pytest.mark.parametrize(("how", "later"), [("promotion", "6 minutes"), ("rebuild", "0")])
def test_without_a_record_changes_that_are_clearly_its_own_stay(source, copy, how, later):
    tenant_without_keys()
    revoked = new_key()
    copy.fork()
    leave(how, is_recorded=False)
    kept = go_on(source, revoked)
    copy.sql("UPDATE change SET at = at + %s::interval", later)
    make_journal_newer(copy)

    assert copy.recover().merged

    assert copy.column(KEYS) == [kept]


def test_a_merge_does_not_undo_one_that_an_earlier_release_did_not_record(source, copy):
    tenant_without_keys()
    revoked = new_key()
    copy.fork()
    with another_history(source):
        credentials.delete(revoked)
        make_journal_newer(copy)
        assert copy.recover().merged
    copy.sql("DELETE FROM diverged_row; UPDATE database_history SET inherited = NULL")
    new_key()
    make_journal_newer(copy)

    with pytest.raises(ConfigurationError, match="no longer has all of its changes"):
        copy.recover()

    assert not copy.column(KEYS)


def test_an_earlier_release_s_recovery_without_a_journal_allows_a_merge(source, copy):
    tenant_without_keys()
    copy.fork(recovered=True)
    copy.sql("DELETE FROM diverged_row; UPDATE database_history SET inherited = NULL")
    theirs = new_key()
    make_journal_newer(copy)

    assert copy.recover().merged

    assert copy.column(KEYS) == [theirs]


def test_a_long_list_of_transactions_is_left_out_or_dropped_after_a_month(source):
    statements.rows(COMPARE)
    insert = """
        INSERT INTO change (kind, at)
        SELECT 'forget', now() + n * interval '1 us' FROM generate_series(1, %s) n"""
    listed = (
        "SELECT inherited ? 'transactions' FROM database_history WHERE number > 1 ORDER BY number"
    )
    for count in (100, 50_001):
        statements.changed(insert, count)
        statements.rows("SELECT history_begin('standby')")
    assert statements.rows(listed) == [(True,), (False,)]

    statements.changed("UPDATE database_history SET began = now() - interval '31 days'")
    statements.rows("SELECT history_begin('standby')")

    assert statements.rows(listed) == [(False,), (False,), (True,)]


def test_a_permission_that_it_removed_after_a_promotion_stays_removed(source, copy):
    tenant_without_keys()
    admins = Group.objects.create(name="admins")
    admins.permissions.add(Permission.objects.get(codename="change_user"))
    copy.fork()
    leave("promotion")
    with session.pointed_at(source.target):
        admins.permissions.clear()
        Group.objects.create(name="later")
    make_journal_newer(copy)

    assert copy.recover().merged

    assert not copy.sql("TABLE auth_group_permissions")
    assert copy.column("SELECT name FROM auth_group ORDER BY 1") == ["admins", "later"]


def accept_mark(source, copy, which="is_current"):
    """The original recovers without the copy's journal, and gives up what its mark stands for."""
    [(history, position)] = copy.sql(f"SELECT id, position FROM database_history WHERE {which}")
    drive = Mock(drive=uuid4(), mark=lambda: Mark(history=history, position=position), journal=list)
    with psycopg.connect(source.url) as connection:
        new_history.begin_history(connection, [drive], "restore")
    assert statements.one("SELECT max(position) FROM database_history") == position
    statements.changed("DELETE FROM drive_coverage")


@pytest.mark.parametrize("case", ["parent", "merged", "restarted", "twice", "without list"])
def test_changes_that_the_other_copy_knows_only_from_a_mark_stay(source, copy, case):
    tenant_without_keys()
    revoked, second = new_key(), new_key()
    copy.fork()
    if case == "restarted":
        copy.sql("SELECT history_begin('start')")
    if case == "merged":  # as if a restore had taken that history from the journal
        statements.changed("UPDATE database_history SET is_current = false, number = 0")
    kept = {go_on(source, revoked), second}
    accept_mark(source, copy)
    if case == "twice":
        kept ^= {go_on(source, second), second}
        accept_mark(source, copy)
    if case == "without list":
        statements.changed("UPDATE database_history SET inherited = inherited - 'transactions'")
    begin()
    make_journal_newer(copy)

    assert copy.recover().merged

    assert set(copy.column(KEYS)) == kept


def test_an_earlier_merge_stays_although_the_other_copy_has_accepted_its_mark(source, copy):
    tenant_without_keys()
    revoked = new_key()
    copy.fork()
    with another_history(source):
        credentials.delete(revoked)
        copy_changes()
        make_journal_newer(copy)
        assert copy.recover().merged
    accept_mark(source, copy, "number = 0")
    begin()
    make_journal_newer(copy)

    assert copy.recover().merged

    assert not copy.column(KEYS)


def test_a_merge_is_refused_once_the_changes_behind_an_accepted_mark_are_trimmed(source, copy):
    tenant_without_keys()
    revoked = new_key()
    copy.fork()
    go_on(source, revoked)
    accept_mark(source, copy)
    begin()
    copy.sql("DELETE FROM change")
    make_journal_newer(copy)

    with pytest.raises(ConfigurationError, match="no longer has all of its changes"):
        copy.recover()


def test_a_start_after_a_recovery_lists_only_what_followed_it(source):
    tenant_without_keys()
    statements.changed("SELECT history_begin('restore'); DELETE FROM journal_state")
    Group.objects.create(name="before the first health check")

    statements.rows("SELECT history_begin('start')")

    listed = "SELECT inherited ->> 'transactions' FROM database_history WHERE is_current"
    assert len(statements.one(listed).split()) == 1
