"""The database has gone on in a history that another copy of it has left."""

import pytest
from django.contrib.auth.models import Group, Permission

from buckets import control
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import credentials
from storage_nodes.journal.rebuild.tables import MARGIN
from tests.objstore_site.recovery.procedure.test_closing import create
from tests.objstore_site.recovery.procedure.test_merging import (
    HOLD,
    change,
    new_key,
    tenant_without_keys,
)
from tests.objstore_site.recovery.procedure.test_repeated import make_journal_newer
from tests.support import session
from tests.support.journals import begin, copy_changes

COMPARE = "SELECT history_compare('[]')"
KEYS = "SELECT id FROM access_key"


def leave(how, *, position=None):
    """The original begins a history and a journal, as a copy does that is taken into use."""
    if position is not None:
        statements.changed("UPDATE database_history SET position = %s WHERE is_current", position)
    if how == "rebuild":
        statements.rows("SELECT setval('change_id_seq', nextval('change_id_seq') + %s)", MARGIN)
    statements.rows("SELECT history_begin(%s)", "start" if how == "promotion" else how)
    if how == "start":
        restarted = "journal_origin() || '/' || extract(epoch FROM now())"
        statements.changed(f"UPDATE database_history SET server = {restarted} WHERE is_current")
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
    if how == "promotion":  # only the time shows that the standby cannot have had them
        copy.sql("UPDATE change SET at = at + '6 minutes'")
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
    copy.fork()
    statements.changed("UPDATE change SET at = pg_postmaster_start_time() - interval '1 s'")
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


@pytest.mark.parametrize(("how", "first"), [("start", 0), ("promotion", 1), ("promotion", 2)])
def test_changes_just_after_a_crash_or_promotion_stay(source, copy, how, first):
    tenant_without_keys()
    bucket = source.bucket("")
    deleted, disabled = new_key(), new_key()
    bucket_id = create("acme", "settings")
    control.put_document(bucket_id, "policy", '{"Id": "wide"}')
    source.do(bucket, "put", "held", b"1")
    statements.rows(COMPARE)
    stale = statements.one("SELECT position FROM database_history")
    for key in ("deleted there", "replaced there", "replaced here"):
        source.do(bucket, "put", key, b"1")
    copy.fork()
    statements.changed("UPDATE change SET at = pg_postmaster_start_time() - interval '1 s'")
    statements.rows("SELECT setval('change_id_seq', nextval('change_id_seq') + 32)")  # a crash
    leave(how, position=stale)
    with copy.in_copy(bucket) as own:
        statements.changed("DELETE FROM database_history WHERE is_current")  # no new history
        statements.changed("UPDATE database_history SET is_current = true")
        # Nothing proves these to be its own.
        source.do(own, "put", "new", b"22")
        change(source, own, "held", HOLD)
        control.put_document(bucket_id, "public_access", "{}")
        credentials.disable(disabled)
        # The other copy has the state before these.
        steps = [
            lambda: credentials.delete(deleted),
            lambda: control.put_document(bucket_id, "policy", '{"Id": "narrow"}'),
            lambda: source.do(own, "put", "replaced here", b"22"),
        ]
        for step in steps[first:] + steps[:first]:
            step()
    credentials.disable(disabled)
    credentials.enable(disabled)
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


def test_a_permission_that_it_removed_after_a_promotion_stays_removed(source, copy):
    tenant_without_keys()
    admins = Group.objects.create(name="admins")
    admins.permissions.add(Permission.objects.get(codename="change_user"))
    copy.fork()
    leave("promotion")
    with session.pointed_at(source.target):
        admins.permissions.clear()
        Group.objects.create(name="later")
        statements.changed("UPDATE change SET at = at + '2 s' WHERE body::text LIKE '%%later%%'")
        statements.rows(COMPARE)
    make_journal_newer(copy)

    assert copy.recover().merged

    assert not copy.sql("TABLE auth_group_permissions")
    assert copy.column("SELECT name FROM auth_group ORDER BY 1") == ["admins", "later"]
