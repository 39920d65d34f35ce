"""Presigned URLs, alone and for the parts of a concurrent upload."""

from datetime import datetime, timedelta
from urllib.parse import urlsplit

import pytest

from objects.services.presign import public_endpoint
from objstore_core.base import clock
from objstore_core.base.config import override
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.tenants.models import AccountUser, ApiToken
from objstore_core.tenants.principal import token_credential
from tests.support.in_process.objects import allow, contents, put
from tests.support.raw_asgi import in_header, plain, presigned

CHUNK = 5 << 20


def use(site, method, url, body=b"", headers=None):
    parts = urlsplit(url)
    sent = {"host": parts.netloc, **(headers or {})}
    return site.send_s3(plain(method, f"{parts.path}?{parts.query}", body, sent))


def presign(api, bucket, key, expect=200, **more):
    return api.post("/presign", {"bucket": bucket, "key": key, **more}, expect=expect).json()


def test_a_url_allows_one_operation_on_one_key(site, api, versioned):
    key = "a b/ü+%?#&.txt"
    first = put(api, versioned, key, "old")
    upload = presign(api, versioned, key, operation="put", content_type="text/plain")
    assert use(site, "PUT", upload["url"], b"new", upload["headers"]).status == 200
    for more in ({"content-type": "text/html"}, {"x-amz-acl": "public-read"}):
        assert use(site, "PUT", upload["url"], b"bad", upload["headers"] | more).status == 403

    url = presign(api, versioned, key)["url"]
    assert use(site, "GET", url).body == b"new"
    assert use(site, "DELETE", url).status == 403
    assert use(site, "GET", f"{url}&versionId={first}").status == 403
    assert use(site, "GET", presign(api, versioned, key, version_id=first)["url"]).body == b"old"


@pytest.mark.parametrize(
    ("of_token", "of_user"),
    [
        ({"revoked": True}, {}),
        ({"scopes": ["write"]}, {}),
        ({}, {"suspended": True}),
        ({}, {"policy": {"Version": "2012-10-17", "Statement": []}}),
    ],
)
def test_a_url_ends_with_its_requesters_access(site, api, bucket, of_token, of_user):
    put(api, bucket, "key")
    user = api.new_user(allow("GetObject"))
    url = presign(user, bucket, "key")["url"]
    assert use(site, "GET", url).status == 200

    ApiToken.objects.filter(pk=user.token.pk).update(**of_token)
    AccountUser.objects.filter(pk=user.user.pk).update(**of_user)
    assert use(site, "GET", url).status == 403


def test_a_url_is_limited_like_its_token(api, other, bucket):
    reader = api.new_token(scopes=["read"], expires_at=clock.now() + timedelta(minutes=10))

    expires_at = datetime.fromisoformat(presign(reader, bucket, "key")["expires_at"])
    assert expires_at <= reader.token.expires_at
    presign(reader, bucket, "key", operation="PUT", expect=403)
    presign(other, bucket, "key", expect=403)


@pytest.mark.parametrize("sign", [presigned, in_header])
def test_the_credential_in_a_url_is_not_enough_to_sign(site, api, bucket, sign):
    signer = Signer(token_credential(api.token.id, api.user.id), "")
    assert site.send_s3(sign(signer, "GET", f"/{bucket}")).status == 403


def test_urls_name_an_address_that_clients_reach():
    for settings, expected in (
        ({"url": "https://S3.example.org:443"}, "https://s3.example.org"),
        ({"host": "0.0.0.0", "port": 9000}, "http://store.example.org:9000"),
        ({"host": "::1", "port": 80}, "http://[::1]"),
    ):
        with override(s3=settings):
            assert public_endpoint("store.example.org") == expected


def test_an_interrupted_upload_resumes(site, api, other, bucket):
    user = api.new_user(allow("PutObject"))
    asked = {"bucket": bucket, "key": "big", "total_size": CHUNK + 3, "chunk_size": CHUNK}
    upload = user.post("/concurrent-upload/initiate", asked, expect=200).json()
    path, last = f"uploads/{upload['upload_id']}", upload["parts"][1]
    assert (last["offset"], last["size"]) == (CHUNK, 3)
    assert use(site, "PUT", last["url"], b"too long").status == 403
    assert use(site, "PUT", last["url"], b"end").status == 200

    assert user.get(path).json()["uploaded_bytes"] == 3
    assert user.post(f"{path}/complete").json()["code"] == "InvalidPart"
    for method, end in (("GET", ""), ("DELETE", ""), ("POST", "/resume"), ("POST", "/complete")):
        other.request(method, path + end, expect=403)
    (missing,) = user.post(f"{path}/resume").json()["parts"]
    use(site, "PUT", missing["url"], b"x" * CHUNK)

    completed = user.post(f"{path}/complete", expect=200).json()
    assert user.post(f"{path}/complete").json() == completed
    assert user.get(path).json()["state"] == "completed"
    assert contents(api, bucket) == {"big": "x" * CHUNK + "end"}


def test_the_largest_upload_gets_chunks_that_fit_and_can_be_aborted(api, bucket):
    asked = {"bucket": bucket, "key": "big", "total_size": 5 << 40}
    refused = api.post("uploads", asked | {"chunk_size": CHUNK}, expect=400).json()
    assert refused["errors"][0]["field"] == "chunk_size"

    upload = api.post("uploads", asked).json()
    assert (upload["total_parts"], len(upload["parts"])) == (10_000, 1000)
    api.delete(f"uploads/{upload['upload_id']}", expect=204)
    api.get(f"uploads/{upload['upload_id']}", expect=404)


def test_a_conditional_completion_keeps_an_object_that_arrived_meanwhile(api, bucket):
    started = api.post("uploads", {"bucket": bucket, "key": "a", "total_size": 3}).json()
    path, vacant = f"uploads/{started['upload_id']}", {"If-None-Match": "*"}
    api.put(f"{path}/parts/1", b"abc", expect=204)
    api.put(f"buckets/{bucket}/objects/a", b"arrived")

    api.post(f"{path}/complete", headers=vacant, expect=412)
    assert contents(api, bucket) == {"a": "arrived"}

    api.delete(f"buckets/{bucket}/objects/a")
    for _ in range(2):
        api.post(f"{path}/complete", headers=vacant, expect=200)
    assert contents(api, bucket) == {"a": "abc"}
