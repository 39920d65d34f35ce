"""IAM and STS through boto3, and their effect on S3."""

import json
from datetime import datetime, timedelta

import pytest
import requests
from botocore.exceptions import ClientError

from objstore_core.base import clock
from objstore_core.tenants import credentials
from objstore_core.tenants.iam.models import IamSession
from objstore_core.tenants.models import Audit
from tests.support.commands import run, run_json
from tests.support.in_process.aws import Aws, allow, document, error_of, send, trust
from tests.support.work import perform
from workers.handlers.housekeeping.sweep_sessions import sweep_sessions

READ_ONLY = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
DENY_ALL = {"Effect": "Deny", "Action": "*", "Resource": "*"}


@pytest.fixture
def root(api):
    return Aws.of(api)


@pytest.fixture
def role(api, root):
    """A role with full access to S3 that trusts its tenant."""
    return root.new_role("worker", trust(api.tenant.account_id), allow("s3:*"))


def test_each_change_to_a_group_holds_from_the_next_request(root, bucket):
    iam, ann, group = root.iam, root.new_user("ann"), {"GroupName": "team"}
    iam.create_group(**group)
    reading = document(allow("s3:List*"))
    arn = {"PolicyArn": iam.create_policy(PolicyName="p", PolicyDocument=reading)["Policy"]["Arn"]}
    denial = {"PolicyDocument": document(DENY_ALL)}
    steps = [
        (iam.attach_group_policy, group | arn, "AccessDenied"),
        (iam.add_user_to_group, group | {"UserName": "ANN"}, "OK"),
        (iam.create_policy_version, arn | denial | {"SetAsDefault": True}, "AccessDenied"),
        (iam.set_default_policy_version, arn | {"VersionId": "v1"}, "OK"),
        (iam.put_group_policy, group | denial | {"PolicyName": "no"}, "AccessDenied"),
        (iam.delete_group_policy, group | {"PolicyName": "no"}, "OK"),
        (iam.detach_group_policy, group | arn, "AccessDenied"),
        (iam.attach_group_policy, group | {"PolicyArn": READ_ONLY}, "OK"),
        (iam.remove_user_from_group, group | {"UserName": "ann"}, "AccessDenied"),
    ]
    for change, parameters, expected in steps:
        change(**parameters)
        assert ann.listing(bucket) == expected, change


def test_policies_keep_five_versions_and_cannot_be_deleted_while_in_use(root, role):
    iam, text = root.iam, {"PolicyDocument": "\ufeff" + document(allow("s3:GetObject"))}
    arn = {"PolicyArn": iam.create_policy(PolicyName="p", Path="/a/", **text)["Policy"]["Arn"]}
    for _ in range(4):
        iam.create_policy_version(**arn, **text)
    iam.attach_role_policy(RoleName="worker", **arn)
    pages = iam.get_paginator("list_policy_versions").paginate(
        **arn, PaginationConfig={"PageSize": 2}
    )

    assert list(pages.search("Versions[].VersionId")) == ["v5", "v4", "v3", "v2", "v1"]
    assert error_of(iam.create_policy_version, **arn, **text) == "LimitExceeded"
    assert error_of(iam.delete_policy_version, **arn, VersionId="v1") == "DeleteConflict"
    assert error_of(iam.delete_policy, **arn) == "DeleteConflict"
    assert error_of(iam.delete_policy, PolicyArn=READ_ONLY) == "AccessDenied"
    assert [one["AttachmentCount"] for one in iam.list_policies(OnlyAttached=True)["Policies"]] == [
        1
    ]
    assert iam.list_entities_for_policy(**arn)["PolicyRoles"][0]["RoleName"] == "worker"
    stored = iam.get_policy_version(**arn, VersionId="v2")["PolicyVersion"]["Document"]
    assert stored["Statement"] == [allow("s3:GetObject")]


def test_users_are_paged_by_name_and_renamed_with_their_arn(api, root):
    for name in ("b", "C", "a"):
        root.iam.create_user(UserName=name, Path="/x/")
    root.iam.update_user(UserName="b", NewUserName="d", NewPath="/x/y/")
    pages = root.iam.get_paginator("list_users").paginate(PaginationConfig={"PageSize": 1})

    assert [arn.partition(":user")[2] for arn in pages.search("Users[].Arn")] == [
        "/x/a",
        "/x/C",
        "/x/y/d",
    ]
    assert error_of(root.iam.update_user, UserName="a", NewUserName="c") == "EntityAlreadyExists"
    assert Audit.objects.filter(tenant_id=api.tenant.id, action="user.create").count() == 3


def test_a_base_policy_that_allows_everything_does_not_reach_iam(api, role, bucket):
    user = Aws.of(api.new_user(allow("*")))

    assert user.listing(bucket) == "OK"
    assert error_of(user.iam.create_user, UserName="more") == "AccessDenied"
    assert error_of(user.iam.create_access_key) == "AccessDenied"
    assert error_of(user.assume, arn=role) == "AccessDenied"


def test_denying_all_buckets_also_denies_listing_them(root):
    user = root.new_user("ann", allow("s3:*"), DENY_ALL | {"Resource": "arn:aws:s3:::*"})

    assert error_of(user.s3.list_buckets) == "AccessDenied"


def test_iam_permissions_stop_at_the_root_and_at_the_tenant(api, other, root):
    admin, foreign = root.new_user("admin", allow("*")), Aws.of(other)
    key = {"AccessKeyId": api.signer.access_key}
    policy = root.iam.create_policy(PolicyName="p", PolicyDocument=document(allow("*")))["Policy"]

    assert error_of(admin.iam.create_access_key, UserName="root") == "NoSuchEntity"
    assert error_of(admin.iam.delete_access_key, **key) == "NoSuchEntity"
    assert error_of(foreign.iam.delete_access_key, **key) == "NoSuchEntity"
    assert error_of(foreign.iam.get_user, UserName="admin") == "NoSuchEntity"
    assert error_of(foreign.iam.get_policy, PolicyArn=policy["Arn"]) == "NoSuchEntity"
    assert error_of(root.iam.delete_user, UserName="admin") == "DeleteConflict"


def test_a_user_can_be_limited_to_its_own_keys(api, root):
    own = f"arn:aws:iam::{api.tenant.account_id}:user/${{aws:username}}"
    ann, _ = root.new_user("ann", allow("iam:*AccessKey*", own)), root.new_user("bob")
    expires_at = clock.now() + timedelta(hours=1)
    api.tenant.users.get(name="ann").keys.update(expires_at=expires_at)

    created = ann.iam.create_access_key()["AccessKey"]["AccessKeyId"]

    assert credentials.find_key(created).expires_at == expires_at
    assert error_of(ann.iam.create_access_key) == "LimitExceeded"
    assert error_of(ann.iam.create_access_key, UserName="bob") == "AccessDenied"


@pytest.mark.parametrize(
    ("parameters", "code"),
    [
        ({"RoleName": "a b"}, "ValidationError"),
        ({"Path": "no-slash"}, "ValidationError"),
        ({"Description": "\0"}, "ValidationError"),
        ({"MaxSessionDuration": 50_000}, "ValidationError"),
        ({"AssumeRolePolicyDocument": "[" * 10_000}, "MalformedPolicyDocument"),
        ({"AssumeRolePolicyDocument": document(allow("s3:*"))}, "MalformedPolicyDocument"),
        ({"AssumeRolePolicyDocument": " " * 140_000}, "EntityTooLarge"),
        ({"PermissionsBoundary": READ_ONLY}, "NotImplemented"),
    ],
)
def test_bad_input_creates_nothing(root, parameters, code):
    valid = {"RoleName": "r", "AssumeRolePolicyDocument": trust("*")}

    assert error_of(root.iam.create_role, **valid | parameters) == code
    assert root.iam.list_roles()["Roles"] == []


def test_the_signature_is_required_and_covers_the_body(site, root):
    def tamper(request, **_):
        request.body = request.body.replace("ann", "eve")

    root.iam.meta.events.register_first("before-send", tamper)
    url = root.sts.generate_presigned_url("get_caller_identity", HttpMethod="GET")

    assert error_of(root.iam.create_user, UserName="ann") == "SignatureDoesNotMatch"
    assert send(site, "GET", url, {"Origin": "https://app.test"}).status == 200
    assert send(site, "GET", "http://127.0.0.1/?Action=ListUsers").status == 403


def test_temporary_credentials_work_in_headers_urls_and_forms(site, root, role, bucket):
    session, target = root.assume(role), {"Bucket": bucket, "Key": "k"}
    session.s3.put_object(**target, Body=b"data")
    for s3 in (session.s3, session.client("s3", signature_version="s3")):
        assert send(site, "GET", s3.generate_presigned_url("get_object", target)).body == b"data"
        form = s3.generate_presigned_post(bucket, "posted")
        post = requests.Request("POST", form["url"], data=form["fields"], files={"file": b"x"})
        post = post.prepare()
        assert send(site, "POST", post.url, post.headers, post.body).status == 204
    for token, code in ((None, "InvalidAccessKeyId"), ("wrong", "InvalidToken")):
        assert Aws(site, session.credentials | {"SessionToken": token}).listing(bucket) == code


def test_a_session_policy_only_narrows_the_role(root, role, bucket):
    arn = root.iam.create_policy(PolicyName="p", PolicyDocument=document(allow("*")))["Policy"][
        "Arn"
    ]
    inline = root.assume(role, Policy=document(allow(["s3:ListBucket", "iam:*"])))
    managed = root.assume(role, PolicyArns=[{"arn": arn}])

    assert inline.listing(bucket) == managed.listing(bucket) == "OK"
    assert error_of(inline.s3.put_object, Bucket=bucket, Key="k") == "AccessDenied"
    assert error_of(inline.iam.list_users) == "AccessDenied"
    root.iam.create_policy_version(
        PolicyArn=arn, PolicyDocument=document(DENY_ALL), SetAsDefault=True
    )
    assert managed.listing(bucket) == "AccessDenied"


def test_another_tenant_needs_the_trust_policy_and_its_own(other, root, bucket):
    condition = {"StringEquals": {"sts:ExternalId": "agreed"}}
    arn = root.new_role("r", trust(other.tenant.account_id, Condition=condition), allow("s3:*"))
    allowed = Aws.of(other).new_user("allowed", allow("sts:AssumeRole", arn))
    plain = Aws.of(other).new_user("plain")

    assert allowed.assume(arn, ExternalId="agreed").listing(bucket) == "OK"
    assert error_of(allowed.assume, arn=arn) == "AccessDenied"
    assert error_of(plain.assume, arn=arn, ExternalId="agreed") == "AccessDenied"
    too_long = {"ExternalId": "agreed", "DurationSeconds": 3601}
    assert error_of(allowed.assume, arn=arn, **too_long) == "ValidationError"


def test_bucket_policies_can_name_a_role_or_one_session(api, root, bucket):
    arn = root.new_role("empty", trust(api.tenant.account_id))
    one, two = root.assume(arn, RoleSessionName="one"), root.assume(arn, RoleSessionName="two")
    for principal, expected in (
        (one.sts.get_caller_identity()["Arn"], "AccessDenied"),
        (arn, "OK"),
    ):
        statement = allow("s3:ListBucket", f"arn:aws:s3:::{bucket}", Principal={"AWS": principal})
        root.s3.put_bucket_policy(Bucket=bucket, Policy=document(statement))

        assert (one.listing(bucket), two.listing(bucket)) == ("OK", expected)


@pytest.mark.parametrize("revoked", ["key", "user", "role", "sessions", "session"])
def test_a_revocation_ends_a_session_and_those_chained_to_it(api, root, bucket, revoked):
    ann = root.new_user("ann")
    first = root.new_role("first", trust(ann.arn), allow("s3:*"))
    session = ann.assume(first)
    chained = session.assume(root.new_role("second", trust(first), allow("s3:*")))
    url = chained.s3.generate_presigned_url("list_objects_v2", {"Bucket": bucket})
    assert (session.listing(bucket), send(api.site, "GET", url).status) == ("OK", 200)

    if revoked == "key":
        credentials.disable(ann.credentials["AccessKeyId"])
    elif revoked == "user":
        api.patch(f"users/{api.tenant.users.get(name='ann').pk}", {"suspended": True}, expect=200)
    elif revoked == "session":
        api.delete(f"iam/sessions/{session.credentials['AccessKeyId']}", expect=204)
    else:
        run(
            "role",
            "delete" if revoked == "role" else "revoke",
            "first",
            "--tenant",
            str(api.tenant),
        )

    assert (session.listing(bucket), send(api.site, "GET", url).status) == ("InvalidToken", 400)
    assert error_of(session.sts.get_caller_identity) == "InvalidClientTokenId"


def test_a_write_that_was_admitted_from_the_cache_is_refused_at_commit(root, role, bucket):
    session = root.assume(role)
    session.s3.put_object(Bucket=bucket, Key="before")
    root.iam.delete_role_policy(RoleName="worker", PolicyName="own")

    assert error_of(session.s3.put_object, Bucket=bucket, Key="after") == "AccessDenied"
    assert root.s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 1


def test_chains_of_sessions_are_bounded(api, root):
    arn = root.new_role("loop", trust(api.tenant.account_id), allow("sts:AssumeRole"))
    session = root
    for _ in range(5):
        session = session.assume(arn)
    with pytest.raises(ClientError, match="at most 5"):
        session.assume(arn)


def tags(**values):
    return [{"Key": key, "Value": value} for key, value in values.items()]


def test_session_tags_replace_the_roles_and_transitive_ones_pass_down_a_chain(api, root, bucket):
    wanted = {"aws:PrincipalTag/team": "red", "aws:SourceIdentity": "desk"}
    condition = {"StringEquals": wanted, "Null": {"aws:PrincipalTag/once": "true"}}
    listing = allow("s3:ListBucket", Condition=condition)
    arn = root.new_role("r", trust(api.tenant.account_id, "sts:*"), listing, allow("sts:*"))
    untagged = root.new_role("untagged", trust(api.tenant.account_id))
    root.iam.tag_role(RoleName="r", Tags=tags(team="blue"))
    passed = {"Tags": tags(TEAM="red", once="1"), "SourceIdentity": "desk"}
    first = root.assume(arn, **passed, TransitiveTagKeys=["team"])

    assert first.listing(bucket) == "AccessDenied"
    assert first.assume(arn).listing(bucket) == "OK"
    assert first.assume(arn).assume(arn).listing(bucket) == "OK"
    assert root.assume(arn, **passed).assume(arn).listing(bucket) == "AccessDenied"
    assert error_of(first.assume, arn=untagged) == "AccessDenied"
    assert error_of(first.assume, arn=arn, Tags=tags(team="blue")) == "ValidationError"
    assert error_of(first.assume, arn=arn, SourceIdentity="other") == "ValidationError"


def test_session_tags_have_limits(api, root):
    arn = root.new_role("r", trust(api.tenant.account_id, "sts:*"))
    for wrong in (
        {"Tags": tags(**{f"k{number}": "" for number in range(51)})},
        {"Tags": tags(a="1", A="2")},
        {"Tags": tags(a="1") + tags(a="2")},
        {"Tags": tags(a="v" * 257)},
        {"Tags": tags(**{"AWS:a": "1"})},
        {"TransitiveTagKeys": ["missing"]},
        {"SourceIdentity": "aws:desk"},
    ):
        assert error_of(root.assume, arn=arn, **wrong) == "ValidationError", wrong


def test_a_user_cannot_enable_a_key_that_an_admin_disabled(api):
    user = api.new_user(role="tenant_user")
    path = f"access-keys/{user.signer.access_key}"
    api.patch(path, {"enabled": False}, expect=200)

    user.patch(path, {"enabled": True}, expect=403)

    assert user.get(path, expect=200).json()["enabled"] is False
    assert api.patch(path, {"enabled": True}, expect=200).json()["enabled"] is True
    assert user.patch(path, {"enabled": False}, expect=200).json()["enabled"] is False


def test_a_rotated_key_expires_with_the_old_one_or_with_the_token_that_rotates_it(api):
    soon, later = (clock.now() + timedelta(hours=hours) for hours in (1, 2))
    for key_expiry, token_expiry in ((soon, None), (soon, later), (later, soon)):
        key = credentials.add_key(api.user, expires_at=key_expiry).access_key
        by = api.new_token(expires_at=token_expiry)
        successor = by.post(f"access-keys/{key}/rotate", {}, expect=201).json()

        assert credentials.find_key(successor["access_key"]).expires_at == soon
        assert datetime.fromisoformat(successor["expires_at"]) == soon


def test_a_session_token_is_for_s3_only_and_is_swept_after_it_expires(api, root, bucket):
    session, kept = (Aws(api.site, root.sts.get_session_token()["Credentials"]) for _ in range(2))
    assert session.listing(bucket) == "OK"
    assert error_of(session.iam.create_access_key) == "AccessDenied"
    assert error_of(session.sts.get_session_token) == "AccessDenied"
    expired = Aws(api.site, root.sts.get_session_token()["Credentials"])
    row = IamSession.objects.filter(pk=expired.credentials["AccessKeyId"])

    for hours, code in ((1, "ExpiredToken"), (25, "InvalidToken")):
        row.update(expires_at=clock.now() - timedelta(hours=hours))
        perform(sweep_sessions)
        assert (expired.listing(bucket), kept.listing(bucket)) == (code, "OK")


def test_rest_changes_a_group_whole_or_not_at_all(api, root, bucket):
    ann = root.new_user("ann")
    wanted = {"name": "team", "members": ["ann"], "attached_policies": [READ_ONLY]}
    path = "iam/groups/" + api.post("iam/groups", wanted, expect=201).json()["id"]
    api.patch(path, {"attached_policies": [], "members": ["nobody"]}, expect=404)

    assert wanted.items() <= api.get(path).json().items()
    assert ann.listing(bucket) == "OK"
    asked = {"user": "ann", "action": "s3:ListBucket", "bucket": bucket}
    assert "AmazonS3ReadOnlyAccess of group team" in api.post("explain", asked).json()["reason"]
    api.delete(path, expect=204)
    assert ann.listing(bucket) == "AccessDenied"


def test_commands_manage_the_same_entities(api, root, bucket, tmp_path):
    ann, tenant = root.new_user("ann"), ("--tenant", api.tenant.name)
    (listing := tmp_path / "list.json").write_text(document(allow("s3:List*")), "utf-16")
    (trusting := tmp_path / "trust.json").write_text(trust(ann.arn), "utf-8-sig")
    run("policy", "create", "lister", "--document", str(listing), *tenant)
    run("group", "create", "team", "--attach", "lister", "--add-user", "ann", *tenant)
    options = ("--trust-policy", str(trusting), "--put-policy", f"own={listing}", *tenant)
    arn = run_json("role", "create", "r", "--max-session", "2h", *options)["arn"]
    session = ann.assume(arn, DurationSeconds=7200)
    assert ann.listing(bucket) == session.listing(bucket) == "OK"

    listing.write_text(json.dumps({"Statement": DENY_ALL}))
    run("user", "set", "ann", "--put-policy", f"no={listing}", *tenant)
    run("session", "revoke", run_json("session", "list", *tenant)[0]["id"])

    assert (ann.listing(bucket), session.listing(bucket)) == ("AccessDenied", "InvalidToken")


def test_a_tenant_is_deleted_with_its_roles_groups_and_sessions(api, operator, root, role):
    api.post("iam/groups", {"name": "team", "members": [api.new_user().user.name]}, expect=201)
    session = root.assume(role)

    operator.delete(f"tenants/{api.tenant.name}", expect=204)

    assert error_of(session.sts.get_caller_identity) == "InvalidClientTokenId"
