"""Policy variables, and the keys of people from an issuer or a directory."""

import json
from uuid import uuid4

import pytest

from objstore_core.base.errors import MalformedPolicy, MalformedPolicyDocument
from objstore_core.tenants.iam.actors import context_of
from objstore_core.tenants.minio.translation import translate
from objstore_core.tenants.policy import login_keys, parser, recovered_keys

B = "arn:aws:s3:::b/"
ALL = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": B + "*"}
DENY = ALL | {"Effect": "Deny"}


def text(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def allows(document, keys, name="ann/a"):
    context = context_of(login_keys.load(keys))
    return parser.parse_identity_policy(document).decide("s3:GetObject", B + name, context).allowed


def stored_allows(document, name="ann/a"):
    return parser.compile_policy(document).decide("s3:GetObject", B + name).allowed


def token(**claims):
    return login_keys.of_token({"sub": "1", **claims})


@pytest.mark.parametrize(
    "element",
    [
        {"Resource": B + "${jwt:department}/*"},
        {"Resource": B + "${jwt:groups}/*"},
        {"Resource": B + "${ldap:email}/*"},
        {"Resource": B + "${saml:uid}/*"},
        {"Resource": B + "${aws:PrincipalOrgID}/*"},
        {"Resource": B + "${aws:username/*"},
        {"Resource": B + "${aws:username, nobody}/*"},
        {"Condition": {"StringLike": {"s3:prefix": "${jwt:username}/*"}}},
        {"Condition": {"StringEquals": {"ldap:group": "cn=a"}}},
        {"Condition": {"Null": {"s3:ExistingObjectTag/${aws:username}": "false"}}},
    ],
)
def test_what_cannot_be_evaluated_is_refused_but_stored_policies_still_open(element):
    own, shared = text(ALL, DENY | element), text(DENY | element | {"Principal": "*"})
    for save in (
        lambda: parser.parse_identity_policy(own),
        lambda: parser.validate_user_policy(json.loads(own)),
        lambda: parser.parse_bucket_policy(shared, "b"),
        lambda: translate(own).require_exact(),
    ):
        with pytest.raises((MalformedPolicy, MalformedPolicyDocument), match=r"variable|key"):
            save()
    assert parser.parse_bucket_policy(shared, "b", is_stored=True).statements
    assert not stored_allows(json.loads(own))
    assert not allows(translate(own).document, token()), "an import keeps the Deny"


def test_a_variable_needs_the_version_that_expands_it():
    with pytest.raises(MalformedPolicyDocument, match="2012-10-17"):
        parser.validate_user_policy({"Statement": DENY | {"Resource": B + "${aws:username}"}})
    assert allows(text(ALL | {"Resource": B + "${$}{a:b}"}), {}, "${a:b}")


@pytest.mark.parametrize(
    ("name", "expected"),
    [("ann", "own"), ("bob", "other"), ("*", "other"), (None, None), ("ann/x", None), (7, None)],
)
def test_a_missing_claim_neither_allows_nor_lifts_a_deny(name, expected):
    keys, home = token(preferred_username=name), B + "${jwt:preferred_username}/*"
    elsewhere = {"Effect": "Allow", "Action": "s3:GetObject", "NotResource": home}
    for statements, place in (
        ([ALL | {"Resource": home}], "own"),
        ([ALL, elsewhere | {"Effect": "Deny"}], "own"),
        ([ALL, DENY | {"Resource": home}], "other"),
        ([elsewhere], "other"),
    ):
        assert allows(text(*statements), keys, "ann/x/a") == (place == expected)


def test_withheld_groups_are_not_no_groups():
    deny = DENY | {"Condition": {"ForAnyValue:StringEquals": {"jwt:groups": "temps"}}}
    unless = ALL | {"Condition": {"StringNotEquals": {"jwt:groups": "temps"}}}
    for policy in (text(ALL, deny), text(unless)):
        assert allows(policy, token())
        assert not allows(policy, token(groups=["staff", "temps"]))
        assert not allows(policy, token(hasgroups=True))


@pytest.mark.parametrize("written", [r"CN=Temps\, EU, DC=Org", "CN=Temps*", "*, DC=Org"])
def test_a_dn_matches_in_any_spelling(written):
    policy = text(ALL | {"Condition": {"StringLike": {"ldap:groups": written}}})
    assert allows(policy, {"ldap:groups": [r"cn=temps\2c eu,dc=org"]})
    assert not allows(policy, {"ldap:groups": ["cn=staff,dc=com"]})


@pytest.mark.parametrize(
    ("version", "variable"),
    [("2012-10-17", "${jwt:team}"), ("2012-10-17", "${team}"), ("2008-10-17", "${aws:username}")],
)
def test_a_stored_variable_that_cannot_be_evaluated_fails_closed(version, variable):
    private = f"{B}{variable}/a"
    denying = {"Version": version, "Statement": [ALL, DENY | {"Resource": private}]}
    assert (stored_allows(denying), stored_allows(denying, "ann/b")) == (False, True)
    for exception in (
        {"Effect": "Allow", "Action": "s3:*", "NotResource": private},
        ALL | {"Condition": {"StringNotEquals": {"aws:Referer": variable}}},
    ):
        assert not stored_allows({"Version": version, "Statement": exception})


@pytest.mark.parametrize("pattern", ["a.pem", "*.pem"])
def test_a_recovered_object_has_the_restrictions_of_its_original_key(pattern):
    others = {"Effect": "Allow", "Action": "s3:*", "NotResource": B + pattern}
    for policy in (text(ALL, DENY | {"Resource": B + pattern}), text(others)):
        assert not allows(policy, {}, "a.pem.recovered-0123abcd")
        assert allows(policy, {}, "a.txt.recovered-0123abcd")
    assert not allows(text(ALL | {"Resource": B + pattern}), {}, "a.pem.recovered-0123abcd")


@pytest.mark.parametrize("letter", ["a", "é", "😀"])
def test_a_recovered_key_that_was_shortened_keeps_its_restrictions(letter):
    width = len(letter.encode())
    key = f"x{letter * (824 // width)}/secret/{letter * (184 // width)}.pem"
    recovered = recovered_keys.name(key, uuid4())
    assert "secret" not in recovered

    for pattern in (key, "*/secret/*", key[:-9] + "*", "*" + key[9:], "x*.pem"):
        assert not allows(text(ALL, DENY | {"Resource": B + pattern}), {}, recovered)
    for pattern in ("other/*", "*.txt", "x"):
        assert allows(text(ALL, DENY | {"Resource": B + pattern}), {}, recovered)
