"""Caches that know nothing of the store keep public objects, and no private response."""

import base64
import hashlib
from datetime import timedelta
from urllib.parse import urlsplit

import pytest

from objstore_core.base import clock
from objstore_features.cdn.cacheability import NOT_SHARED
from tests.objstore_features.cdn import programs
from tests.objstore_features.cdn.support import fetch, publish, set_policy, statement
from tests.support.raw_asgi import plain

LIFETIMES = [None, "max-age=600", "public, s-maxage=600"]


@pytest.fixture(scope="module", params=["varnish", "nginx"])
def port(request, store_port, tmp_path_factory):
    directory = tmp_path_factory.mktemp("stock")
    with programs.running(request.param, directory, store_port.server_port, is_stock=True) as port:
        yield port


def put(s3, bucket, control, **more):
    more |= {"CacheControl": control} if control else {}
    s3.put_object(Bucket=bucket, Key="k", Body=b"private", **more)


@pytest.mark.parametrize("control", LIFETIMES)
@pytest.mark.parametrize("query", ["", "?response-cache-control=public%2C%20max-age%3D600"])
def test_a_presigned_url_ends_when_it_expires(port, api, s3, bucket, control, query, monkeypatch):
    put(s3, bucket, control)
    url = urlsplit(api.signer.presign("GET", f"http://s3.test/{bucket}/k{query}", expires_s=60))
    target, host = f"{url.path}?{url.query}", {"Host": url.netloc}
    answer = fetch(port, target, host)
    assert answer.body == b"private"
    assert answer.headers["cache-control"] == ("public, max-age=600" if query else control)

    later = clock.now() + timedelta(seconds=61)
    monkeypatch.setattr(clock, "timestamp", later.timestamp)
    assert fetch(port, target, host).status == 403


@pytest.mark.parametrize("control", LIFETIMES)
def test_a_signed_read_is_not_given_to_an_anonymous_client(port, api, s3, bucket, control):
    put(s3, bucket, control)
    signed = api.signer.headers("GET", f"http://s3.test/{bucket}/k")
    assert fetch(port, f"/{bucket}/k", signed).body == b"private"
    assert fetch(port, f"/{bucket}/k", {"Host": "s3.test"}).status == 403


@pytest.mark.parametrize("is_website", [False, True])
def test_a_read_that_a_condition_allowed_is_not_shared(port, s3, bucket, is_website):
    put(s3, bucket, "public, max-age=600")
    publish(s3, bucket, Condition={"StringEquals": {"aws:Referer": "https://ours.test/"}})
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "i"}})
    target = "/k" if is_website else f"/{bucket}/k"
    host = {"Host": f"{bucket}.s3-website.localhost" if is_website else "s3.test"}
    assert fetch(port, target, host | {"Referer": "https://ours.test/"}).body == b"private"
    assert fetch(port, target, host).status == 403


def test_a_public_object_is_still_cached(port, store_port, s3, bucket):
    put(s3, bucket, "max-age=600")
    publish(s3, bucket)
    assert [fetch(port, f"/{bucket}/k").status for _ in range(3)] == [200] * 3
    assert sum(bucket in call.target for call in store_port.calls) == 1


def is_shared(answer):
    names = {name.decode().lower() for name, _ in answer.headers}
    assert answer.status in (200, 304)
    assert names >= set(NOT_SHARED) or names.isdisjoint(NOT_SHARED)
    return names.isdisjoint(NOT_SHARED)


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ({"NotIpAddress": {"aws:SourceIp": "0.0.0.0/0"}}, False),
        ({"DateGreaterThan": {"aws:CurrentTime": "2140-01-01T00:00:00Z"}}, False),
        ({"Bool": {"aws:SecureTransport": "true"}}, False),
        ({"StringEquals": {"aws:UserAgent": "robot"}}, False),
        ({"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}}, True),
    ],
)
def test_a_deny_that_could_apply_to_another_request_counts(site, s3, bucket, condition, expected):
    put(s3, bucket, None)
    set_policy(s3, bucket, statement(bucket), statement(bucket, "Deny", Condition=condition))
    for headers in ({}, {"if-none-match": "*"}):
        assert is_shared(site.send_s3(plain("GET", f"/{bucket}/k", headers=headers))) is expected


def test_a_public_object_that_needs_a_customer_key_is_not_shared(site, api, s3, bucket):
    key, prefix = b"k" * 32, "x-amz-server-side-encryption-customer-"
    headers = {
        f"{prefix}algorithm": "AES256",
        f"{prefix}key": base64.b64encode(key).decode(),
        f"{prefix}key-md5": base64.b64encode(hashlib.md5(key).digest()).decode(),
    }
    assert api.s3("PUT", f"/{bucket}/k", b"private", headers).status == 200
    publish(s3, bucket)
    assert not is_shared(site.send_s3(plain("GET", f"/{bucket}/k", headers=headers)))


def test_rest_and_swift_downloads_are_not_shared_unless_public(site, api, s3, bucket):
    put(s3, bucket, "public, max-age=600")
    download = api.get(f"buckets/{bucket}/objects/k", expect=200)
    assert download["cache-control"] == "public, max-age=600"
    assert {name: download[name] for name in NOT_SHARED} == NOT_SHARED
    assert not is_shared(api.swift("GET", f"/{bucket}/k"))

    for acl, expected in ((".r:ours.test", False), (".r:*,.r:-theirs.test", False), (".r:*", True)):
        api.swift("POST", f"/{bucket}", headers={"x-container-read": acl}, expect=204)
        path, referer = f"{api.swift_account}/{bucket}/k", {"referer": "https://ours.test/"}
        assert is_shared(site.swift("GET", path, headers=referer)) is expected
