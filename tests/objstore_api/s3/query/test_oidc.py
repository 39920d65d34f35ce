"""Web identities and dashboard log-ins, against an issuer on loopback."""

import threading
from base64 import b32decode
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests
from django.contrib.auth.models import User
from django.test import Client
from django_otp.oath import totp

from objstore_core.base.config import override
from objstore_core.base.names import random_hex
from objstore_core.tenants import second_factor
from objstore_core.tenants.iam import oidc
from tests.support.dripping import dripping
from tests.support.in_process.aws import Aws, allow, document, error_of, trust
from tests.support.issuer import new_key, running_issuer
from tests.support.nodes import wait_until

WEB_IDENTITY = "sts:AssumeRoleWithWebIdentity"
TAGS, SOURCE_IDENTITY = "https://aws.amazon.com/tags", "https://aws.amazon.com/source_identity"


@pytest.fixture
def issuer(monkeypatch):
    monkeypatch.setattr(oidc, "_issuers", {})
    with running_issuer() as running:
        running.subject = random_hex(12)
        with override(oidc={"issuers": (running.url,), "login_issuer": running.url}):
            yield running


@pytest.fixture
def provider(api, issuer):
    return api.post("iam/providers", {"url": issuer.url, "client_ids": ["app"]}, expect=201).json()


@pytest.fixture
def assume(api, issuer, provider, bucket):
    """Exchanges a token for a role that may write below its subject's own prefix."""
    root, condition = Aws.of(api), {"ForAnyValue:StringEquals": {f"{issuer.name}:groups": "staff"}}
    arn = root.new_role(
        "web",
        trust(provider["arn"], WEB_IDENTITY, "Federated", Condition=condition),
        allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{{issuer.name}:sub}}/*"),
        allow("s3:ListBucket"),
    )

    def exchange(token=None, **claims):
        token = token or issuer.token(**{"groups": ["all", "staff"], **claims})
        issued = root.sts.assume_role_with_web_identity(
            RoleArn=arn, RoleSessionName="web", WebIdentityToken=token + "\r\n"
        )
        return Aws(api.site, issued["Credentials"])

    return exchange


def test_claims_decide_who_gets_a_role_and_what_it_reaches(assume, issuer, bucket):
    s3 = assume().s3
    s3.put_object(Bucket=bucket, Key=f"{issuer.subject}/mine")

    assert error_of(s3.put_object, Bucket=bucket, Key="another/file") == "AccessDenied"
    assert error_of(assume, groups=["all"]) == "AccessDenied"


def retrust(api, provider, actions, **more):
    text = trust(provider["arn"], actions, "Federated", **more)
    Aws.of(api).iam.update_assume_role_policy(RoleName="web", PolicyDocument=text)


@pytest.mark.parametrize(
    "claims",
    [
        {TAGS: {"principal_tags": {"Kind": ["guest"]}, "transitive_tag_keys": ["Kind"]}},
        {f"{TAGS}/principal_tags/Kind": "guest", f"{TAGS}/transitive_tag_keys": ["Kind"]},
    ],
    ids=["nested", "flat"],
)
def test_a_tokens_tags_and_source_identity_apply_if_the_role_trusts_them(
    api, assume, provider, bucket, claims
):
    iam, claims = Aws.of(api).iam, claims | {SOURCE_IDENTITY: "desk"}
    guests = {"StringEquals": {"aws:PrincipalTag/kind": "guest", "aws:SourceIdentity": "desk"}}
    denial = document(allow("s3:*", Condition=guests) | {"Effect": "Deny"})
    iam.put_role_policy(RoleName="web", PolicyName="guests", PolicyDocument=denial)
    iam.tag_role(RoleName="web", Tags=[{"Key": "kind", "Value": "staff"}])
    assert assume().listing(bucket) == "OK"
    actions = [WEB_IDENTITY, "sts:TagSession", "sts:SetSourceIdentity"]
    for missing in actions:
        retrust(api, provider, [action for action in actions if action != missing])
        assert error_of(assume, **claims) == "AccessDenied"
    values = {
        "aws:RequestTag/kind": "guest",
        "aws:TagKeys": "Kind",
        "aws:ResourceTag/kind": "staff",
        "iam:ResourceTag/kind": "staff",
        "sts:TransitiveTagKeys": "Kind",
        "sts:SourceIdentity": "desk",
        "sts:RoleSessionName": "web",
    }
    condition = {"StringEquals": values, "Null": {"sts:ExternalId": "true"}}
    retrust(api, provider, actions, Condition=condition)

    assert assume(**claims).listing(bucket) == "AccessDenied"


def test_malformed_tags_in_a_token_are_refused_and_not_dropped(api, assume, provider):
    retrust(api, provider, "sts:*")
    for wrong in (
        {TAGS: [{"principal_tags": {"kind": ["guest"]}}]},
        {TAGS: {"kind": ["guest"]}},
        {TAGS: {"principal_tags": {"kind": ["guest", "staff"]}}},
        {TAGS: {"principal_tags": {"kind": [7]}}},
        {TAGS: {"principal_tags": {"kind": ["\0"]}}},
        {TAGS: {"principal_tags": {"kind": ["a"]}}, f"{TAGS}/principal_tags/kind": "b"},
        {TAGS: {"transitive_tag_keys": ["kind"]}},
        {SOURCE_IDENTITY: "two words"},
    ):
        assert error_of(assume, **wrong) == "InvalidIdentityToken", wrong


def test_tokens_that_are_not_valid_are_refused(assume, issuer):
    for wrong in (
        {"aud": "another-app"},
        {"key": new_key("first")},
        {"key": new_key("unknown")},
        {"exp": None},
        {"nbf": 2**40},
        {"iss": 7},
        {"token": "not a token"},
        {"token": issuer.token().rpartition(".")[0] + "."},
    ):
        assert error_of(assume, **wrong) == "InvalidIdentityToken", wrong
    assert error_of(assume, exp=1) == "ExpiredTokenException"


def test_nothing_is_fetched_from_an_issuer_that_the_operator_does_not_allow(api, assume, issuer):
    with running_issuer() as stranger:
        api.post("iam/providers", {"url": stranger.url, "client_ids": ["app"]}, expect=201)
        issuer.metadata = {"jwks_uri": f"{stranger.url}/keys"}

        assert error_of(assume, token=stranger.token()) == "InvalidIdentityToken"
        assert error_of(assume) == "IDPCommunicationError"
        assert stranger.paths == []


def test_an_issuer_that_drips_its_answer_is_cut_off(assume, issuer, monkeypatch):
    monkeypatch.setattr(oidc, "TIMEOUT_S", 0.5)
    with dripping() as peer, override(oidc={"issuers": (peer.url,)}):
        assert error_of(assume, iss=peer.url) == "IDPCommunicationError"
        wait_until(lambda: not peer.connected())


def test_a_silent_issuer_holds_up_no_other(assume, issuer, monkeypatch):
    silent, release, waiting, discover = "https://silent.test", threading.Event(), [], oidc.discover

    def hang(name, **options):
        if name != silent:
            return discover(name, **options)
        waiting.append(name)
        release.wait()
        raise oidc.IDPCommunicationError()

    monkeypatch.setattr(oidc, "discover", hang)
    with override(oidc={"issuers": (issuer.url, silent)}), ThreadPoolExecutor(3) as clients:
        try:
            answers = [clients.submit(error_of, assume, iss=silent) for _ in range(3)]
            wait_until(lambda: len(waiting) == 3)
            assert assume()
        finally:
            release.set()
        assert {answer.result() for answer in answers} == {"IDPCommunicationError"}


def test_keys_are_cached_and_fetched_again_after_a_rotation(assume, issuer, bucket, monkeypatch):
    assume(), assume()
    assert issuer.paths.count("/realm/keys") == 1
    monkeypatch.setattr(oidc, "REFETCH_AFTER_S", 0)
    issuer.key = new_key("second")

    assert assume().listing(bucket) == "OK"


@pytest.mark.parametrize(("method", "body"), [("DELETE", b""), ("PATCH", {"client_ids": []})])
def test_sessions_end_with_their_provider_or_client_id(api, assume, provider, bucket, method, body):
    session = assume()
    assert session.listing(bucket) == "OK"
    api.request(method, f"iam/providers/{provider['id']}", body)

    assert session.listing(bucket) == "InvalidToken"


@pytest.fixture
def account(api, issuer):
    wanted = {"username": random_hex(12), "user": "root", "oidc_subject": issuer.subject}
    return api.post("console-accounts", wanted, expect=201).json()


def callback_for(client, target="/ui/buckets/"):
    to_issuer = client.get("/ui/login/oidc/", {"next": target})["Location"]
    return requests.get(to_issuer, allow_redirects=False, timeout=60).headers["Location"]


def is_logged_in(client):
    return client.get("/api/v1/me").status_code == 200


def test_a_linked_identity_is_logged_in_until_it_is_unlinked(api, account):
    client = Client()
    assert "single sign-on" in client.get("/ui/login/").text
    assert client.get(callback_for(client))["Location"] == "/ui/buckets/"
    assert client.get(callback_for(client, "//elsewhere.test/"))["Location"] == "/ui/"
    assert is_logged_in(client)

    api.patch(f"console-accounts/{account['id']}", {"oidc_subject": ""}, expect=200)

    assert not is_logged_in(client)
    assert "No console account" in client.get(callback_for(client)).text


@pytest.mark.parametrize("claims", [{"nonce": "old"}, {"aud": "app"}, {"sub": "stranger"}])
def test_a_token_for_another_log_in_is_refused(issuer, account, claims):
    client, issuer.claims = Client(), claims

    assert client.get(callback_for(client)).status_code in (400, 403)
    assert not is_logged_in(client)


def test_a_token_endpoint_that_drips_its_answer_is_cut_off(issuer, account, monkeypatch):
    with dripping() as peer, override(oidc={"extra_origins": (peer.url,)}):
        client, issuer.metadata = Client(), {"token_endpoint": f"{peer.url}/token"}
        callback = callback_for(client)
        monkeypatch.setattr(oidc, "TIMEOUT_S", 0.5)

        assert "did not confirm" in client.get(callback).text
        wait_until(lambda: not peer.connected())


def test_a_log_in_must_end_in_the_browser_that_started_it(account):
    client = Client()
    callback_for(client)

    assert client.get(callback_for(Client())).status_code == 403


def test_an_address_counts_only_if_the_issuer_verified_it(api, issuer, account):
    client, address = Client(), f"{issuer.subject}@example.com"
    with override(oidc={"login_claim": "email"}):
        api.patch(
            f"console-accounts/{account['id']}", {"oidc_subject": address.upper()}, expect=200
        )
        for is_verified in (False, True):
            issuer.claims = {"email": address, "email_verified": is_verified}
            client.get(callback_for(client))
            assert is_logged_in(client) == is_verified


def test_a_second_factor_is_still_asked_for(account):
    login, client = User.objects.get(username=account["username"]), Client()
    sealed = second_factor.new_key(login)
    code = f"{totp(b32decode(second_factor.setup_key(login, sealed))):06}"
    _, recovery_codes = second_factor.enable(login, sealed, code, "test")
    page = client.get(callback_for(client))["Location"]

    for given, expected in (("wrong", False), (recovery_codes[0], True)):
        client.post(page, {"code": given})
        assert is_logged_in(client) == expected


def test_an_operator_sets_up_a_required_second_factor_without_a_password(account, monkeypatch):
    User.objects.filter(username=account["username"]).update(is_superuser=True)
    client, setup = Client(), "/ui/account/two-factor/"
    with override(console={"require_second_factor": True}):
        client.get(callback_for(client))
        assert client.get("/ui/")["Location"] == setup
        key = b32decode(client.get(setup).context["key"])

        with monkeypatch.context() as later:
            later.setattr("objstore_api.dashboard.pages.oidc.PENDING_S", 0)
            refused = client.post(setup, {"do": "enable", "code": f"{totp(key):06}"})
            assert "password" in refused.context["form"].errors
        client.post(setup, {"do": "enable", "code": f"{totp(key):06}"})

        assert is_logged_in(client)
