"""Why a request failed, who may see that, and the live view."""

import html
import json
import re

import pytest

from objstore_core.base.signing.sigv4_client import Signer
from objstore_features.activity import live, watches
from objstore_features.activity.models import FailedRequest, RequestWatch
from tests.support.console import opened
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import allow
from tests.support.raw_asgi import in_header, plain

DENY = allow("PutObject", Effect="Deny", Sid="Frozen")
DOCUMENT = {"Version": "2012-10-17", "Statement": [allow("GetObject"), DENY]}


def last_failure(api):
    api.site.flush_activity()
    row = FailedRequest.objects.filter(tenant_id=api.tenant.id).latest("pk")
    return f"/ui/requests/failed/{row.pk}/"


def deny_in_bucket(api, bucket):
    api.put(f"buckets/{bucket}/policy", {"Statement": DENY | {"Principal": "*"}}, expect=200)


@pytest.mark.parametrize("place", ["bucket", "base", "inline", "group", "managed"])
def test_a_denial_links_to_the_lines_of_its_statement(api, operator, bucket, place):
    user = api.new_user(allow("*"))
    changes = {"base": {"policy": DOCUMENT}, "inline": {"inline_policies": {"p": DOCUMENT}}}
    if place == "bucket":
        deny_in_bucket(api, bucket)
    elif place == "group":
        api.post("iam/groups", {"name": "g", "members": [user.user.name], **changes["inline"]})
    else:
        arn = api.post("iam/policies", {"name": "p", "document": DOCUMENT}).json()["arn"]
        api.patch(f"users/{user.user.pk}", changes.get(place, {"attached_policies": [arn]}))
    assert b"Frozen" not in user.s3("PUT", f"/{bucket}/a", b"x").body

    for ui in map(logged_in, (api, operator)):
        page = ui.get(last_failure(api))
        assert f"<strong>{user.user.name}</strong> needed <strong>s3:PutObject" in page.text
        link = page.context["denial"]["links"]["Open this statement"]
        url, field, first, last = re.fullmatch(r"(.*)#(\w+):(\d+)-(\d+)", link).groups()
        lines = opened(ui, url)[field][0].split("\n")[int(first) : int(last)]
        assert json.loads("{" + "".join(lines)).items() >= DENY.items()
    assert last_failure(api) in ui.get("/ui/access/failures/", {"q": user.user.name}).text


def test_a_statement_is_shown_only_to_those_who_may_read_it(api, other, bucket):
    deny_in_bucket(api, bucket)
    for caller in (api, other):
        caller.s3("PUT", f"/{bucket}/a", b"x")
    assert "Frozen" not in logged_in(other).get(last_failure(other)).text
    assert "Frozen" not in logged_in(other).get("/ui/access/failures/").text
    assert logged_in(other).get(last_failure(api)).status_code == 404
    assert "Frozen" not in logged_in(api.new_user(role="tenant_admin")).get(last_failure(api)).text
    api.delete(f"buckets/{bucket}/policy")
    assert "no longer in the policy" in logged_in(api).get(last_failure(api)).text


def test_a_missing_allow_and_a_disabled_key_are_named(site, api, bucket):
    ui, user = logged_in(api), api.new_user()
    site.send_s3(plain("GET", f"/{bucket}/a"))
    assert "An anonymous caller needed" in ui.get(last_failure(api)).text
    user.s3("GET", f"/{bucket}")
    assert f"/ui/access/users/{user.user.pk}/edit/" in ui.get(last_failure(api)).text
    api.patch(f"access-keys/{user.key.access_key}", {"enabled": False})
    user.s3("GET", "/")
    assert "The key is disabled" in ui.get(last_failure(api)).text


def test_a_wrong_signature_is_compared_without_storing_credentials(site, api, bucket):
    headers = {"x-amz-server-side-encryption-customer-key": "hunter2="}
    signer = Signer(api.key.access_key, "a-wrong-secret")
    refused = site.send_s3(in_header(signer, "GET", f"/{bucket}/a%20b?token=hunter2", b"", headers))
    signed = re.search("<CanonicalRequest>(.*?)<", html.unescape(refused.body.decode()), re.S)[1]
    ui, url = logged_in(api), last_failure(api)
    assert not FailedRequest.objects.filter(explanation__contains="hunter2").exists()

    def differing(pasted):
        return [one.part for one in ui.post(url, {"pasted": pasted}).context["differences"]]

    log = f"DEBUG CanonicalRequest:\n{signed}\nDEBUG StringToSign:\nAWS4-HMAC-SHA256\n"
    assert differing((log.replace("GET", "PUT") + log).replace("\n", "\r\n")) == []
    assert differing(json.dumps({"canonical": signed})) == []
    assert differing(signed.replace("%20", "+")) == ["Path"]
    assert differing(signed.replace("host:", "host:cdn.")) == ["Header host"]
    assert differing(signed.replace("=hunter2", "=other")) == ["Query string"]
    assert "No canonical request" in ui.post(url, {"pasted": "hello"}).text


def test_the_live_view_shows_a_tenants_latest_matching_requests(
    site, api, other, operator, bucket, monkeypatch
):
    monkeypatch.setattr(live, "SHOWN_REQUESTS", 3)
    RequestWatch.objects.all().delete()
    api.s3("GET", f"/{bucket}/unwatched")
    site.publish_live_requests()

    def shown(viewer, term=""):
        rows = logged_in(viewer).get("/ui/requests/", {"q": term}).context["results"]
        return "".join(row["path"].rpartition("/")[2] for row in rows)

    views = [(api, ""), (api, "putobject 200"), (other, ""), (operator, "")]
    assert [shown(*view) for view in views] == [""] * 4
    api.s3("PUT", f"/{bucket}/a", b"x")
    for key in "bcde":
        api.s3("GET", f"/{bucket}/{key}")
    site.publish_live_requests()
    site.send_s3(plain("GET", f"/{bucket}/f"))
    other.s3("GET", f"/{other.new_bucket()}/g")
    site.publish_live_requests()
    assert [shown(*view) for view in views] == ["fed", "a", "g", "gfe"]


def test_watches_are_bounded_and_end(api):
    for term in "abcdef":
        watches.watch(api.tenant.id, term)
    own = RequestWatch.objects.filter(tenant_id=api.tenant.id)
    assert sorted(one.term for one in own) == list("cdef")
    own.update(expires_at="2001-01-01T00:00Z")
    watches.expire()
    assert not own.exists()


def test_a_refused_listing_names_its_prefix(api, bucket):
    user = api.new_user(allow("ListBucket", Condition={"StringLike": {"s3:prefix": "app/*"}}))
    for query, asked in (("?prefix=app", "the prefix 'app'."), ("", "the whole bucket.")):
        user.s3("GET", f"/{bucket}{query}")
        assert logged_in(api).get(last_failure(api)).context["denial"]["reason"].endswith(asked)


def test_failed_sts_requests_are_explained_to_the_keys_tenant(site, api):
    key = api.new_user().key
    body = (
        b"Action=AssumeRole&Version=2011-06-15&RoleSessionName=ab&RoleArn=arn:aws:iam::t:role/none"
    )
    headers = {"content-type": "application/x-www-form-urlencoded"}
    for secret, shown in (
        ("a-wrong-secret", "Canonical request"),
        (key.secret_key, "trust policy"),
    ):
        signer = Signer(key.access_key, secret, service="sts")
        site.send_s3(in_header(signer, "POST", "/", body, headers))
        assert shown in logged_in(api).get(last_failure(api)).text


def test_a_deny_in_a_trust_policy_is_shown_only_within_its_tenant(site, api, other):
    deny = {"Sid": "Closed", "Effect": "Deny", "Principal": "*", "Action": "sts:AssumeRole"}
    role = api.post("iam/roles", {"name": "r", "trust_policy": {"Statement": deny}}).json()
    body = f"Action=AssumeRole&Version=2011-06-15&RoleSessionName=ab&RoleArn={role['arn']}".encode()
    headers = {"content-type": "application/x-www-form-urlencoded"}
    for key in (api.new_user().key, other.new_user().key):
        signer = Signer(key.access_key, key.secret_key, service="sts")
        site.send_s3(in_header(signer, "POST", "/", body, headers))
    assert f"{role['id']}/edit/#trust_policy:" in logged_in(api).get(last_failure(api)).text
    assert "Closed" not in logged_in(other).get(last_failure(other)).text
