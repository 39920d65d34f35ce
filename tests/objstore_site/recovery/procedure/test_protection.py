"""A restore to an earlier time takes back neither revocations nor locks."""

import json
from datetime import timedelta

import pytest

from buckets import control
from buckets.models import Bucket
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs import instance
from objstore_core.jobs.models import ClockState
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.models import AccessKey, AccountUser, Tenant
from objstore_features.events.models import EventTarget
from objstore_features.identity import host_keys, ssh_keys
from objstore_features.replication.models import Link, Remote
from tests.objstore_site.recovery.procedure.test_merging import (
    HOLD,
    change,
    new_key,
    tenant_without_keys,
)
from tests.support import ssh_keys as key_pairs
from tests.support.journals import copy_changes
from tests.support.rebuilding import take_snapshot

ALLOW = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "*"}
DENY = ALLOW | {"Effect": "Deny", "Action": "s3:GetObjectTagging"}


def retention(mode, days):
    until = (clock.now() + timedelta(days=days)).replace(microsecond=0)
    return {"lock_mode": mode, "lock_until": until.isoformat()}


def policy(*statements):
    return json.dumps({"Statement": list(statements)})


def policies(copy):
    bodies = copy.column("SELECT body FROM bucket_document WHERE kind = 'policy'")
    return [json.loads(body)["Statement"] for body in bodies]


@pytest.mark.parametrize("restores_access", [False, True])
def test_revoked_keys_work_again_only_on_request(copy, restores_access):
    tenant_without_keys()
    kept, deleted, disabled = new_key(), new_key(), new_key()
    copy.fork()
    credentials.delete(deleted)
    credentials.disable(disabled)
    successor = new_key()

    protected = copy.restore(restores_access=restores_access)

    working = set(copy.column("SELECT id FROM access_key WHERE enabled"))
    assert working == ({kept, deleted, disabled} if restores_access else {kept, successor})
    assert (f"The access key {deleted} stays deleted." in protected.kept) != restores_access


@pytest.mark.parametrize("restores_access", [False, True])
def test_locks_and_locked_versions_stay_and_the_rest_goes_back(source, copy, restores_access):
    bucket = source.bucket("Enabled")
    ids = {key: source.do(bucket, "put", key, b"1").version_id for key in ("held", "kept", "gone")}
    copy.fork()
    change(source, bucket, "held", HOLD)
    change(source, bucket, "kept", retention("COMPLIANCE", 2))
    source.do(bucket, "delete", "gone", ids["gone"])
    source.do(bucket, "put", "lost", b"22")
    other = source.bucket("Enabled")
    source.do(other, "put", "new", b"333")
    change(source, other, "new", retention("GOVERNANCE", 1))
    source.do(other, "put", "new", b"4444")

    protected = copy.restore(restores_access=restores_access)

    assert copy.sql(
        "SELECT key, size, lock_hold, lock_mode, is_latest FROM version ORDER BY 1"
    ) == [
        ("gone", 1, False, None, True),
        ("held", 1, True, None, True),
        ("kept", 1, False, "COMPLIANCE", True),
        ("new", 3, False, "GOVERNANCE", True),
    ]
    placed = "SELECT count(*) FROM extent e JOIN segment s ON s.id = e.segment_id"
    assert copy.column(placed) == [4]
    assert {(one["bucket"], one["size_bytes"]) for one in protected.lost} == {
        (bucket.bucket, 2),
        (other.bucket, 4),
    }
    assert len([one for one in protected.kept if "(version " in one]) == 3


def test_the_longer_retention_of_governance_does_not_become_compliance(source, copy):
    bucket = source.bucket("Enabled")
    source.do(bucket, "put", "key", b"1")
    change(source, bucket, "key", retention("GOVERNANCE", 300))
    copy.fork()
    short = retention("COMPLIANCE", 1)
    statements.changed(
        "SET objstore.bypass_governance = on;"
        " UPDATE version SET lock_mode = %(lock_mode)s, lock_until = %(lock_until)s",
        **short,
    )
    for name in source.journal("snap"):
        source.forget(name)
    take_snapshot()

    copy.restore()

    [(mode, until)] = copy.sql("SELECT lock_mode, lock_until FROM version")
    assert {"lock_mode": mode, "lock_until": until.isoformat()} == short


def test_a_bucket_and_its_objects_come_back_with_their_last_permissions(source, copy):
    bucket = source.bucket("")
    bucket_id = control.get(bucket.bucket).id
    control.put_document(bucket_id, "policy", policy(ALLOW))
    source.do(bucket, "put", "key", b"1")
    change(source, bucket, "key", {"acl": "public"})
    copy.fork()
    control.put_document(bucket_id, "policy", policy(DENY))
    change(source, bucket, "key", {"acl": "private"})
    take_snapshot()
    source.do(bucket, "delete", "key")
    control.delete(bucket_id)

    copy.restore()

    assert copy.sql("SELECT key, acl FROM version") == [("key", "private")]
    assert policies(copy) == [[DENY]]


def test_a_bucket_whose_last_permissions_are_unknown_comes_back_without_grants(source, copy):
    bucket_id = control.get(source.bucket("").bucket).id
    control.put_document(bucket_id, "policy", policy(ALLOW, DENY))
    copy.fork()
    control.delete(bucket_id)
    take_snapshot()
    for name in source.journal("snap")[:-1]:
        source.forget(name)

    protected = copy.restore()

    assert policies(copy) == [[DENY]]
    assert "without the grants of its policy" in protected.kept[0]


@pytest.mark.parametrize("reaches_back", [False, True])
def test_a_version_comes_back_public_only_if_the_journal_shows_that_it_was(
    source, copy, reaches_back
):
    bucket = source.bucket("")
    for key, acl in (("public", "public-read"), ("shared", "bucket-owner-read")):
        source.do(bucket, "put", key, b"1")
        change(source, bucket, key, {"acl": acl})
    copy.fork()
    for key in ("public", "shared"):
        source.do(bucket, "delete", key)
    take_snapshot()
    for name in () if reaches_back else source.journal("snap")[:-1]:
        source.forget(name)

    kept = copy.restore().kept

    acls = copy.column("SELECT acl FROM version ORDER BY key")
    assert acls == ["public-read" if reaches_back else None, "bucket-owner-read"]
    assert ("is back without the grants of its ACL" in "".join(kept)) is not reaches_back


def test_a_deleted_tenant_comes_back_for_its_buckets_but_cannot_be_used(source, copy):
    bucket = source.bucket("")
    accounts.create_tenant("empty")
    copy.fork()
    control.delete(control.get(bucket.bucket).id)
    for model in (AccessKey, AccountUser, Tenant):
        model.objects.all().delete()

    copy.restore()

    assert copy.column("SELECT name FROM bucket") == [bucket.bucket]
    assert copy.column("SELECT suspended FROM tenant") == [True]
    assert copy.column("SELECT id FROM access_key") == []


def test_a_newer_bucket_with_locked_versions_keeps_its_name(source, copy):
    bucket = source.bucket("")
    source.do(bucket, "put", "old", b"1")
    copy.fork()
    former = control.get(bucket.bucket)
    source.do(bucket, "delete", "old")
    control.delete(former.id)
    control.create(former.tenant_id, former.name, region="us-east-1")
    Bucket.objects.update(versioning="Enabled", object_lock=True)
    source.do(bucket, "put", "locked", b"22")
    change(source, bucket, "locked", HOLD)
    copy_changes()

    copy.restore()

    places = dict(copy.sql("SELECT key, name FROM version JOIN bucket b ON b.id = bucket_id"))
    assert places["locked"] == former.name
    assert "-recovered-" in places["old"]


def test_sessions_end_because_their_revocation_is_not_journaled(copy):
    statements.changed("INSERT INTO django_session VALUES ('key', '', now() + interval '1 day')")
    copy.fork()

    copy.restore()

    assert copy.column("SELECT session_key FROM django_session") == []


def test_removed_remotes_and_event_targets_get_no_data_again(source, copy):
    bucket_id = control.get(source.bucket("Enabled").bucket).id
    remote = Remote.objects.create(name="partner", secret=b"", is_objstore=False)
    Link.objects.create(bucket_id=bucket_id, remote=remote, destination="partner/copy")
    control.put_document(bucket_id, "replication", "rules")
    EventTarget.objects.create(name="hook", kind="webhook", secret=b"")
    copy.fork()
    control.delete_document(bucket_id, "replication")
    for model in (Link, Remote, EventTarget):
        model.objects.all().delete()

    protected = copy.restore()

    for table in ("remote", "replication_link", "event_target", "bucket_document"):
        assert copy.column(f"SELECT count(*) FROM {table}") == [0]
    assert "The remote partner stays deleted." in protected.kept


@pytest.mark.parametrize("recovered", [False, True])
def test_a_denial_survives_a_merge_with_another_edit_of_the_policy(source, copy, recovered):
    bucket_id = control.get(source.bucket("").bucket).id
    control.put_document(bucket_id, "policy", policy(ALLOW))
    copy.fork(recovered=recovered)
    control.put_document(bucket_id, "policy", policy(ALLOW, DENY))
    edited = ALLOW | {"Action": "s3:*"}
    with copy.in_copy():
        control.put_document(bucket_id, "policy", policy(edited))

    copy.recover()

    assert policies(copy) == [[edited, DENY]]


def test_revoked_ssh_keys_stay_revoked_and_host_keys_stay(copy):
    tenant_without_keys()
    user, public = AccountUser.objects.first(), key_pairs.new_key().public
    wide = ssh_keys.add("test", user, public)
    copy.fork()
    ssh_keys.revoke("test", wide)
    ssh_keys.add("test", user, public, root="narrow")
    host_keys.private_keys(config().sftp)

    copy.restore(restores_access=False)

    assert copy.column("SELECT root FROM ssh_key WHERE NOT revoked") == ["narrow"]
    secrets = "SELECT md5(secret) FROM ssh_host_key ORDER BY id"
    assert copy.sql(secrets) == statements.rows(secrets)


def test_a_restore_keeps_the_trusted_time_its_locks_and_that_the_store_is_a_copy(source, copy):
    bucket = source.bucket("Enabled")
    copy.fork()
    ClockState.objects.create(id=1, seen=clock.now() - timedelta(days=365))
    instance.mark_copy("It is a copy.", 0)
    source.do(bucket, "put", "key", b"1")
    change(source, bucket, "key", retention("COMPLIANCE", -300))

    copy.restore()

    assert copy.versions() == [("key", 1)]
    assert copy.column("SELECT copy_reason FROM store_instance") == ["It is a copy."]
