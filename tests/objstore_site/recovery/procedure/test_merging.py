"""A database that is behind takes the journal in, and keeps what it has done by itself."""

import pytest
from django.contrib.auth.models import Group, User

from buckets import control
from objects.engine.amending import amend
from objstore_core.base import clock
from objstore_core.base.errors import ConfigurationError
from objstore_core.django_helpers import statements
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.models import AccessKey
from tests.support.journals import copy_changes
from tests.support.rebuilding import Story, take_snapshot
from tests.support.tables import rows

HOLD = {"lock_hold": True}


def change(source, bucket, key, columns):
    found = source.do(bucket, "look", key)
    source.run(amend(bucket.store, found, key, columns))


def tenant_without_keys():
    accounts.create_tenant("acme")
    AccessKey.objects.all().delete()


def new_key(tenant="acme"):
    return credentials.issue_key(accounts.find_user(tenant)).access_key


@pytest.mark.parametrize("seed", [1, 2])
def test_rolling_forward_gives_the_journals_rows(source, copy, seed):
    bucket = source.bucket("")
    story = Story(bucket, seed)
    source.run(story.tell(15))
    source.do(bucket, "set_versioning", "Enabled")
    source.run(story.tell(25))
    copy.fork()
    source.run(story.tell(25))
    source.story(seed, "", "Enabled", steps=10)
    source.do(bucket, "set_versioning", "Suspended")
    source.run(story.tell(25))

    merged = copy.recover().merged

    copy.assert_equal()
    assert merged.versions_added > 0
    assert merged.conflicts == []


def test_a_merged_revocation_ends_the_access_epoch(source, copy):
    source.bucket("")
    copy.fork()
    before = copy.sql("SELECT access_epoch()")
    AccessKey.objects.update(enabled=False)

    copy.recover()

    assert copy.sql("SELECT access_epoch()") != before
    modes = copy.column("SELECT tgenabled FROM pg_trigger WHERE tgname = 'access_epoch'")
    assert modes == ["A"] * 4


def test_a_copy_that_is_newer_than_the_journal_is_not_rolled_back(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "journaled", b"1")
    copy.fork()
    with copy.in_copy(bucket) as own:
        source.do(own, "put", "only here", b"22")

    assert copy.recover().merged is None
    assert copy.versions() == [("journaled", 1), ("only here", 2)]


@pytest.mark.parametrize("recovered", [False, True])
def test_the_writes_and_deletes_of_both_histories_count(source, copy, recovered):
    bucket = source.bucket("")
    for key in ("deleted here", "deleted there", "overwritten by both", "overwritten there"):
        source.do(bucket, "put", key, b"1")
    copy.fork(recovered=recovered)
    source.do(bucket, "delete", "deleted there")
    for key in ("overwritten by both", "overwritten there", "written there"):
        source.do(bucket, "put", key, b"22")
    take_snapshot()
    with copy.in_copy(bucket) as own:
        source.do(own, "delete", "deleted here")
        for key in ("overwritten by both", "written here"):
            source.do(own, "put", key, b"333")

    copy.recover()

    assert [(key.partition("-")[0], size) for key, size in copy.versions()] == [
        ("overwritten by both", 3),
        ("overwritten by both.recovered", 2),
        ("overwritten there", 2),
        ("written here", 3),
        ("written there", 2),
    ]
    assert copy.sql("SELECT bytes, objects FROM usage") == [(12, 5)]
    assert copy.column("SELECT count(DISTINCT version_id) FROM extent") == [5]
    assert copy.column("SELECT history_is_in_doubt()") == [False]


def test_versions_of_one_key_are_all_kept_and_this_databases_are_the_newest(source, copy):
    bucket = source.bucket("Enabled")
    source.do(bucket, "put", "key", b"1")
    copy.fork()
    for size in (2, 3):
        source.do(bucket, "put", "key", bytes(size))
    with copy.in_copy(bucket) as own:
        source.do(own, "put", "key", bytes(4))

    copy.recover()
    with copy.in_copy(bucket) as own:
        source.do(own, "put", "key", bytes(5))

    assert copy.versions() == [("key", size) for size in (5, 4, 3, 2, 1)]
    assert copy.column("SELECT size FROM version WHERE is_latest OR superseded_at IS NULL") == [5]


def test_a_lock_wins_over_a_delete_on_either_side(source, copy):
    bucket = source.bucket("Enabled")
    ids = {key: source.do(bucket, "put", key, b"1").version_id for key in ("here", "there")}
    copy.fork()
    change(source, bucket, "there", HOLD)
    source.do(bucket, "delete", "here", ids["here"])
    with copy.in_copy(bucket) as own:
        change(source, own, "here", HOLD)
        source.do(own, "delete", "there", ids["there"])

    copy.recover()

    assert copy.sql("SELECT key, lock_hold FROM version ORDER BY 1") == [
        ("here", True),
        ("there", True),
    ]
    assert copy.column("SELECT count(*) FROM extent") == [2]


def test_both_sides_changes_to_one_version_are_combined(source, copy):
    bucket = source.bucket("Enabled")
    source.do(bucket, "put", "key", b"1")
    copy.fork()
    change(source, bucket, "key", HOLD)
    with copy.in_copy(bucket) as own:
        change(source, own, "key", {"tags": {"a": "b"}})

    copy.recover()

    assert copy.sql("SELECT tags, lock_hold FROM version") == [({"a": "b"}, True)]


@pytest.mark.parametrize("recovered", [False, True])
def test_a_revocation_on_either_side_stands_even_if_the_other_edited_the_key(
    source, copy, recovered
):
    tenant_without_keys()
    keys = {name: new_key() for name in ("kept", "deleted there", "off there", "deleted", "off")}
    copy.fork(recovered=recovered)
    credentials.delete(keys["deleted there"])
    credentials.disable(keys["off there"])
    AccessKey.objects.filter(id__in=[keys["deleted"], keys["off"]]).update(name="edited")
    there = new_key()
    with copy.in_copy():
        AccessKey.objects.filter(id__in=[keys["deleted there"], keys["off there"]]).update(name="x")
        credentials.delete(keys["deleted"])
        credentials.disable(keys["off"])
        here = new_key()

    copy.recover()

    assert set(copy.column("SELECT id FROM access_key WHERE enabled")) == {
        keys["kept"],
        here,
        there,
    }


@pytest.mark.parametrize("recovered", [False, True])
def test_one_row_is_merged_column_by_column(source, copy, recovered):
    User.objects.create(username="pat", password="leaked", is_superuser=True)
    copy.fork(recovered=recovered)
    User.objects.update(password="changed", first_name="there")
    with copy.in_copy():
        User.objects.update(is_superuser=False, first_name="taken back")
        User.objects.update(last_login=clock.now(), first_name="")

    assert copy.recover().merged.conflicts == []

    assert copy.sql("SELECT password, is_superuser, first_name FROM auth_user") == [
        ("changed", False, "there")
    ]


def test_a_row_that_an_earlier_release_changed_stays_whole_and_is_named(source, copy):
    User.objects.create(username="pat", is_superuser=True)
    copy.fork()
    User.objects.update(first_name="there")
    with copy.in_copy():
        User.objects.update(is_superuser=False)
        statements.changed("UPDATE change SET former = NULL")

    [conflict] = copy.recover().merged.conflicts

    assert "auth user pat" in conflict
    assert copy.column("SELECT is_superuser FROM auth_user") == [False]


def test_a_release_lifts_only_the_legal_hold_that_it_saw_whatever_the_clocks_say(source, copy):
    bucket, keys = source.bucket("Enabled"), ("placed again", "released")
    for key in keys:
        source.do(bucket, "put", key, b"1")
        change(source, bucket, key, HOLD)
    copy.fork()
    change(source, bucket, "placed again", HOLD)
    with copy.in_copy(bucket) as own:
        for key in keys:
            change(source, own, key, {"lock_hold": False})

    copy.recover()

    assert copy.column("SELECT key FROM version WHERE lock_hold") == ["placed again"]


def test_rows_that_drew_the_same_serial_id_do_not_inherit_each_others_rights(source, copy):
    admins = Group.objects.create(name="admins")
    copy.fork()
    User.objects.create(username="there").groups.add(admins)
    with copy.in_copy():
        User.objects.create(username="here")

    copy.recover()
    with copy.in_copy():
        User.objects.create(username="next")
        members = {user.username: user.groups.count() for user in User.objects.all()}

    assert members == {"there": 1, "here": 0, "next": 0}


def test_two_buckets_of_one_name_are_both_kept(source, copy):
    bucket = source.bucket("")
    tenant = control.get(bucket.bucket).tenant_id
    copy.fork()
    bucket.bucket = control.create(tenant, "twice", region="us-east-1").name
    source.do(bucket, "put", "there", b"1")
    with copy.in_copy(bucket) as own:
        control.create(tenant, "twice", region="us-east-1")
        source.do(own, "put", "here", b"1")

    conflicts = copy.recover().merged.conflicts

    places = dict(copy.sql("SELECT key, name FROM version JOIN bucket b ON b.id = bucket_id"))
    assert places["here"] == "twice"
    assert places["there"].startswith("twice-recovered-")
    assert [one for one in conflicts if places["there"] in one]


@pytest.mark.parametrize("deleted_here", [False, True])
def test_a_deleted_bucket_stays_for_the_objects_of_the_other_side(source, copy, deleted_here):
    bucket = source.bucket("")
    bucket_id = control.get(bucket.bucket).id
    control.put_document(bucket_id, "tagging", "tags")
    copy.fork()
    if deleted_here:
        source.do(bucket, "put", "key", b"1")
        with copy.in_copy():
            control.delete(bucket_id)
    else:
        control.delete(bucket_id)
        with copy.in_copy(bucket) as own:
            source.do(own, "put", "key", b"1")

    copy.recover()

    assert copy.versions() == [("key", 1)]
    assert copy.sql("SELECT bucket_id, kind FROM bucket_document") == [(bucket_id, "tagging")]


def test_a_pack_that_was_sealed_short_here_holds_the_later_records_again(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "first", b"1")
    copy.fork()
    source.do(bucket, "put", "second", b"22")
    with copy.in_copy():
        statements.changed("UPDATE segment SET state = 'sealed', size = 4096, sealed_at = now()")

    copy.recover()

    assert copy.column("SELECT state FROM segment") == ["open"]


def test_a_gap_is_refused_and_once_accepted_removes_nothing_that_the_copy_has(source, copy):
    bucket = source.bucket("")
    copy_changes()
    source.do(bucket, "put", "in the gap", b"1")
    copy.fork()
    missing = source.journal()[-1]
    source.do(bucket, "put", "later", b"22")
    copy_changes()
    source.forget(missing)
    before = rows(source.target)

    with pytest.raises(ConfigurationError, match="--accept-gaps"):
        copy.recover()
    assert rows(source.target) == before

    assert copy.recover(accepts_gaps=True).gaps
    assert copy.versions() == [("in the gap", 1), ("later", 2)]


def test_a_database_that_has_dropped_its_own_changes_is_not_merged(source, copy):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "there", b"1")
    with copy.in_copy(bucket) as own:
        source.do(own, "put", "here", b"1")
    copy.sql("DELETE FROM change")

    with pytest.raises(ConfigurationError, match="--discard"):
        copy.recover()

    assert copy.versions() == [("here", 1)]


def test_a_dry_run_counts_and_changes_nothing(source, copy):
    bucket = source.bucket("")
    copy.fork()
    source.do(bucket, "put", "there", b"1")
    before = rows(source.target)

    assert copy.recover(dry_run=True).merged.versions_added == 1
    assert rows(source.target) == before
