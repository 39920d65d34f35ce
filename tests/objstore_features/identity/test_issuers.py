"""Groups and policy claims of an OIDC source, and the settings of sources."""

import json
from base64 import b32decode
from datetime import timedelta

import pytest
import requests
from django.contrib.auth.models import User
from django.core.management import CommandError
from django.db.models import F
from django.test import Client
from django_otp.oath import totp

from buckets.models import BucketDocument
from objstore_core.base.config import config, override
from objstore_core.tenants import second_factor
from objstore_core.tenants.iam import oidc
from objstore_core.tenants.iam.external import ExternalAccount
from objstore_core.tenants.iam.models import IamGroup
from objstore_site.hosts import stored_policies
from tests.support import issuer as issuers
from tests.support.commands import run_json
from tests.support.in_process.aws import Aws, allow, document, trust
from tests.support.in_process.company_logins import (
    exchange,
    new_key,
    remove_sources,
    role_of,
    writable,
)

SOURCE = "identity-sources/sso"


@pytest.fixture(autouse=True)
def no_sources(site):
    remove_sources()


@pytest.fixture
def issuer(api, monkeypatch):
    monkeypatch.setattr(oidc, "_issuers", {})
    with issuers.running_issuer() as running:
        settings = ("--issuer", running.url, "--client-id", "app", "--tenant", api.tenant.name)
        run_json("identity", "add", "sso", "--kind", "oidc", *settings)
        run_json("identity", "map", "sso", "--group", "/data", "--policy", "readwrite")
        yield running


@pytest.fixture
def log_in(site, issuer):
    def with_token(token=None, **claims):
        token = token or issuer.token(**{"groups": ["/data"], **claims})
        return exchange(site, Action="AssumeRoleWithWebIdentity", WebIdentityToken=token)

    return with_token


def test_a_mapped_group_gets_in_with_a_token_for_this_client(log_in, issuer, bucket):
    assert "answers" in run_json("identity", "test", "sso")["message"]
    assert log_in(groups=["/Data", "readwrite"]) == "AccessDenied"
    assert log_in().listing(bucket) == log_in(aud="account", azp="app").listing(bucket) == "OK"
    for claims in (
        {"aud": "another"},
        {"iss": "https://another.test"},
        {"key": issuers.new_key("first")},
        {"groups": ["/data", 7]},
        {"_claim_names": {"groups": "elsewhere"}},
        {"hasgroups": True},
        {"hasgroups": "true", "groups": None},
        {"aud": None},
        {"aud": None, "azp": "another"},
    ):
        assert log_in(**claims) == "InvalidIdentityToken", claims


def test_a_claim_grants_only_the_policies_that_are_allowed(log_in, operator, bucket):
    claims = {"groups": [], "policy": "writeonly, readwrite"}
    assert log_in(**claims) == "AccessDenied"
    operator.patch(SOURCE, {"allowed_policies": ["*"]}, expect=200)
    session = log_in(**claims)
    assert session.listing(bucket) == "OK"

    operator.patch(SOURCE, {"allowed_policies": ["write*"]}, expect=200)

    assert session.listing(bucket) == "AccessDenied"
    session.s3.put_object(Bucket=bucket, Key="k")


def test_an_older_token_does_not_bring_a_group_back(log_in, api, issuer, bucket):
    old = issuer.token(groups="/data", preferred_username="root")
    session, key = log_in(old), new_key(api, "root@sso")

    assert log_in(groups=None) == "AccessDenied"
    assert log_in(old) == "ExpiredTokenException"
    assert (session.listing(bucket), key.listing(bucket)) == ("InvalidToken", "AccountProblem")


def test_keys_are_suspended_when_the_issuer_has_not_confirmed_their_owner(log_in, api, bucket):
    log_in()
    key = new_key(api, "person-1@sso")
    for days, expected in ((29, "OK"), (2, "AccountProblem")):
        ExternalAccount.objects.update(as_of=F("as_of") - timedelta(days=days))
        run_json("identity", "sync", "sso")
        assert key.listing(bucket) == expected
    log_in()
    assert key.listing(bucket) == "OK"
    run_json("identity", "remove", "sso")
    assert key.listing(bucket) == "InvalidAccessKeyId"


def test_the_console_takes_nested_claims_from_userinfo_and_asks_for_a_second_factor(issuer):
    def sign_on():
        browser = Client()
        assert "Log in with sso" in browser.get("/ui/login/").text
        there = browser.get("/ui/login/oidc/source/sso/")["Location"]
        browser.get(requests.get(there, allow_redirects=False, timeout=60).headers["Location"])
        return browser

    issuer.userinfo = {"access": {"roles": ["/data"]}}
    assert role_of(sign_on()) is None
    run_json("identity", "set", "sso", "--userinfo", "--groups-claim", "access.roles")
    assert role_of(sign_on()) == "tenant_user"

    login = User.objects.get(username="sso:person-1")
    sealed = second_factor.new_key(login)
    code = f"{totp(b32decode(second_factor.setup_key(login, sealed))):06}"
    _, recovery_codes = second_factor.enable(login, sealed, code, "test")
    browser = sign_on()
    assert role_of(browser) is None
    browser.post("/ui/login/oidc/code/", {"code": recovery_codes[0]})
    assert role_of(browser) == "tenant_user"
    run_json("identity", "set", "sso", "--no-enabled")
    assert role_of(browser) is None


def test_an_export_restores_a_source_but_does_not_enable_it_again(log_in, api, tmp_path, bucket):
    log_in()
    exported, file = run_json("export"), tmp_path / "store.json"
    assert not {"users", "groups"} & exported["tenants"][api.tenant.name].keys()
    file.write_text(json.dumps({"identity_sources": exported["identity_sources"]}))
    run_json("identity", "remove", "sso")

    assert [len(run_json("apply", str(file))["changes"]) for _ in range(2)] == [2, 0]
    assert log_in().listing(bucket) == "OK"
    run_json("identity", "set", "sso", "--no-enabled")
    with pytest.raises(CommandError, match="skipped"):
        run_json("apply", str(file))
    assert not run_json("identity", "show", "sso")["enabled"]


def test_bad_settings_change_nothing(operator):
    good = {
        "name": "corp",
        "kind": "ldap",
        "servers": ["ldaps://ldap.invalid"],
        "bind_dn": "cn=a",
        "secret": "secret",
        "user_bases": ["dc=org"],
    }
    for bad in (
        {"servers": ["ldap://ldap.invalid"]},
        {"servers": ["ldaps://ldap.invalid:port"]},
        {"secret": ""},
        {"user_bases": ["people"]},
        {"user_filter": "(uid=admin)"},
        {"user_filter": "(&(uid=%s)"},
        {"group_filter": "(objectClass=group)"},
        {"ca_certificates": "/etc/ssl/ca.pem"},
        {"client_id": "app"},
        {"name": "a:b"},
    ):
        operator.post("identity-sources", good | bad, expect=400)
    operator.post("identity-sources", good, expect=201)
    operator.post("identity-sources", good | {"name": "second"}, expect=409)


def test_a_file_cannot_map_two_spellings_of_one_dn(tmp_path):
    source = {"kind": "ldap", "groups": {"cn=a,dc=org": {}, "CN=A, DC=org": {}}}
    (tmp_path / "store.json").write_text(json.dumps({"identity_sources": {"corp": source}}))

    with pytest.raises(CommandError, match="declared twice"):
        run_json("apply", str(tmp_path / "store.json"))


def test_access_tokens_and_long_headers_are_taken(site, log_in, issuer, bucket):
    token = issuer.token(groups=["/data"], aud=None, azp="app", header={"x5c": ["A" * 4000]})
    granted = exchange(site, Action="AssumeRoleWithClientGrants", Token=token)
    assert granted.listing(bucket) == log_in(token).listing(bucket) == "OK"


@pytest.mark.parametrize("claim", ["groups", "roles"])
def test_a_listed_name_is_one_value(log_in, operator, bucket, claim):
    operator.patch(SOURCE, {"allowed_policies": ["Wiki readwrite"]}, expect=400)
    operator.patch(SOURCE, {"allowed_policies": ["*"], "policy_claim": claim}, expect=200)
    for value in (["Former consoleAdmin"], ["Wiki, readwrite"], "Wiki readwrite"):
        assert log_in(**{"groups": [], claim: value}) == "AccessDenied"
    assert log_in(**{"groups": [], claim: ["readwrite"]}).listing(bucket) == "OK"
    assert log_in(_claim_names={claim: "elsewhere"}) == "InvalidIdentityToken"


def test_a_policy_from_a_split_name_is_taken_back_without_a_log_in(log_in, operator, bucket):
    operator.patch(SOURCE, {"allowed_policies": ["*"], "policy_claim": "groups"}, expect=200)
    session = log_in(groups=["readwrite"])
    for groups, expected in ((["readwrite"], "OK"), (["Wiki readwrite"], "InvalidToken")):
        ExternalAccount.objects.update(groups=groups, claims={})
        run_json("identity", "sync", "sso")
        assert session.listing(bucket) == expected


def test_userinfo_can_supply_the_groups_that_a_token_omits(log_in, issuer, bucket):
    run_json("identity", "set", "sso", "--userinfo")
    assert log_in(groups=[], hasgroups=True) == "InvalidIdentityToken"
    issuer.userinfo = {"groups": ["/data"], "email": "unverified@example.org"}
    assert log_in(groups=[], hasgroups=True).listing(bucket) == "OK"
    assert ExternalAccount.objects.get().claims["jwt:email"] is None


def test_a_session_has_its_own_claims_and_a_key_the_newest(log_in, api, bucket):
    home = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{jwt:preferred_username}}/*")
    Aws.of(api).iam.create_policy(PolicyName="home", PolicyDocument=document(home))
    run_json("identity", "map", "sso", "--group", "homes", "--policy", "home")
    first = log_in(groups=["homes"], preferred_username="ann")
    key = new_key(api, "ann@sso")
    assert writable(key, bucket, "ann", "anna") == ["ann"]

    second = log_in(groups=["homes"], preferred_username="anna")

    found = [writable(one, bucket, "ann", "anna") for one in (first, second, key)]
    assert found == [["ann"], ["anna"], ["anna"]]


def test_a_role_has_jwt_keys_and_keeps_a_deny_on_withheld_groups(site, api, issuer, bucket):
    action, root = "AssumeRoleWithWebIdentity", Aws.of(api)
    home = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{jwt:sub}}/*")
    temps = {"ForAnyValue:StringEquals": {f"{issuer.name}:groups": "temps"}}
    with override(oidc={"issuers": [issuer.url]}):
        made = root.iam.create_open_id_connect_provider(Url=issuer.url, ClientIDList=["app"])
        trusted = trust(made["OpenIDConnectProviderArn"], f"sts:{action}", "Federated")
        arn = root.new_role("web", trusted, home, home | {"Effect": "Deny", "Condition": temps})
        for claims, expected in (
            ({"aud": None, "azp": "app"}, ["person-1"]),
            ({"hasgroups": True}, []),
        ):
            asked = {"RoleArn": arn, "RoleSessionName": "test", "Action": action}
            session = exchange(site, WebIdentityToken=issuer.token(**claims), **asked)
            assert writable(session, bucket, "person-1", "other") == expected


def test_the_doctor_names_stored_policies_that_cannot_be_evaluated(api, bucket):
    statement = allow("s3:GetObject", f"arn:aws:s3:::{bucket}/${{jwt:sub}}", Principal="*")
    good = document(statement | {"Effect": "Deny"})
    Aws.of(api).s3.put_bucket_policy(Bucket=bucket, Policy=good)
    rows = BucketDocument.objects.filter(bucket__name=bucket, kind="policy")
    rows.update(body=(bad := good.replace("jwt:sub", "jwt:team")))
    group = IamGroup.objects.create(
        tenant=api.tenant, name="g", inline_policies={"old": bad, "new": good}
    )

    found = [one.problem for one in stored_policies.check(config())]

    group.delete()
    rows.delete()
    assert found == [
        f"The {name}, statement 1: the variable ${{jwt:team}} is unknown."
        for name in (
            f"inline policy old of the group {api.tenant.name}/g",
            f"policy of the bucket {bucket}",
        )
    ]
