"""Requests that MinIO accepts, and that its users therefore send."""

from urllib.parse import quote, urlsplit

import pytest
from botocore.auth import HmacV1Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from django.contrib.auth.models import User
from django.test import Client, override_settings
from django.urls import reverse

from objstore_core.base.config import override
from objstore_core.base.errors import ValidationError
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.tenants import credentials
from tests.support.asgi import ENDPOINT
from tests.support.in_process import boto
from tests.support.in_process.fixtures import *  # noqa: F403
from tests.support.in_process.site import Site
from tests.support.raw_asgi import plain

ORIGIN = "https://app.shop.test"
ALLOW_ORIGIN = b"access-control-allow-origin"


def target_of(url):
    return urlsplit(url)._replace(scheme="", netloc="").geturl()


@pytest.mark.parametrize("space", ["\u202f", "\u00a0", " \u3000"])
def test_a_signed_header_keeps_its_unicode_spaces(s3, bucket, space):
    value = f'attachment; filename="Voilà 9.41{space}AM.png"'
    s3.put_object(Bucket=bucket, Key="a", Body=b"x", ContentDisposition=value)
    stored = s3.head_object(Bucket=bucket, Key="a")["ContentDisposition"]
    assert stored.encode("latin-1").decode() == value


@pytest.mark.parametrize(
    ("name", "signed", "sent", "status"),
    [
        ("if-none-match", "*", "*\u202f", 403),
        ("if-none-match", '"a", "b"', '"a",\u202f"b"', 403),
        ("content-type", "image/png", "\u202fimage/png", 403),
        ("x-amz-meta-title", "a", "a\u202f", 200),
    ],
)
def test_a_unicode_space_lifts_no_signed_restriction(api, bucket, name, signed, sent, status):
    url = api.signer.presign("PUT", f"{ENDPOINT}/{bucket}/a", expires_s=600, headers={name: signed})
    request = plain("PUT", target_of(url), b"data").with_header(name.encode(), sent.encode())
    assert api.site.send_s3(request).status == status


@pytest.mark.parametrize(("name", "status"), [("expect", 200), ("content-type", 403)])
def test_a_proxy_may_drop_no_signed_header_but_expect(api, bucket, name, status):
    signed = {name: "100-continue"}
    url = api.signer.presign("PUT", f"{ENDPOINT}/{bucket}/a", expires_s=600, headers=signed)
    assert api.site.send_s3(plain("PUT", target_of(url), b"data")).status == status


@pytest.mark.parametrize(("signed", "status"), [("identity", 200), ("br", 403)])
def test_a_proxy_may_replace_a_signed_identity_encoding(api, bucket, signed, status):
    headers = {"accept-encoding": signed, "expect": "100-continue"}
    url = api.signer.presign("PUT", f"{ENDPOINT}/{bucket}/a", expires_s=600, headers=headers)
    request = plain("PUT", target_of(url), b"data").with_header(b"accept-encoding", b"gzip, br")
    assert api.site.send_s3(request).status == status


def test_only_a_browser_is_sent_to_the_dashboard(api, bucket):
    def statuses(agent):
        requests = (plain("GET", path) for path in ("/", "/login", "/browser/", f"/{bucket}"))
        wanting = (one.with_header(b"accept", b"text/html,*/*") for one in requests)
        return [api.site.send_s3(one.with_header(b"user-agent", agent)).status for one in wanting]

    assert statuses(b"Mozilla/5.0") == [307, 307, 307, 403]
    assert statuses(b"Java/17") == [403, 404, 404, 403]


def test_a_put_without_a_length_is_empty_only_under_the_setting(api, s3, bucket):
    url = api.signer.presign("PUT", f"{ENDPOINT}/{bucket}/a", expires_s=600)
    request = plain("PUT", target_of(url)).without_header(b"content-length")
    assert api.site.send_s3(request).status == 411
    with override(s3={"empty_put_without_length": True}):
        assert Site(api.site.store).send_s3(request).status == 200
    assert boto.read(s3, bucket, "a") == b""


def test_an_allowed_host_may_have_an_underscore(api):
    with override_settings(ALLOWED_HOSTS=["object_store"]):
        api.get("buckets", headers={"Host": "object_store:9001"}, expect=200)
        api.get("buckets", headers={"Host": "other_store:9001"}, expect=400)


def test_default_origins_apply_until_a_bucket_has_rules(api, bucket):
    def preflight(origin, path=f"/{bucket}/a"):
        headers = {"origin": origin, "access-control-request-method": "PUT"}
        return api.site.send_s3(plain("OPTIONS", path, b"", headers)).status

    assert preflight(ORIGIN) == 403
    with override(s3={"default_cors_origins": ("https://*.shop.test", "http://[::1]:300?")}):
        assert preflight(ORIGIN) == preflight("http://[::1]:3000") == 200
        assert preflight(ORIGIN, "/") == preflight(ORIGIN, "/not-created-yet") == 200
        assert preflight(f"{ORIGIN}.other.test") == 403
        headers = dict(api.s3("PUT", f"/{bucket}/a", b"x", {"origin": ORIGIN}).headers)
        assert headers[ALLOW_ORIGIN] == ORIGIN.encode()
        assert b"ETag" in headers[b"access-control-expose-headers"]
        anonymous = Site(api.site.store).send_s3(plain("GET", f"/{bucket}/a"))
        assert (anonymous.status, anonymous["vary"]) == (403, "Origin")

        rule = {"allowed_origins": ["https://only.test"], "allowed_methods": ["PUT"]}
        api.put(f"buckets/{bucket}/cors", {"rules": [rule]}, expect=200)
        assert preflight(ORIGIN) == 403


@pytest.mark.parametrize(
    ("body", "form"),
    [
        ("value,end,from\n1,2,3\n", {"CSV": {"FileHeaderInfo": "USE"}}),
        ('{"value": 1, "end": 2, "from": 3}', {"JSON": {"Type": "LINES"}}),
        (
            '{"s3object": {"value": 1}, "value": 9, "end": 2, "from": 3}',
            {"JSON": {"Type": "LINES"}},
        ),
    ],
)
def test_select_takes_the_table_beside_its_alias_and_keywords_after_a_dot(s3, bucket, body, form):
    s3.put_object(Bucket=bucket, Key="a", Body=body.encode())
    events = s3.select_object_content(
        Bucket=bucket,
        Key="a",
        Expression="SELECT S3Object.value, s.END, s.from FROM S3Object s",
        ExpressionType="SQL",
        InputSerialization=form,
        OutputSerialization={"CSV": {}},
    )["Payload"]
    assert [one["Records"]["Payload"] for one in events if "Records" in one] == [b"1,2,3\n"]


@pytest.fixture(params=["/Zk3//qT8+vW/", "jürgen: 100%?#$"])
def root_key(api, request):
    with override(cluster={"access_key": request.param}):
        yield credentials.add_key(api.user, key_id=request.param)
    api.user.keys.all().delete()


def test_any_root_key_signs_in_every_form(api, bucket, root_key, monkeypatch):
    pair, url = (root_key.access_key, root_key.secret_key), f"{ENDPOINT}/{bucket}/a"
    monkeypatch.setattr(credentials, "add_key", lambda user: root_key)
    s3 = boto.boto_client(api)

    assert api.site.send_s3(boto.posted_form(s3, bucket, "a", "text")).status == 204
    assert boto.read(s3, bucket, "a") == b"text"
    v2_url = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "a"})
    for presigned in (v2_url, Signer(*pair).presign("GET", url, expires_s=600)):
        assert api.site.send_s3(plain("GET", target_of(presigned))).body == b"text"
    HmacV1Auth(Credentials(*pair)).add_auth(v2 := AWSRequest("GET", url))
    request = plain("GET", f"/{bucket}/a", b"", {"date": v2.headers["Date"]})
    request = request.with_header(b"authorization", v2.headers["Authorization"].encode())
    assert api.site.send_s3(request).body == b"text"
    s3.meta.events.register_first("choose-signer.s3", lambda **_: "s3v4-presign-post")
    form = boto.posted_form(s3, bucket, "b", "text")
    assert b"x-amz-credential" in form.body
    assert api.site.send_s3(form).status == 204


def test_any_root_key_logs_in_and_is_managed(api, root_key):
    name = root_key.access_key
    path = f"access-keys/{quote(name, safe='')}"
    for spelling in (path, f"{path}/"):
        assert api.get(spelling, expect=200).json()["access_key"] == name
    api.patch(f"{path}/limits/", {"rate_limit": 5}, expect=200)

    User.objects.create_superuser(name, password="password")
    browser = Client()
    assert browser.post("/ui/login/", {"username": name, "password": "password"}).status_code == 302
    with override(cluster={"tenant": api.tenant.name}):
        assert browser.get(reverse("ui:keys")).status_code == 200
        for page in ("name", "limits", "edit"):
            assert browser.get(reverse(f"ui:keys_{page}", args=[name])).status_code == 200
        browser.post(reverse("ui:keys"), {"do": "disable", "item": name})
    assert not api.get(path).json()["enabled"]
    api.post(f"{path}/rotate", expect=201)
    api.delete(path, expect=204)


@pytest.mark.parametrize("name", ["session:abc", "system:", "one,two", "line\nbreak"])
def test_a_root_key_that_would_be_misread_is_refused(api, name):
    with override(cluster={"access_key": name}), pytest.raises(ValidationError):
        credentials.add_key(api.user, key_id=name)
