"""A translated MinIO policy decides as the original does at MinIO."""

import json

import pytest

from objstore_core.base.errors import MalformedPolicyDocument
from objstore_core.tenants.minio.translation import is_blank, translate
from objstore_core.tenants.policy.parser import ARN_PREFIX, compile_policy


def statement(effect, action, resource="*", **more):
    return {"Effect": effect, "Action": action, "Resource": ARN_PREFIX + resource, **more}


def translated(*statements):
    return translate(json.dumps({"Version": "2012-10-17", "Statement": statements}))


def allows(translation, action, resource="b/k", keys=None):
    policy = compile_policy(json.loads(translation.document))
    arn = ARN_PREFIX + resource if action.startswith("s3:") else "*"
    return policy.decide(action, arn, lambda key: (keys or {}).get(key, ())).allowed


ALL = statement("Allow", "s3:*")


@pytest.mark.parametrize(
    ("theirs", "ours", "is_allowed", "is_denied"),
    [
        ("GetObject", "GetObjectVersion", True, True),
        ("GetObjectVersion", "GetObject", True, True),
        ("DeleteObject", "DeleteObjectVersion", True, True),
        ("DeleteObjectVersion", "DeleteObjectVersion", False, True),
        ("DeleteObjectVersion", "DeleteObject", False, False),
        ("ListBucket", "ListBucketVersions", True, True),
        ("GetObjectTagging", "GetObjectVersionTagging", True, True),
        ("GetBucketPolicy", "GetBucketAcl", True, True),
        ("Get*", "GetBucketTagging", True, True),
        ("Get*", "PutObject", False, False),
    ],
)
def test_actions_decide_what_they_decide_at_minio(theirs, ours, is_allowed, is_denied):
    assert allows(translated(statement("Allow", f"s3:{theirs}")), f"s3:{ours}") == is_allowed
    assert allows(translated(ALL, statement("Deny", f"s3:{theirs}")), f"s3:{ours}") != is_denied


@pytest.mark.parametrize("action", ["*", "s3:*", "s3:Put*", "s3:PutObjectAcl"])
def test_no_policy_allows_a_public_acl(action):
    policy = translated(statement("Allow", action))
    assert not allows(policy, "s3:PutObjectAcl", keys={"s3:x-amz-acl": ["public-read"]})
    assert not allows(policy, "s3:PutBucketAcl", "b")
    assert not allows(policy, "iam:CreateUser")


def test_put_object_allows_tags_only_in_an_upload():
    policy = translated(statement("Allow", "s3:PutObject"))
    assert allows(policy, "s3:PutObjectTagging", keys={"s3:objectcreationoperation": ["true"]})
    assert not allows(policy, "s3:PutObjectTagging")


@pytest.mark.parametrize(
    ("pattern", "action", "resource", "matches"),
    [
        ("b/*", "s3:ListBucket", "b", True),
        ("b/home/*", "s3:ListBucket", "b", False),
        ("b", "s3:GetObject", "b/k", False),
        ("*-logs/*", "s3:ListBucket", "a-logs", True),
        ("*-logs/*", "s3:GetObject", "other/a-logs", False),
        ("*-logs", "s3:ListBucket", "a-logs", False),
    ],
)
def test_bucket_actions_match_the_name_with_a_slash(pattern, action, resource, matches):
    assert allows(translated(statement("Allow", "s3:*", pattern)), action, resource) == matches
    assert allows(translated(ALL, statement("Deny", "s3:*", pattern)), action, resource) != matches


def test_an_allow_of_the_star_action_stays_within_its_resource():
    policy = translated(statement("Allow", "*", "other/*"))
    assert allows(policy, "s3:GetObject", "other/k")
    assert not allows(policy, "s3:GetObject")
    assert not allows(policy, "admin:CreateUser")
    assert "all buckets" in str(policy.findings[0])
    assert allows(translated(statement("Allow", "*")), "admin:CreateUser")


def test_a_deny_of_the_star_action_ignores_its_resource():
    assert not allows(translated(ALL, statement("Deny", "*", "other/*")), "s3:GetObject")


@pytest.mark.parametrize(("resource", "is_admin"), [("*", True), ("b/*", False)])
def test_not_action_includes_admin_calls_only_on_all_buckets(resource, is_admin):
    given = {"Effect": "Allow", "NotAction": "s3:DeleteObject", "Resource": ARN_PREFIX + resource}
    policy = translated(given)
    assert allows(policy, "admin:ListUsers") == is_admin
    assert allows(policy, "s3:PutObject")
    assert not allows(policy, "s3:DeleteObjectVersion")


def test_the_user_id_is_the_name():
    policy = translated(statement("Allow", "s3:GetObject", "b/${aws:userid}/*"))
    assert allows(policy, "s3:GetObject", "b/ann/k", {"aws:username": ["ann"], "aws:userid": ["1"]})


def test_an_absent_version_id_is_the_empty_string():
    condition = {"StringNotEquals": {"s3:versionid": ""}}
    policy = translated(ALL, statement("Deny", "s3:DeleteObject", Condition=condition))
    assert allows(policy, "s3:DeleteObject")
    assert not allows(policy, "s3:DeleteObjectVersion", keys={"s3:versionid": ["v"]})


def test_an_unknown_condition_fails_closed_and_is_reported():
    condition = {"StringEquals": {"aws:groups": "staff"}}
    for statements in (
        [statement("Allow", "s3:GetObject", Condition=condition)],
        [ALL, statement("Deny", "s3:GetObject", Condition=condition)],
    ):
        policy = translated(*statements)
        assert not allows(policy, "s3:GetObject")
        with pytest.raises(MalformedPolicyDocument, match="aws:groups"):
            policy.require_exact()


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[]",
        '{"Statement": [{"Effect": "Allow"}]}',
        '{"Statement": [{"Effect": "Deny", "Action": "s3:GetObject"}]}',
        json.dumps({"Statement": [statement("Deny", "s3:GetObjetc")]}),
    ],
)
def test_a_malformed_policy_is_refused(text):
    with pytest.raises(MalformedPolicyDocument):
        translate(text)


def test_a_policy_without_statements_allows_nothing_unless_it_is_blank():
    assert is_blank('{"Version": "", "Statement": null}')
    assert not is_blank('{"Version": "2012-10-17", "Statement": []}')
    assert not allows(translated(), "s3:GetObject")


@pytest.mark.parametrize(
    ("pattern", "is_allowed", "is_denied"),
    [("*", True, True), ("b", True, True), ("b/*", True, True), ("b/k*", False, True)],
)
def test_an_objects_acl_is_decided_by_its_bucket(pattern, is_allowed, is_denied):
    assert allows(translated(statement("Allow", "s3:*", pattern)), "s3:GetObjectAcl") == is_allowed
    denying = translated(ALL, statement("Deny", "s3:*", pattern))
    assert allows(denying, "s3:GetObjectAcl") != is_denied


@pytest.mark.parametrize("named", ["s3:GetObject", "s3:GetObjectVersion"])
@pytest.mark.parametrize("asked", ["s3:GetObject", "s3:GetObjectVersion"])
def test_not_action_leaves_out_reading_with_and_without_a_version(named, asked):
    all_but = {"NotAction": named, "Resource": f"{ARN_PREFIX}b/*"}
    assert not allows(translated({"Effect": "Allow", **all_but}), asked)
    assert allows(translated(ALL, {"Effect": "Deny", **all_but}), asked)


def test_a_copy_source_may_begin_with_a_slash():
    condition = {"StringLike": {"s3:x-amz-copy-source": "/secret/*"}}
    policy = translated(ALL, statement("Deny", "s3:PutObject", Condition=condition))
    assert not allows(policy, "s3:PutObject", keys={"s3:x-amz-copy-source": ["secret/k"]})
    assert allows(policy, "s3:PutObject", keys={"s3:x-amz-copy-source": ["other/k"]})


def test_a_deny_that_names_a_version_id_of_minio_covers_every_version():
    condition = {"StringEquals": {"s3:VersionId": "cacc9484-b011-4946-bc61-0f3cd4087d91"}}
    policy = translated(
        ALL, statement("Deny", "s3:DeleteObjectVersion", "*") | {"Condition": condition}
    )
    assert not allows(policy, "s3:DeleteObjectVersion", keys={"s3:versionid": ["ours"]})
    assert allows(policy, "s3:GetObject")
