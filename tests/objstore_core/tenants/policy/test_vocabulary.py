"""Which actions and condition keys each kind of policy may name."""

import json

import pytest

from objstore_api.dashboard.policy_builder import examples
from objstore_core.base.errors import MalformedPolicy, MalformedPolicyDocument
from objstore_core.tenants.iam.actors import context_of
from objstore_core.tenants.policy.parser import parse_bucket_policy, parse_identity_policy
from objstore_core.tenants.policy.tags import tag_keys


def text(**elements):
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"} | elements
    return json.dumps({"Version": "2012-10-17", "Statement": statement})


@pytest.mark.parametrize(
    "key",
    [
        "kms:ViaService",
        "kms:EncryptionContext:aws:s3:arn",
        "graph.facebook.com:app_id",
        "aws:PrincipalServiceNamesList",
        "aws:ResourceOrgPaths",
        "s3:AccessPointNetworkOrigin",
        "s3:DataAccessPointAccount",
        "s3:ObjectCreationOperation",
        "s3:signatureAge",
        "s3:TlsVersion",
        "sts:SourceIdentity",
    ],
)
def test_keys_of_aws_are_accepted_and_can_be_absent(key):
    absent = {"Null": {key: "true"}}
    for policy in (
        parse_identity_policy(text(Condition=absent)),
        parse_bucket_policy(text(Condition=absent, Principal="*"), "bucket"),
    ):
        assert policy.decide("s3:GetObject", "*", names=["*"]).allowed


@pytest.mark.parametrize(
    "key", ["aws:SourceIpp", "s3:prefix/a", "aws:PrincipalTag/", "aws:PrincipalTag", "prefix", "a:"]
)
def test_a_misspelled_key_is_refused(key):
    with pytest.raises(MalformedPolicyDocument, match="unknown condition key"):
        parse_identity_policy(text(Condition={"Null": {key: "true"}}))


def test_only_a_bucket_policy_must_name_known_actions():
    policy = parse_identity_policy(text(Action="s3:GetObjekt"))
    assert not policy.decide("s3:GetObject", "*").allowed
    parse_bucket_policy(text(Action="s3:PauseReplication", Principal="*"), "bucket")
    with pytest.raises(MalformedPolicy, match="unknown action"):
        parse_bucket_policy(text(Action="s3:GetObjekt", Principal="*"), "bucket")


def test_tag_names_ignore_case_in_conditions_and_variables():
    policy = parse_identity_policy(
        text(
            Resource="arn:aws:s3:::${aws:PrincipalTag/HOME}",
            Condition={"StringEquals": {"aws:PrincipalTag/TEAM": "Red"}},
        )
    )

    def allows(**tags):
        context = context_of(tag_keys("aws:principaltag", {"Home": "here", **tags}))
        return policy.decide("s3:GetObject", "arn:aws:s3:::here", context).allowed

    assert allows(team="Red")
    assert allows(Team="Red", team="Blue")
    assert not allows(team="red")


@pytest.mark.parametrize(
    ("operator", "value"),
    [("StringEquals", "Blue"), ("StringNotEquals", "Red"), ("ForAllValues:StringLike", "B*")],
)
def test_a_second_spelling_of_a_tag_does_not_lift_a_deny(operator, value):
    policy = parse_identity_policy(
        text(Effect="Deny", Condition={operator: {"s3:RequestObjectTag/team": value}})
    )

    def denies(**tags):
        context = context_of(tag_keys("s3:requestobjecttag", tags))
        return policy.decide("s3:GetObject", "arn:aws:s3:::bucket/a", context).is_explicit_deny

    assert denies(team="Blue", Team="Red")
    assert not denies(team="Red", Team="Red")


def test_a_stored_policy_may_name_a_claim_of_a_misspelled_provider():
    stored = text(
        Principal="*", Condition={"StringEquals": {"login.example.org/my realm:sub": "a"}}
    )
    assert parse_bucket_policy(stored, "bucket", is_stored=True).has_conditions


def test_the_dashboards_tls_example_covers_the_bucket_and_its_objects():
    compiled = {
        name: parse_bucket_policy(json.dumps({"Statement": statement}), "bucket")
        for name, statement in examples("bucket").items()
    }
    plain = context_of({"aws:securetransport": ["false"]})
    for action, resource in (("s3:ListBucket", "bucket"), ("s3:GetObject", "bucket/key")):
        decision = compiled["Require TLS"].decide(action, f"arn:aws:s3:::{resource}", plain, ["*"])
        assert decision.is_explicit_deny
