"""User policies, bucket policies, conditions and ACLs, decided together."""

import json
from dataclasses import replace
from itertools import product
from types import SimpleNamespace

import pytest

from objects.access.evaluator import allows_everything, always_allows, evaluate
from objects.access.operations import OPERATIONS, Operation
from objects.access.parameters import Parameters
from objects.access.request import AccessRequest
from objects.values.client import ClientInfo
from objstore_core.base.errors import MalformedPolicy
from objstore_core.tenants.access import grant
from objstore_core.tenants.callers import scope_policy
from objstore_core.tenants.policy.parser import compile_policy, parse_bucket_policy
from objstore_core.tenants.policy.statements import Policy
from objstore_core.tenants.policy.vocabulary import ACTIONS
from tests.support.asgi import ACCOUNT, OTHER, bucket, caller

READ = compile_policy(grant(["read"]))
ABROAD = {"tenant": OTHER, "account_id": "2" * 12, "canonical_id": "b" * 64}
CALLERS = {
    "root": caller(),
    "reader": caller(is_root=False, user_name="reader", policy=READ),
    "bare": caller(is_root=False, user_name="bare", policy=Policy([])),
    "suspended": caller(suspended=True),
    "disabled": caller(enabled=False),
    "scoped": caller(scope=scope_policy(["read"], ["elsewhere"])),
    "other-root": caller(**ABROAD),
    "other-reader": caller(is_root=False, user_name="reader", policy=READ, **ABROAD),
    "other-bare": caller(is_root=False, user_name="bare", policy=Policy([]), **ABROAD),
    "anonymous": None,
}


def policy(**elements):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "*", **elements}
    statement = {name: value for name, value in statement.items() if value is not None}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def decide(who, documents, action="s3:ListBucket", key=None, client=None, legacy=False):
    view = replace(bucket(), documents=documents, legacy_acls=legacy)
    return evaluate(
        AccessRequest(CALLERS[who], action, client or ClientInfo(), "bucket", view, key)
    )


@pytest.mark.parametrize(
    ("documents", "allowed"),
    [
        ({}, "root reader"),
        ({"policy": policy()}, "root reader bare other-root other-reader anonymous"),
        ({"policy": policy(Effect="Deny")}, ""),
        ({"policy": policy(Principal={"AWS": ACCOUNT})}, "root reader"),
        (
            {"policy": policy(Principal={"AWS": f"arn:aws:iam::{ACCOUNT}:user/bare"})},
            "root reader bare",
        ),
        ({"policy": policy(Principal={"AWS": "2" * 12})}, "root reader other-root other-reader"),
        ({"policy": policy(Principal={"Service": "*"})}, "root reader"),
        (
            {
                "policy": policy(
                    Effect="Deny",
                    Principal=None,
                    NotPrincipal={"AWS": f"arn:aws:iam::{ACCOUNT}:user/reader"},
                )
            },
            "reader",
        ),
        ({"policy": policy(Effect="Deny", Principal=None, NotPrincipal={"AWS": ACCOUNT})}, "root"),
        (
            {"policy": policy(), "public_access": '{"restrict_public_buckets": true}'},
            "root reader bare",
        ),
        ({"acl": "authenticated-read"}, "root reader bare other-root other-reader"),
        ({"acl": json.dumps([["b" * 64, "READ"]])}, "root reader other-root other-reader"),
        ({"acl": json.dumps([["a" * 64, "READ"], ["b" * 64, "WRITE"]])}, "root reader"),
        ({"acl": "public-read", "public_access": '{"ignore_public_acls": true}'}, "root reader"),
    ],
)
def test_who_may_list(documents, allowed):
    assert [who for who in CALLERS if decide(who, documents).allowed] == allowed.split()


def test_evaluation_is_skipped_only_where_it_would_allow_every_action():
    session = SimpleNamespace(policy=READ, name=None, claims={}, issued_at=bucket().created)
    callers = CALLERS | {"narrowed": caller(key_policy=READ), "session": caller(session=session)}
    changes = [{}, {"suspended": True}, {"documents": {"policy": policy(Effect="Deny")}}]
    owners = [{}, {"owner_id": str(OTHER)}]
    skipped = []
    for who, change, extra in product(callers, changes, owners):
        view, version = replace(bucket(), **change), SimpleNamespace(extra=extra, acl=None)
        if allows_everything(SimpleNamespace(caller=callers[who], bucket=view, version=version)):
            skipped.append((who, change, extra))
            for action in ACTIONS:
                asked = AccessRequest(callers[who], action, ClientInfo(), "b", view, "k", version)
                assert evaluate(asked).allowed
    assert skipped == [("root", {}, {})]


def test_a_compiled_grant_applies_only_where_evaluation_would_allow():
    nothing = Policy([])
    session = SimpleNamespace(policy=nothing, name=None, claims={}, issued_at=bucket().created)
    callers = CALLERS | {"narrowed": caller(key_policy=nothing), "session": caller(session=session)}
    changes = [{}, {"suspended": True}, {"documents": {"policy": policy(Effect="Deny")}}]
    granted = set()
    for who, change, extra in product(callers, changes, [{}, {"owner_id": str(OTHER)}]):
        view, version = replace(bucket(), **change), SimpleNamespace(extra=extra, acl=None)
        found = SimpleNamespace(caller=callers[who], bucket=view, version=version)
        for action in ACTIONS:
            if always_allows(found, action, "k"):
                granted.add(who)
                asked = AccessRequest(
                    found.caller, action, ClientInfo(), "bucket", view, "k", version
                )
                assert evaluate(asked).allowed
    assert granted == {"root", "reader"}


def test_a_bucket_from_before_acls_took_effect_is_not_public():
    assert decide("anonymous", {"acl": "public-read"}).allowed
    assert not decide("anonymous", {"acl": "public-read"}, legacy=True).allowed


def test_the_decision_names_its_statement():
    decision = decide("root", {"policy": policy(Effect="Deny", Sid="Closed")})

    assert (decision.source, decision.position, decision.statement["Sid"]) == (
        "bucket_policy",
        0,
        "Closed",
    )


@pytest.mark.parametrize(
    ("operator", "key", "value", "holds"),
    [
        ("StringEquals", "s3:prefix", ["x", "home/a"], True),
        ("StringEquals", "s3:prefix", "home/*", False),
        ("StringLike", "S3:Prefix", "h?me/*", True),
        ("StringEqualsIgnoreCase", "s3:prefix", "HOME/A", True),
        ("StringNotEquals", "s3:prefix", ["x", "home/a"], False),
        ("StringNotLike", "aws:Referer", "*", True),
        ("StringLike", "aws:Referer", "*", False),
        ("StringLikeIfExists", "aws:Referer", "x", True),
        ("NumericLessThanEquals", "s3:max-keys", 10, True),
        ("NumericGreaterThan", "s3:max-keys", "10", False),
        ("DateGreaterThan", "aws:CurrentTime", "2020-01-01T00:00:00Z", True),
        ("DateLessThan", "aws:EpochTime", "2020-01-01", False),
        ("Bool", "aws:SecureTransport", False, True),
        ("IpAddress", "aws:SourceIp", ["2001:db8::/32", "192.0.2.0/24"], True),
        ("NotIpAddress", "aws:SourceIp", "192.0.2.7", False),
        ("ArnLike", "aws:PrincipalArn", "arn:aws:iam::*:user/b*", True),
        ("Null", "s3:delimiter", "true", True),
        ("Null", "s3:prefix", "true", False),
        ("StringEquals", "s3:RequestObjectTag/Team", "${aws:username}", True),
        ("ForAllValues:StringEquals", "s3:RequestObjectTagKeys", ["Team"], False),
        ("ForAnyValue:StringEquals", "s3:RequestObjectTagKeys", ["Team"], True),
        ("ForAllValues:StringEquals", "aws:Referer", "x", True),
        ("ForAnyValue:StringNotEquals", "aws:Referer", "x", False),
    ],
)
def test_conditions(operator, key, value, holds):
    given = Parameters(prefix="home/a", limit=10, tags={"Team": "bare", "b": "c"})
    keys = OPERATIONS["ListObjects"].keys | OPERATIONS["PutObject"].keys
    view = replace(bucket(), documents={"policy": policy(Condition={operator: {key: value}})})
    client = ClientInfo(peer="::ffff:192.0.2.7")
    request = AccessRequest(CALLERS["bare"], "s3:ListBucket", client, "bucket", view)
    request.operation, request.parameters = Operation((), keys), given

    assert evaluate(request).allowed is holds


@pytest.mark.parametrize(
    ("pattern", "key", "allowed"),
    [
        ("${aws:username}/*", "bare/x", True),
        ("${aws:username}/*", "reader/x", False),
        ("${aws:UserAgent}", "anything", False),
        ("${aws:Referer}*", "x", False),
        ("${aws:Referer, 'x'}", "x", True),
        ("${*}", "*", True),
        ("${*}", "x", False),
    ],
)
def test_variables_are_literal_text(pattern, key, allowed):
    documents = {"policy": policy(Resource=f"arn:aws:s3:::bucket/{pattern}")}
    client = ClientInfo(headers={"user-agent": "*"})

    assert decide("bare", documents, "s3:GetObject", key, client).allowed is allowed


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (policy(Conditions={}), "unknown element 'Conditions'"),
        (policy(Action="s3:GetObjekt"), "unknown action"),
        (policy(Resource="arn:aws:s3:::another/*"), "outside the bucket"),
        (policy(Principal=None), "Principal"),
        (policy(Principal=None, NotPrincipal="*"), "only with Deny"),
        (policy(Principal={"AWS": "someone"}), "neither an account"),
        (policy(Condition={"Equals": {"s3:prefix": "a"}}), "unknown condition operator"),
        (policy(Condition={"Bool": {"aws:Secure": "true"}}), "unknown condition key"),
        (policy(Condition={"IpAddress": {"aws:SourceIp": "300.1.1.1"}}), "300.1.1.1"),
        (policy(Sid="x" * 21_000), "the limit is 20480"),
        ('{"Statement": [], "Statement": []}', "twice"),
        ("[" * 10_000, "Invalid policy"),
    ],
    ids=lambda value: value[:30],
)
def test_a_mistake_in_a_policy_is_named(text, message):
    with pytest.raises(MalformedPolicy, match=message):
        parse_bucket_policy(text, "bucket")


def test_a_policy_can_name_the_action_of_every_operation():
    needs = [need for row in OPERATIONS.values() for need in row.needs]
    needed = [name for need in needs for name in (need.action, need.versioned)]

    assert {name for name in needed if name and name.startswith("s3:")} <= ACTIONS
