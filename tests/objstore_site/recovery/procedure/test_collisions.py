"""Both histories changed one thing, and neither data nor a revocation is lost unnoticed."""

import json
from datetime import UTC, datetime

import pytest
from django.contrib.auth.models import User

from buckets import control
from buckets.models import Bucket
from objects.services.multipart_uploads import multipart
from objects.services.tiers import control as tiers
from objects.services.tiers import moves
from objects.values.draft import Draft
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io.streams import Whole
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from objstore_core.kms.models import KmsKey
from objstore_core.tenants import accounts
from objstore_core.tenants.iam.models import ManagedPolicy
from objstore_core.tenants.models import AccountUser, ConsoleAccount
from objstore_features.replication.access.destination_access import Writer
from objstore_features.replication.access.permissions import INTERNAL
from objstore_features.replication.formats.manifest import Manifest
from objstore_features.replication.receiving.receive import commit
from storage_nodes.journal.checking.comparison import Comparison
from tests.objstore_site.recovery.procedure.test_merging import HOLD, change
from tests.objstore_site.recovery.procedure.test_protection import ALLOW, DENY, policies, policy
from tests.support.namespace import acting
from tests.support.rebuilding import take_snapshot

OLD_DENY = DENY | {"Action": "s3:PutObject"}
WRAPPING_KEYS = """
SELECT key, versions -> (encryption ->> 'key_version')::integer - 1 ->> 1
  FROM version JOIN kms_key ON name = encryption ->> 'key'
"""


def put_under_new_key_version(source, bucket, name):
    """The object and the key's version both have that name."""
    key = KmsKey.objects.first() or KmsKey(name="key", versions=[])
    key.versions.append(["vault", name])
    key.rotated = datetime(2020, 1, len(name), tzinfo=UTC)
    key.rewrapped_version = key.version
    key.save()
    source.do(bucket, "put", name, b"1")
    envelope = {"format": 1, "mode": "aws:kms", "id": name, "wrapped": "w", "key": "key"}
    set_envelope(name, envelope | {"key_version": key.version})


@pytest.fixture
def unchecked_snapshots(monkeypatch):
    """`set_envelope` bypasses the journal, which a snapshot would take for damage."""
    monkeypatch.setattr(Comparison, "finish", lambda self: None)


def set_envelope(key, envelope):
    statements.changed(
        "UPDATE version SET encryption = %s::jsonb WHERE key = %s", json.dumps(envelope), key
    )


def begin_upload(source, bucket):
    found = source.do(bucket, "look")
    options = {"checksum_algorithm": None, "checksum_type": None}
    creating = multipart.create(bucket.store, *acting(found), "key", Draft(), **options)
    return source.run(creating).upload_id


def send_part(source, bucket, upload, number):
    who = acting(source.do(bucket, "look"))
    body = Whole(bytes(number))
    source.run(multipart.upload_part(bucket.store, *who, "key", upload, number, body, Draft()))


def receive(source, bucket, identity, year):
    moment = datetime(year, 1, 1, tzinfo=UTC)
    manifest = Manifest(action="put", identity=identity, last_modified=moment, size=1)
    writer = Writer(source.do(bucket, "look"), INTERNAL)
    source.run(commit(bucket.store, writer, "key", manifest, Whole(b"x")))


@pytest.mark.parametrize("recovered", [False, True])
@pytest.mark.usefixtures("unchecked_snapshots")
def test_objects_keep_their_key_version_if_both_rotated_a_kms_key(source, copy, recovered):
    bucket = source.bucket("")
    put_under_new_key_version(source, bucket, "old")
    take_snapshot()
    copy.fork(recovered=recovered)
    put_under_new_key_version(source, bucket, "there")
    take_snapshot()
    with copy.in_copy(bucket) as own:
        put_under_new_key_version(source, own, "here")

    copy.recover()

    assert dict(copy.sql(WRAPPING_KEYS)) == {name: name for name in ("old", "here", "there")}
    assert copy.column("SELECT rewrapped_version FROM kms_key") == [1]
    assert copy.column("SELECT subject FROM job WHERE family = 'rewrap'") == ["key"]


@pytest.mark.parametrize("goes_back", [False, True])
@pytest.mark.usefixtures("unchecked_snapshots")
def test_objects_keep_their_key_if_both_created_a_kms_key_of_one_name(source, copy, goes_back):
    bucket = source.bucket("Enabled")
    copy.fork()
    put_under_new_key_version(source, bucket, "there")
    change(source, bucket, "there", HOLD)
    take_snapshot()
    for name in source.journal("snap")[:-1]:
        source.forget(name)
    with copy.in_copy(bucket) as own:
        put_under_new_key_version(source, own, "here")

    [remark, *_] = copy.restore().kept if goes_back else copy.recover().merged.conflicts

    assert "two KMS keys key; one is now named key-recovered-" in remark
    assert dict(copy.sql(WRAPPING_KEYS)) == {"here": "here", "there": "there"}


@pytest.mark.usefixtures("unchecked_snapshots")
def test_a_replica_that_both_received_keeps_its_data_key_and_its_place(source, copy):
    bucket = source.bucket("Enabled")
    first, second = new_id(), new_id()
    copy.fork()
    for number in range(5):
        source.do(bucket, "put", "other", bytes(number))
    receive(source, bucket, first, 2020)
    set_envelope("key", {"id": "there"})
    take_snapshot()
    with copy.in_copy(bucket) as own:
        receive(source, own, first, 2020)
        receive(source, own, second, 2021)
        set_envelope("key", {"id": "here"})
    stored = (
        "SELECT v.id, is_latest, encryption, segment_id FROM version v"
        " JOIN extent ON version_id = v.id WHERE key = 'key' ORDER BY rank"
    )
    before = copy.sql(stored)

    copy.recover()

    assert copy.sql(stored) == before


@pytest.mark.parametrize("recovered", [False, True])
def test_object_lock_stays_enabled_if_the_other_side_changed_the_bucket(source, copy, recovered):
    bucket = source.bucket("")
    bucket_id = control.get(bucket.bucket).id
    copy.fork(recovered=recovered)
    control.set_versioning(bucket_id, "Enabled")
    control.set_object_lock(bucket_id, None)
    source.do(bucket, "put", "key", b"1")
    change(source, bucket, "key", HOLD)
    with copy.in_copy():
        control.put_document(bucket_id, "tagging", "tags")
        if recovered:
            control.set_versioning(bucket_id, "Suspended")

    copy.recover()

    assert copy.sql("SELECT versioning, object_lock FROM bucket") == [("Enabled", True)]


def test_a_detached_policy_stays_detached_if_the_other_side_attached_another(copy):
    accounts.create_tenant("acme")
    users = AccountUser.objects
    users.update(attached_policies=["admin", "read"], inline_policies={"a": "1", "b": "1"})
    copy.fork(recovered=True)
    users.update(attached_policies=["read"], inline_policies={"b": "2", "deny": "1"})
    with copy.in_copy():
        users.update(
            attached_policies=["admin", "read", "logs"],
            inline_policies={"a": "1", "b": "1", "c": "1"},
        )

    assert copy.recover().merged.conflicts == []

    assert copy.sql("SELECT attached_policies, inline_policies FROM account_user") == [
        (["read", "logs"], {"b": "2", "c": "1", "deny": "1"})
    ]


@pytest.mark.parametrize(
    ("there", "here", "merged"),
    [
        (None, [ALLOW, OLD_DENY, DENY], [DENY]),
        ([ALLOW, OLD_DENY, DENY], None, [DENY]),
        ([ALLOW, OLD_DENY, DENY], [ALLOW], [ALLOW, DENY]),
        (None, [ALLOW], None),
    ],
)
def test_a_new_denial_in_an_inline_policy_survives_a_collision(copy, there, here, merged):
    def write(listed):
        AccountUser.objects.update(inline_policies={"p": policy(*listed)} if listed else {})

    accounts.create_tenant("acme")
    write([ALLOW, OLD_DENY])
    copy.fork()
    write(there)
    with copy.in_copy():
        write(here)

    [conflict] = copy.recover().merged.conflicts

    assert "Both histories changed the account user" in conflict
    [inline] = copy.column("SELECT inline_policies FROM account_user")
    assert inline == ({"p": policy(*merged)} if merged else {})


def test_a_denial_in_a_users_policy_survives_another_edit_of_it(copy):
    accounts.create_tenant("acme")
    copy.fork()
    AccountUser.objects.update(policy={"Statement": [ALLOW, ALLOW, DENY]})
    with copy.in_copy():
        AccountUser.objects.update(policy={"Statement": ALLOW})

    assert len(copy.recover().merged.conflicts) == 1
    assert copy.column("SELECT policy FROM account_user") == [{"Statement": [ALLOW, DENY]}]


def test_a_log_in_is_not_linked_to_one_sides_subject_at_the_others_issuer(copy):
    accounts.create_tenant("acme")
    ConsoleAccount.objects.create(
        login=User.objects.create(username="ann"),
        user=AccountUser.objects.get(),
        role="tenant_user",
        oidc_issuer="old",
        oidc_subject="1",
    )
    copy.fork()
    ConsoleAccount.objects.update(oidc_issuer="new")
    with copy.in_copy():
        ConsoleAccount.objects.update(oidc_subject="2")

    assert len(copy.recover().merged.conflicts) == 1
    assert copy.sql("SELECT oidc_issuer, oidc_subject FROM console_account") == [("old", "2")]


def test_quotas_encryption_and_swift_settings_of_both_sides_count(source, copy):
    bucket_id = control.get(source.bucket("").bucket).id
    control.put_document(bucket_id, "container_acl", "{}")
    copy.fork()
    Bucket.objects.update(quota_bytes=5)
    control.put_document(bucket_id, "encryption", "there")
    control.delete_document(bucket_id, "container_acl")
    with copy.in_copy():
        Bucket.objects.update(quota_objects=7)
        control.put_document(bucket_id, "container_metadata", "here")

    assert copy.recover().merged.conflicts == []

    assert copy.sql("SELECT quota_bytes, quota_objects FROM bucket") == [(5, 7)]
    documents = dict(copy.sql("SELECT kind, body FROM bucket_document"))
    assert (documents["encryption"], documents["container_metadata"]) == ("there", "here")
    assert "container_acl" not in documents


def test_a_managed_policy_that_both_changed_keeps_its_default_version_and_is_named(copy):
    accounts.create_tenant("acme")
    tenant = accounts.find_tenant("acme")
    versions = {"v1": {}, "v2": {}}
    ManagedPolicy.objects.create(tenant=tenant, name="p", versions=versions, default_version="v1")
    copy.fork(recovered=True)
    ManagedPolicy.objects.update(default_version="v2")
    with copy.in_copy():
        ManagedPolicy.objects.update(versions={"v1": {}})

    [conflict] = copy.recover().merged.conflicts

    assert "iam policy p" in conflict
    assert copy.column("SELECT versions ? default_version FROM iam_policy") == [True]


@pytest.mark.parametrize("recovered", [False, True])
@pytest.mark.parametrize(
    ("there", "here"), [("deny", "allow"), ("delete", "allow"), ("deny", "delete")]
)
def test_a_lost_change_of_a_bucket_policy_is_named(source, copy, recovered, there, here):
    name = source.bucket("").bucket
    bucket_id = control.get(name).id
    edits = {
        "allow": lambda: control.put_document(bucket_id, "policy", policy(ALLOW, ALLOW)),
        "deny": lambda: control.put_document(bucket_id, "policy", policy(DENY)),
        "delete": lambda: control.delete_document(bucket_id, "policy"),
    }
    control.put_document(bucket_id, "policy", policy(ALLOW))
    copy.fork(recovered=recovered)
    edits[there]()
    take_snapshot()
    with copy.in_copy():
        edits[here]()

    conflict = copy.recover().merged.conflicts[0]

    assert f"the policy of the bucket {name}" in conflict
    own = [ALLOW, ALLOW] if here == "allow" else []
    assert policies(copy) == [[*own, DENY] if there == "deny" else own]


@pytest.mark.parametrize("deleted_here", [False, True])
def test_a_deleted_bucket_that_stays_for_its_objects_is_not_public(source, copy, deleted_here):
    bucket = source.bucket("")
    bucket_id = control.get(bucket.bucket).id
    control.put_document(bucket_id, "policy", policy(ALLOW, DENY))
    copy.fork()
    if deleted_here:
        source.do(bucket, "put", "key", b"1")
        with copy.in_copy():
            control.delete(bucket_id)
    else:
        control.delete(bucket_id)
        with copy.in_copy(bucket) as own:
            source.do(own, "put", "key", b"1")

    [conflict] = copy.recover().merged.conflicts

    assert "without the grants of its policy" in conflict
    assert policies(copy) == [[DENY]]


def test_an_upload_that_both_continued_has_all_parts(source, copy):
    bucket = source.bucket("")
    upload = begin_upload(source, bucket)
    send_part(source, bucket, upload, 1)
    copy.fork()
    send_part(source, bucket, upload, 2)
    with copy.in_copy(bucket) as own:
        send_part(source, own, upload, 3)

    copy.recover()

    parts = "SELECT number, length FROM part p JOIN extent ON part_id = p.id ORDER BY 1"
    assert copy.sql(parts) == [(1, 1), (2, 2), (3, 3)]


def test_archived_versions_keep_their_remote_copies_whichever_side_moved_them(
    source, copy, tmp_path
):
    options = {"location": str(tmp_path / "tier")}
    tiers.add("GLACIER", backend="filesystem", options=options, actor="test")
    bucket = source.bucket("Enabled")

    def archive(space, *keys):
        for key in keys:
            assert source.run(moves.transition(space.store, source.do(space, "look", key)))

    for key in ("both", "deleted there", "here", "there"):
        source.run(bucket.put(key, b"content", storage_class="GLACIER"))
    archive(bucket, "deleted there")
    copy.fork()
    archive(bucket, "both", "there")
    deleted = source.do(bucket, "look", "deleted there").version.id
    source.do(bucket, "delete", "deleted there", deleted.hex)
    with copy.in_copy(bucket) as own:
        own.segments._bytes = bucket.segments._bytes
        archive(own, "both", "here")
        change(source, own, "deleted there", HOLD)
        change(source, own, "there", {"tags": {"a": "b"}})

    outcome = copy.recover().outcome

    live = (
        "SELECT key FROM remote_copy r LEFT JOIN version ON tiering ->> 'copy' = r.id::text"
        " WHERE state = 'live' ORDER BY 1"
    )
    assert copy.column(live) == ["both", "deleted there", "here", "there"]
    assert not outcome.is_incomplete


def test_a_restore_follows_users_who_swapped_their_names(copy):
    accounts.create_tenant("acme")
    for name in ("ann", "bob"):
        accounts.create_user("acme", name, ["write"])
    copy.fork()
    for old, new in (("ann", "spare"), ("bob", "ann"), ("spare", "bob")):
        AccountUser.objects.filter(name=old).update(name=new)

    copy.restore()

    assert dict(copy.sql("SELECT id, name FROM account_user")) == dict(
        AccountUser.objects.values_list("id", "name")
    )
    assert copy.column("SELECT count(*) FROM access_key") == [3]


def test_a_rename_to_a_name_that_is_taken_here_is_refused_with_advice(copy):
    accounts.create_tenant("acme")
    accounts.create_user("acme", "ann", ["write"])
    copy.fork()
    AccountUser.objects.filter(name="ann").update(name="bob")
    with copy.in_copy():
        accounts.create_user("acme", "bob", ["write"])

    with pytest.raises(ConfigurationError, match=r"account user bob .* Change that one"):
        copy.recover()
