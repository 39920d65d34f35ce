"""Tenants, users, credentials and jobs; nobody can create more rights than they have."""

import json
from datetime import timedelta
from io import StringIO

import pytest
from django.contrib.auth.models import User
from django.core.management import CommandError, call_command
from django.test import Client

from objstore_core.base import clock
from objstore_core.base.names import new_id
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.jobs.models import FeedCursor, Job
from objstore_core.tenants.models import AccessKey, ApiToken

TOKEN = {"name": "new", "scopes": ["admin"]}


@pytest.fixture
def login(api, settings):
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    return {"username": api.tenant.name, "password": "a long passphrase"}


def command(line):
    out = StringIO()
    call_command(*line.split(), "--json", stdout=out)
    return json.loads(out.getvalue())


def test_a_users_key_follows_its_policy_rotation_and_deletion(api, bucket):
    user = api.post("users", {"name": "app"}, expect=201).json()
    key = api.post("access-keys", {"user": "app"}, expect=201).json()

    def listing(key):
        api.signer = Signer(key["access_key"], key["secret_key"])
        return api.s3("GET", f"/{bucket}").status

    assert listing(key) == 403
    api.patch(f"users/{user['id']}", {"policy": {"Statment": []}}, expect=400)
    api.patch(f"users/{user['id']}", {"allow": ["read"]}, expect=200)
    assert listing(key) == 200
    successor = api.post(f"access-keys/{key['access_key']}/rotate").json()
    assert (listing(key), listing(successor)) == (403, 200)
    api.delete(f"users/{user['id']}", expect=204)
    assert listing(successor) == 403


def test_a_tenant_is_suspended_and_deleted_with_an_audit_trail(operator, api, bucket):
    path = f"tenants/{api.tenant.name}"
    operator.post("tenants", {"name": api.tenant.name}, expect=409)
    operator.delete(path, expect=409)
    api.delete(f"buckets/{bucket}", expect=204)
    operator.patch(path, {"suspended": True}, expect=200)
    api.get("users", expect=403)
    operator.delete(path, expect=204)
    api.get("users", expect=401)

    entries = operator.get("audit", actor=f"token:{operator.token.id}").json()["results"]
    assert [entry["action"] for entry in entries] == ["tenant.delete", "tenant.change"]


def test_nobody_creates_a_credential_above_their_own(api, login):
    user = api.new_user()
    user.post("tokens", TOKEN, expect=201)
    user.post("tokens", TOKEN | {"role": "tenant_admin"}, expect=403)
    user.post("tokens", TOKEN | {"user": "root"}, expect=404)
    user.patch(f"users/{user.user.id}", {"allow": ["admin"]}, expect=403)
    api.post("tokens", TOKEN | {"role": "operator"}, expect=403)
    api.post("console-accounts", login | {"user": "root", "role": "operator"}, expect=403)
    account = api.post("console-accounts", login | {"user": "root"}).json()
    api.patch(f"console-accounts/{account['id']}", {"role": "operator"}, expect=403)


def test_an_admin_cannot_touch_operators_within_its_tenant(api, login):
    operator = api.new_user(role="operator")
    account = operator.post("console-accounts", login | {"user": "root", "role": "operator"}).json()

    api.delete(f"tokens/{operator.token.id}", expect=404)
    api.patch(f"users/{operator.user.id}", {"suspended": True}, expect=403)
    api.patch(f"console-accounts/{account['id']}", {"password": "taken over now"}, expect=404)


def test_nothing_outlives_the_token_that_created_it(operator, login):
    end = clock.now() + timedelta(hours=1)
    brief = operator.new_token(expires_at=end)
    token = brief.post("tokens", TOKEN | {"expires_at": "2999-01-01T00:00:00Z"}).json()

    assert ApiToken.objects.get(pk=token["id"]).expires_at == end
    for made in (
        brief.post("access-keys"),
        brief.post(f"access-keys/{brief.signer.access_key}/rotate"),
        brief.post("tenants", {"name": "brief"}),
    ):
        assert AccessKey.objects.get(pk=made.json()["access_key"]).expires_at == end
    brief.post("console-accounts", login | {"user": "root"}, expect=403)


def test_a_session_needs_csrf_and_ends_with_its_password(api, bucket, login):
    account = api.post("console-accounts", login | {"user": "root"}, expect=201).json()
    browser, path = Client(enforce_csrf_checks=True), f"/buckets/{bucket}/objects/key"
    assert browser.post("/api/v1/session", login, "application/json").status_code == 403
    csrf = browser.get("/api/v1/session").json()["csrf_token"]
    session = browser.post("/api/v1/session", login, "application/json", HTTP_X_CSRFTOKEN=csrf)

    assert browser.put(path, b"x").status_code == 403
    assert browser.put(path, b"x", HTTP_X_CSRFTOKEN=session.json()["csrf_token"]).status_code == 200
    assert browser.get("/admin/").status_code == 302
    api.patch(f"console-accounts/{account['id']}", {"password": "another passphrase"}, expect=200)
    assert browser.get(path).status_code == 401


def test_failed_logins_lock_the_account(api, login, settings):
    settings.AXES_FAILURE_LIMIT = 2
    api.post("console-accounts", login | {"user": "root"}, expect=201)
    browser, wrong = Client(REMOTE_ADDR="192.0.2.1"), login | {"password": "wrong"}
    answers = [
        browser.post("/api/v1/session", one, "application/json") for one in (wrong, wrong, login)
    ]

    assert [answer.json()["status"] for answer in answers] == [401, 429, 429]


def test_of_admin_users_only_superusers_are_operators(api):
    browser = Client()
    browser.force_login(User.objects.create(username="staff", is_staff=True))
    assert browser.get("/api/v1/nodes").status_code == 403
    User.objects.filter(username="staff").update(is_superuser=True)
    assert browser.get("/api/v1/nodes").status_code == 200

    browser.post("/admin/tenants/apitoken/", {"action": "revoke", "_selected_action": api.token.id})
    api.get("me", expect=401)


def test_usage_includes_the_latest_write(api, versioned):
    for body in (b"abc", b"de"):
        api.put(f"buckets/{versioned}/objects/key", body)
    expected = {"bytes": 5, "objects": 1, "versions": 2}

    assert api.get(f"buckets/{versioned}/usage").json() == expected
    assert api.get(f"tenants/{api.tenant.name}/usage").json() == expected
    assert api.get("usage").json()["results"][0].items() >= expected.items()


def test_explain_names_the_deciding_statement(api, other, bucket):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "*"}
    statement["Condition"] = {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}
    api.put(f"buckets/{bucket}/policy", {"Statement": [statement]}, expect=200)
    asked = {"anonymous": True, "action": "GetObject", "bucket": bucket, "key": "key"}

    assert not api.post("explain", asked).json()["allowed"]
    inside = api.post("explain", asked | {"conditions": {"aws:SourceIp": "10.1.1.1"}}).json()
    assert (inside["allowed"], inside["statement"]) == (True, statement)
    other.post("explain", asked, expect=403)


def test_jobs_and_feed_cursors_are_controlled(operator):
    job = Job.objects.create(family="usage", key="test")
    assert operator.post(f"jobs/{job.id}/pause").json()["state"] == "paused"
    operator.post(f"jobs/{job.id}/pause", expect=409)
    operator.post(f"jobs/{job.id}/cancel", expect=200)
    assert operator.get("jobs", state="cancelled").json()["results"][0]["id"] == str(job.id)
    change = {"paused": True, "interval_s": 7}
    assert operator.patch("job-types/usage", change).json().items() >= change.items()

    FeedCursor.objects.create(name="one", state="active", generation=new_id(), xid=0, change_id=0)
    operator.post("feed-cursors/one/resync", expect=204)
    assert operator.get("feed-cursors").json()["results"][0]["state"] == "expired"
    operator.delete("feed-cursors/one", expect=204)


def test_the_token_and_bucket_commands(api):
    tenant = f"--tenant {api.tenant.name}"
    command(f"bucket create made {tenant}")
    token = command(f"token create ci {tenant} --scopes read,write --buckets made --expires-s 600")
    limited = api.new_token()
    limited.secret = token["token"]

    limited.put("buckets/made/objects/key", expect=200)
    limited.delete("buckets/made/objects/key", expect=403)
    assert token["token"] not in str(command(f"token list {tenant}"))
    command(f"token revoke {token['id']}")
    limited.get("me", expect=401)
    with pytest.raises(CommandError, match="not empty"):
        command("bucket delete made")
    api.delete("buckets/made/objects/key")
    command("bucket delete made")
    api.get("buckets/made", expect=404)
