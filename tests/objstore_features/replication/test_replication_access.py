"""Replication acts as a principal, and policies decide about each object on both sides."""

import hashlib
import json
import os
from contextlib import nullcontext
from datetime import timedelta
from uuid import UUID

import pytest
from crc32c import crc32c

from buckets.models import BucketDocument
from objstore_core.base import clock
from objstore_core.base.names import new_id
from objstore_core.tenants.models import AccessKey, AccountUser, Tenant
from objstore_features.replication.access import destination_access
from objstore_features.replication.formats.manifest import DIGEST_HEADER
from objstore_features.replication.models import Link, Transfer
from tests.support.commands import run_json
from tests.support.front import serving, to_site
from tests.support.in_process.aws import Aws, allow, document, trust
from tests.support.in_process.boto import boto_client, refused
from tests.support.in_process.logins import logged_in
from tests.support.in_process.replicating import (
    DELETES,
    link,
    own_remote,
    run,
    run_until,
    shrink_pieces,
    versions,
)
from workers.handlers.replicas.replicate import replicate

PIECE = 1 << 20
SERVICE = trust("s3.amazonaws.com", kind="Service")
REPLICATE = ["s3:GetObjectVersionForReplication", "s3:Replicate*"]
TAGGED = {"TagSet": [{"Key": "class", "Value": "open"}]}


@pytest.fixture
def target(api):
    yield api.new_bucket("Enabled")
    Link.objects.all().delete()


@pytest.fixture(params=["local", "remote"])
def destination(request, site, api, target):
    """`target`, in this deployment or through the replication protocol."""
    if request.param == "local":
        yield target
        return
    with serving(to_site(site.send_s3)) as front:
        yield f"arn:objstore:s3:{own_remote(api, front)}::{target}"


def deny(action, resource, **more):
    return {"Effect": "Deny", "Action": action, "Resource": f"arn:aws:s3:::{resource}", **more}


def set_policy(s3, bucket, *statements):
    everyone = ({"Principal": "*", **one} for one in statements)
    s3.put_bucket_policy(Bucket=bucket, Policy=document(*everyone))


def save(s3, source, target, role="", **more):
    rule = {"Status": "Enabled", "Filter": {}, "Destination": {"Bucket": f"arn:aws:s3:::{target}"}}
    configuration = {"Role": role, "Rules": [rule | more]}
    s3.put_bucket_replication(Bucket=source, ReplicationConfiguration=configuration)


def write(s3, bucket, *keys, **options):
    ids = [s3.put_object(Bucket=bucket, Key=key, Body=b"x", **options)["VersionId"] for key in keys]
    return ids[-1]


def keys(bucket):
    return [one.key for one in versions(bucket)]


def failures(api, bucket):
    rows = api.get(f"buckets/{bucket}/replication/failures", expect=200).json()["results"]
    return {row["key"]: row["last_error"] for row in rows}


def runs_as(api, bucket):
    return api.get(f"buckets/{bucket}/replication/status").json()["results"][0]["runs_as"]


@pytest.mark.parametrize(
    "action",
    [
        "s3:*",
        "s3:GetObject",
        "s3:GetObjectVersion",
        "s3:GetObjectTagging",
        "s3:GetObjectVersionAcl",
        "s3:GetObjectVersionForReplication",
    ],
)
def test_what_is_denied_to_the_author_stays_behind_until_the_deny_is_lifted(
    api, s3, versioned, target, action
):
    user = api.new_user(allow("s3:*"), deny(action, f"{versioned}/secret/*", Sid="Payroll"))
    write(s3, versioned, "secret/old", "old", Tagging="a=b", ACL="private")
    link(user, versioned, (target, {"existing_objects": True}))
    write(s3, versioned, "secret/new", "new", Tagging="a=b", ACL="private")
    run(versioned)
    api.post(f"buckets/{versioned}/replication/verify", {"repair": True, "everything": True})
    run(versioned)

    assert keys(target) == ["new", "old"]
    assert failures(api, versioned).keys() == {"secret/new", "secret/old"}
    assert (
        "Statement Payroll of the user policy denies it" in failures(api, versioned)["secret/new"]
    )

    AccountUser.objects.filter(id=user.user.id).update(policy=json.loads(document(allow("s3:*"))))
    run(versioned)
    assert (keys(target), failures(api, versioned)) == (keys(versioned), {})


def test_the_command_and_the_dashboard_name_the_statement(api, s3, versioned, target):
    link(api, versioned, (target, {}))
    set_policy(s3, target, deny("s3:ReplicateObject", f"{target}/*", Sid="Frozen"))
    write(s3, versioned, "a")
    run(versioned)
    page = logged_in(api).get(f"/ui/buckets/{versioned}/replication/").text
    for shown in (page, run_json("replication", "failures", versioned)[0]["last_error"]):
        assert "Statement Frozen of the bucket policy" in shown
    assert f"Runs as {api.user.arn}" in page


def test_a_source_policy_sees_the_tags_of_each_version(api, s3, versioned, destination, target):
    secret = {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}
    set_policy(s3, versioned, deny("s3:GetObject", f"{versioned}/*", Condition=secret))
    link(api, versioned, (destination, {}))
    write(s3, versioned, "secret", Tagging="class=secret")
    write(s3, versioned, "open", Tagging="class=open")
    run(versioned)
    assert keys(target) == ["open"]


def test_a_destinations_deny_stops_every_kind_of_change(api, s3, versioned, destination, target):
    link(api, versioned, (destination, DELETES))
    erased = write(s3, versioned, "hidden", "tagged", "erased")
    run(versioned)
    set_policy(s3, target, deny("s3:Replicate*", f"{target}/*"))
    write(s3, versioned, "new")
    s3.delete_object(Bucket=versioned, Key="hidden")
    s3.delete_object(Bucket=versioned, Key="erased", VersionId=erased)
    s3.put_object_tagging(Bucket=versioned, Key="tagged", Tagging=TAGGED)
    run(versioned)

    assert [(v.key, v.tags) for v in versions(target)] == [
        ("erased", {}),
        ("hidden", {}),
        ("tagged", {}),
    ]
    assert failures(api, versioned).keys() == {"new", "hidden", "erased", "tagged"}

    s3.delete_bucket_policy(Bucket=target)
    run(versioned)
    assert [(v.key, v.tags) for v in versions(target)] == [
        (v.key, v.tags) for v in versions(versioned)
    ]


def test_a_deny_of_permanent_deletes_protects_replicas(api, s3, versioned, destination, target):
    set_policy(s3, target, deny("s3:DeleteObjectVersion", f"{target}/*"))
    link(api, versioned, (destination, DELETES))
    version = write(s3, versioned, "a")
    run(versioned)
    s3.delete_object(Bucket=versioned, Key="a", VersionId=version)
    run(versioned)
    assert (keys(target), list(failures(api, versioned))) == (["a"], ["a"])


@pytest.mark.parametrize(
    ("action", "condition", "accepted", "rejected"),
    [
        (
            "s3:ReplicateObject",
            {"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}},
            {"ServerSideEncryption": "AES256"},
            {},
        ),
        (
            "s3:ReplicateObject",
            {"StringNotEquals": {"s3:RequestObjectTag/class": "open"}},
            {"Tagging": "class=open"},
            {"Tagging": "class=secret"},
        ),
        (
            "s3:ReplicateObject",
            {"StringEquals": {"s3:x-amz-acl": "public-read"}},
            {},
            {"ACL": "public-read"},
        ),
        ("s3:ReplicateTags", {}, {}, {"Tagging": "a=b"}),
        ("s3:PutObjectAcl", {}, {"ACL": "private"}, {"ACL": "public-read"}),
    ],
)
def test_a_destination_policy_sees_what_the_replica_will_be(
    api, s3, versioned, destination, target, action, condition, accepted, rejected
):
    set_policy(s3, target, deny(action, f"{target}/*", Condition=condition))
    link(api, versioned, (destination, {}))
    write(s3, versioned, "accepted", **accepted)
    write(s3, versioned, "rejected", **rejected)
    run(versioned)
    assert (keys(target), list(failures(api, versioned))) == (["accepted"], ["rejected"])


def test_the_rules_class_and_the_destinations_default_encryption_count(api, s3, versioned, target):
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=target, ServerSideEncryptionConfiguration={"Rules": [default]})
    wanted = {"s3:x-amz-storage-class": "STANDARD_IA", "s3:x-amz-server-side-encryption": "AES256"}
    user = api.new_user(
        allow("s3:*", f"arn:aws:s3:::{versioned}*"),
        allow("s3:ReplicateObject", Condition={"StringEquals": wanted}),
    )
    cold = {"prefix": "cold", "priority": 1, "storage_class": "STANDARD_IA"}
    link(user, versioned, (target, {}), (target, cold))
    write(s3, versioned, "cold", "warm")
    run(versioned)
    assert keys(target) == ["cold"]


def test_a_policy_that_requires_tls_does_not_stop_a_local_link(api, s3, versioned, target):
    link(api, versioned, (target, {}))
    write(s3, versioned, "a")
    for bucket in (versioned, target):
        insecure = {"Bool": {"aws:SecureTransport": "false"}}
        set_policy(s3, bucket, deny("s3:*", f"{bucket}/*", Condition=insecure))
    run(versioned)
    assert keys(target) == ["a"]


def test_a_large_replica_is_refused_before_any_piece_is_stored(
    api, s3, versioned, target, monkeypatch
):
    shrink_pieces(monkeypatch, 128 << 10)
    link(api, versioned, (target, {}))
    set_policy(s3, target, deny("s3:ReplicateTags", f"{target}/*"))
    s3.put_object(Bucket=versioned, Key="a", Body=bytes(300 << 10), Tagging="a=b")
    run(versioned)
    assert list(failures(api, versioned)) == ["a"]
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=target)


@pytest.mark.parametrize("protection", ["block", "ownership"])
def test_a_replica_is_private_where_its_acl_is_not_allowed(api, s3, versioned, target, protection):
    if protection == "block":
        block = {"BlockPublicAcls": True}
        s3.put_public_access_block(Bucket=target, PublicAccessBlockConfiguration=block)
    else:
        controls = {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
        s3.put_bucket_ownership_controls(Bucket=target, OwnershipControls=controls)
    link(api, versioned, (target, {}))
    write(s3, versioned, "a", ACL="public-read")
    run(versioned)
    assert versions(target).get().acl is None


def test_rules_outlive_a_key_but_not_their_user(api, s3, versioned, target):
    user = api.new_user(allow("s3:*"))
    author = AccountUser.objects.filter(id=user.user.id)
    save(boto_client(user), versioned, target)
    AccessKey.objects.filter(user=user.user).delete()
    write(s3, versioned, "a")
    run(versioned)
    assert (keys(target), runs_as(api, versioned)) == (["a"], user.user.arn)

    write(s3, versioned, "b")
    for change, reason in (
        (lambda: author.update(suspended=True), "disabled"),
        (lambda: author.update(suspended=False, policy={"Statement": []}), "No policy"),
        (author.delete, "has been deleted"),
    ):
        change()
        run(versioned)
        assert reason in failures(api, versioned)["b"]
    assert (keys(target), runs_as(api, versioned)) == (["a"], "deleted")

    save(s3, versioned, target)
    run(versioned)
    assert keys(target) == ["a", "b"]


def test_a_session_policy_restricts_the_rules_after_the_session(api, s3, versioned, target):
    root = Aws.of(api)
    arn = root.new_role("admin", trust(api.tenant.account_id), allow("s3:*"))
    limit = document(
        allow([*REPLICATE, "s3:PutReplicationConfiguration"]),
        deny("s3:GetObject", f"{versioned}/session*"),
    )
    set_policy(s3, versioned, deny("s3:GetObject", f"{versioned}/bucket*"))
    save(root.assume(arn, Policy=limit).s3, versioned, target)
    api.user.sessions.all().delete()
    write(s3, versioned, "a", "bucket", "session")
    run(versioned)
    assert (keys(target), runs_as(api, versioned)) == (["a"], arn)


@pytest.mark.parametrize("passes_role", [False, True])
def test_a_token_cannot_reach_beyond_its_buckets(api, versioned, target, passes_role):
    role = Aws.of(api).new_role("copy", SERVICE, allow("s3:*")) if passes_role else ""
    body = {"rules": [{"destination": f"arn:aws:s3:::{target}"}], "role": role}
    path = f"buckets/{versioned}/replication"
    api.new_token(buckets=[versioned]).put(path, body, expect=403)
    api.new_token(buckets=[versioned, target]).put(path, body, expect=200)


def test_rules_run_as_a_role_that_the_author_may_pass(api, s3, versioned, target):
    root = Aws.of(api)
    arn = root.new_role("copy", SERVICE, allow(REPLICATE), deny("s3:*", f"{versioned}/secret"))
    with refused("AccessDenied", "PassRole"):
        save(root.new_user("plain", allow("s3:*")).s3, versioned, target, arn)
    with refused("InvalidRequest", "trust policy"):
        people = root.new_role("people", trust(api.tenant.account_id), allow("s3:*"))
        save(s3, versioned, target, people)
    to_s3 = {"StringEquals": {"iam:PassedToService": "s3.amazonaws.com"}}
    author = root.new_user(
        "author", allow("s3:PutReplicationConfiguration"), allow("iam:PassRole", Condition=to_s3)
    )
    save(author.s3, versioned, target, arn)
    AccountUser.objects.filter(tenant=api.tenant, name="author").delete()
    write(s3, versioned, "a", "secret", Tagging="a=b")
    run(versioned)
    assert (keys(target), runs_as(api, versioned)) == (["a"], arn)

    root.iam.update_assume_role_policy(RoleName="copy", PolicyDocument=trust(api.tenant.account_id))
    write(s3, versioned, "b")
    run(versioned)
    assert "no longer trusts" in failures(api, versioned)["b"]


@pytest.mark.parametrize(
    ("key", "may_pass"), [("aws:PrincipalTag/Kind", False), ("s3:ExistingObjectTag/kind", True)]
)
def test_a_session_cannot_shed_its_tags_by_passing_a_role(api, versioned, target, key, may_pass):
    root = Aws.of(api)
    copy = root.new_role("copy", SERVICE, allow("s3:*"))
    people = trust(api.tenant.account_id, ["sts:AssumeRole", "sts:TagSession"])
    limit = deny("s3:*", f"{versioned}/secret", Condition={"StringEquals": {key: "guest"}})
    session = root.new_user("ann", allow("sts:*")).assume(
        root.new_role("people", people, allow("*")),
        Policy=document(allow("*"), limit),
        Tags=[{"Key": "kind", "Value": "guest"}],
    )

    with nullcontext() if may_pass else refused("AccessDenied", "cannot pass a role"):
        save(session.s3, versioned, target, copy)


def test_a_trust_policy_that_a_move_makes_too_long_keeps_the_rules_running(
    api, s3, versioned, target
):
    root = Aws.of(api)
    principal = {"Service": "s3.amazonaws.com", "AWS": [root.new_user("ann").arn] * 100}
    policy = document({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal})
    save(s3, versioned, target, root.new_role("copy", policy, allow(REPLICATE)))
    root.iam.update_user(UserName="ann", NewPath=f"/{'a' * 400}/")
    write(s3, versioned, "a")
    run(versioned)
    assert keys(target) == ["a"]


@pytest.mark.parametrize("is_created_again", [False, True])
def test_deleting_a_managed_session_policy_does_not_widen_the_rules(
    api, s3, versioned, target, is_created_again
):
    root, everything = Aws.of(api), document(allow("s3:*"))
    text = document(deny("s3:GetObject", f"{versioned}/secret"))
    limit = root.iam.create_policy(PolicyName="limit", PolicyDocument=text)["Policy"]["Arn"]
    role = root.new_role("admin", trust(api.tenant.account_id), allow("s3:*"))
    save(root.assume(role, Policy=everything, PolicyArns=[{"arn": limit}]).s3, versioned, target)
    write(s3, versioned, "a", "secret")
    run(versioned)

    root.iam.delete_policy(PolicyArn=limit)
    if is_created_again:
        root.iam.create_policy(PolicyName="limit", PolicyDocument=everything)
    run(versioned)
    assert keys(target) == ["a"]
    assert "session has been deleted" in failures(api, versioned)["secret"]


def test_an_author_cannot_write_through_its_rules_what_it_is_denied(api, s3, versioned, target):
    denied = {
        "new": "s3:PutObject",
        "new-tagged": "s3:PutObjectTagging",
        "hidden": "s3:DeleteObject",
        "retagged": "s3:PutObjectVersionTagging",
        "closed": "s3:PutObjectAcl",
    }
    link(api.new_user(allow("s3:*")), versioned, (target, DELETES))
    write(s3, versioned, "hidden", "retagged", "closed", ACL="public-read")
    run(versioned)
    set_policy(s3, target, *(deny(action, f"{target}/{key}") for key, action in denied.items()))
    write(s3, versioned, "new", "new-tagged", "other", Tagging="a=b")
    s3.delete_object(Bucket=versioned, Key="hidden")
    s3.put_object_tagging(Bucket=versioned, Key="retagged", Tagging=TAGGED)
    s3.put_object_acl(Bucket=versioned, Key="closed", ACL="private")
    run(versioned)
    assert failures(api, versioned).keys() == denied.keys()
    assert keys(target) == ["closed", "hidden", "other", "retagged"]


@pytest.mark.parametrize("passes_role", [False, True])
def test_only_a_role_or_the_tenant_replicates_to_a_bucket_that_is_read_only(
    api, s3, versioned, target, passes_role
):
    set_policy(s3, target, deny(["s3:PutObject", "s3:DeleteObject"], f"{target}/*"))
    link(api.new_user(allow("s3:*")), versioned, (target, {}), expect=403)
    role = Aws.of(api).new_role("copy", SERVICE, allow(REPLICATE)) if passes_role else ""
    save(s3, versioned, target, role, DeleteMarkerReplication={"Status": "Enabled"})
    write(s3, versioned, "a")
    s3.delete_object(Bucket=versioned, Key="a")
    run(versioned)
    assert keys(target) == ["a", "a"]


def test_a_repair_sends_no_older_object_that_its_requester_is_denied(api, s3, versioned, target):
    write(s3, versioned, "old", "secret/old")
    link(api, versioned, (target, {}))
    user = api.new_user(allow("s3:*"), deny("s3:GetObject", f"{versioned}/secret/*"))
    path, everything = f"buckets/{versioned}/replication", {"repair": True, "everything": True}
    user.post(f"{path}/verify", everything, expect=202)
    run(versioned)
    assert keys(target) == ["old"]
    assert user.get(f"{path}/status").json()["results"][0]["report"]["problems"]["denied"] == 1

    api.post(f"{path}/verify", everything, expect=202)
    run(versioned)
    assert keys(target) == ["old", "secret/old"]


def test_a_deny_of_deleting_one_version_protects_that_replica(
    api, s3, versioned, destination, target
):
    link(api, versioned, (destination, DELETES))
    ids = {key: write(s3, versioned, key) for key in ("kept", "gone")}
    run(versioned)
    kept = {"StringEquals": {"s3:VersionId": versions(target).get(key="kept").id.hex}}
    set_policy(s3, target, deny("s3:DeleteObjectVersion", f"{target}/*", Condition=kept))
    for key, version_id in ids.items():
        s3.delete_object(Bucket=versioned, Key=key, VersionId=version_id)
    run(versioned)
    assert keys(target) == ["kept"]


def test_another_tenants_rules_reveal_no_statement(api, other, s3, versioned, target):
    for bucket in (versioned, target):
        both = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
        set_policy(s3, bucket, allow("s3:*", both, Principal={"AWS": other.tenant.account_id}))
    stranger = other.new_user(allow("*"), deny("s3:*", f"{versioned}/b", Sid="Confidential"))
    with refused("AccessDenied"):
        save(boto_client(other), versioned, target, Aws.of(api).new_role("r", SERVICE, allow("*")))
    save(boto_client(stranger), versioned, target)
    write(s3, versioned, "a", "b")
    run(versioned)
    assert keys(target) == ["a"]
    assert failures(api, versioned)["b"].endswith("A statement of the user policy denies it.")


def test_rules_of_an_earlier_release_run_as_the_tenant(api, s3, versioned, target):
    link(api, versioned, (target, {}))
    row = BucketDocument.objects.get(bucket__name=versioned, kind="replication")
    role = Aws.of(api).new_role("powerless", SERVICE)
    row.body = json.dumps({"rules": json.loads(row.body)["rules"], "role": role})
    row.save()
    set_policy(s3, versioned, deny("s3:GetObject", f"{versioned}/b"))
    set_policy(s3, target, deny("s3:ReplicateObject", f"{target}/c"))
    write(s3, versioned, "a", "b", "c")
    run(versioned)
    assert (keys(target), runs_as(api, versioned)) == (["a"], api.user.arn)


@pytest.mark.parametrize(
    "lacking",
    [
        "s3:PutReplicationConfiguration",
        "s3:GetObjectVersionForReplication",
        "s3:GetObject",
        "s3:ReplicateObject",
        "s3:ReplicateDelete",
    ],
)
def test_every_api_refuses_rules_that_their_author_could_not_run(api, versioned, target, lacking):
    user = api.new_user(allow("s3:*"), deny(lacking, "*"))
    with refused("AccessDenied"):
        save(boto_client(user), versioned, target, DeleteMarkerReplication={"Status": "Enabled"})
    link(user, versioned, (target, DELETES), expect=403)
    api.get(f"buckets/{versioned}/replication", expect=404)


def test_reading_and_deleting_rules_need_their_permissions(api, versioned, target):
    link(api, versioned, (target, {}))
    user, path = api.new_user(allow("s3:List*")), f"buckets/{versioned}/replication"
    for part in ("", "/status", "/failures"):
        user.get(path + part, expect=403)
    user.delete(path, expect=403)
    user.post(f"{path}/verify", {}, expect=403)
    assert Link.objects.exists()


def test_a_report_names_no_key_of_a_bucket_that_its_reader_may_not_list(api, s3, versioned, target):
    link(api, versioned, (target, {}))
    write(s3, target, "only-there")
    user = api.new_user(allow("s3:*", f"arn:aws:s3:::{versioned}*"))
    user.post(f"buckets/{versioned}/replication/verify", {}, expect=202)
    run(versioned)
    path = f"buckets/{versioned}/replication/status"
    assert "only-there" in api.get(path, expect=200).text
    assert "only-there" not in user.get(path, expect=200).text


@pytest.mark.parametrize("side", ["source", "destination"])
def test_a_deny_between_two_pieces_stops_a_large_replica_until_it_is_lifted(
    api, s3, versioned, destination, target, side, monkeypatch
):
    shrink_pieces(monkeypatch, PIECE)
    link(api, versioned, (destination, {}))
    body = os.urandom(12 * PIECE + 5)
    s3.put_object(Bucket=versioned, Key="a", Body=body, ServerSideEncryption="AES256")
    one = Link.objects.get(bucket__name=versioned)
    run_until(replicate, one.id, Transfer.objects.filter(link=one, sent_bytes__gt=0).exists)
    closed = versioned if side == "source" else target
    set_policy(s3, closed, deny(REPLICATE, f"{closed}/*"))
    run(versioned)
    assert (keys(target), versions(versioned).get().replication) == ([], "PENDING")

    s3.delete_bucket_policy(Bucket=closed)
    run(versioned)
    assert s3.get_object(Bucket=target, Key="a")["Body"].read() == body
    assert versions(versioned).get().replication == "COMPLETED"


def test_a_suspended_tenants_backlog_waits(api, s3, versioned, destination, target):
    link(api, versioned, (destination, {}))
    write(s3, versioned, "a")
    Tenant.objects.filter(pk=api.tenant.pk).update(suspended=True)
    run(versioned)
    assert (keys(target), versions(versioned).get().replication) == ([], "PENDING")
    Tenant.objects.filter(pk=api.tenant.pk).update(suspended=False)
    run(versioned)
    assert keys(target) == ["a"]


def test_rules_and_their_denials_follow_a_renamed_author(api, s3, versioned, target):
    root = Aws.of(api)
    author = root.new_user("ann", allow("s3:*"))
    denial = deny("s3:GetObject", f"{versioned}/secret", Principal={"AWS": author.arn})
    set_policy(s3, versioned, denial)
    save(author.s3, versioned, target)
    root.iam.update_user(UserName="ann", NewUserName="anna", NewPath="/sales/")
    write(s3, versioned, "a", "secret")
    run(versioned)
    assert (keys(target), failures(api, versioned).keys()) == (["a"], {"secret"})
    assert runs_as(api, versioned) == AccountUser.objects.get(tenant=api.tenant, name="anna").arn


def test_a_role_replicates_locks_and_customer_encryption(api, s3, versioned, target):
    for bucket in (versioned, target):
        enabled = {"ObjectLockEnabled": "Enabled"}
        s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=enabled)
    locking = ["s3:PutObjectRetention", "s3:PutObjectLegalHold"]
    save(s3, versioned, target, Aws.of(api).new_role("copy", SERVICE, allow(REPLICATE + locking)))
    customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    until = clock.now() + timedelta(days=1)
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until}
    write(s3, versioned, "a", **customer, **lock, ObjectLockLegalHoldStatus="ON")
    run(versioned)
    replica = s3.get_object(Bucket=target, Key="a", **customer)
    assert (replica["Body"].read(), replica["ObjectLockMode"]) == (b"x", "GOVERNANCE")

    set_policy(s3, target, deny("s3:PutObjectLegalHold", f"{target}/*"))
    s3.put_object_legal_hold(Bucket=versioned, Key="a", LegalHold={"Status": "OFF"})
    run(versioned)
    assert versions(target).get().lock_hold


def test_no_request_names_the_principal(api, versioned, target):
    user = api.new_user(allow("s3:*"))
    body = {"rules": [{"destination": f"arn:aws:s3:::{target}"}]}
    path = f"buckets/{versioned}/replication"
    user.put(path, body | {"run_as": {"user_id": str(api.user.id)}}, expect=400)
    user.put(path, body | {"role": api.user.arn}, expect=200)
    assert runs_as(api, versioned) == user.user.arn


@pytest.mark.parametrize("spelling", ["default", "alias/aws/s3", "arn:aws:kms:x:1:key/default"])
def test_a_denied_kms_key_is_denied_to_replicas_in_any_spelling(
    api, s3, versioned, destination, target, spelling
):
    key = {"StringEquals": {"s3:x-amz-server-side-encryption-aws-kms-key-id": spelling}}
    link(api, versioned, (destination, {}))
    set_policy(s3, target, deny("s3:ReplicateObject", f"{target}/*", Condition=key))
    write(s3, versioned, "kms", ServerSideEncryption="aws:kms", SSEKMSKeyId="default")
    write(s3, versioned, "plain")
    run(versioned)
    assert keys(target) == ["plain"]


def send(api, bucket, identity, headers=None, **fields):
    """A request of the replication protocol for the key `a`, without bytes."""
    manifest = {
        "action": "put",
        "identity": str(identity),
        "last_modified": "2020-01-01T00:00:00Z",
        "amended_at": (clock.now() + timedelta(seconds=30)).isoformat(),
    }
    text = json.dumps(manifest | fields).encode()
    body = len(text).to_bytes(4) + text + crc32c(b"").to_bytes(4)
    digest = {DIGEST_HEADER: hashlib.sha256(text).hexdigest()}
    return api.s3("POST", f"/{bucket}/a?objstore-replica", body, digest | (headers or {})).status


@pytest.mark.parametrize("form", [{}, {"action": "amend"}, {"is_marker": True}])
@pytest.mark.parametrize(
    ("change", "needed"),
    [
        ({"acl": "public-read"}, "s3:PutObjectVersionAcl"),
        ({"tags": {"a": "b"}}, "s3:ReplicateTags"),
    ],
)
def test_a_replication_key_cannot_amend_the_destinations_own_objects(
    api, s3, target, form, change, needed
):
    identity, actions = UUID(write(s3, target, "a")), ["s3:ReplicateObject", "s3:ReplicateDelete"]
    assert send(api.new_user(allow(actions)), target, identity, **form, **change) == 403
    assert versions(target).values_list("acl", "tags").get() == (None, {})
    assert send(api.new_user(allow([*actions, needed])), target, identity, **form, **change) == 200
    assert versions(target).values(*change).get() == change


def test_a_replication_key_retags_a_replica_but_cannot_publish_it(api, target):
    key, identity = api.new_user(allow("s3:ReplicateObject")), new_id()
    assert send(key, target, identity) == 200
    assert send(key, target, identity, tags={"a": "b"}) == 200
    assert send(key, target, identity, acl="public-read") == 403
    assert versions(target).values_list("acl", "tags").get() == (None, {"a": "b"})


def test_an_amendment_fails_if_the_version_changed_after_it_was_authorized(
    site, api, s3, target, monkeypatch
):
    identity, authorize = (
        UUID(write(s3, target, "a", ACL="public-read")),
        destination_access.authorize,
    )

    async def then_made_private(store, *rest):
        state = await authorize(store, *rest)
        await store.control(versions(target).update, acl="private")
        return state

    monkeypatch.setattr(destination_access, "authorize", then_made_private)
    key = api.new_user(allow("s3:ReplicateObject"))
    assert send(key, target, identity, acl="public-read") == 412
    assert versions(target).get().acl == "private"


def test_a_header_that_has_no_effect_satisfies_no_condition(api, target):
    header = "x-amz-server-side-encryption"
    encrypted = {"StringEquals": {f"s3:{header}": "AES256"}}
    key = api.new_user(allow("s3:ReplicateObject", Condition=encrypted))
    assert send(key, target, new_id(), {header: "AES256"}) == 403
    assert send(key, target, new_id(), encryption={"mode": "AES256"}) == 200
