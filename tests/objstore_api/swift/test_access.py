"""Tokens, container ACLs and temporary URLs give no more than the store's policies allow."""

import time
from unittest.mock import patch

import pytest

from objstore_core.base import clock
from objstore_core.tenants.models import AccessKey
from tests.objstore_api.swift.steps import deny, temp_url
from tests.support.in_process.aws import allow
from tests.support.in_process.boto import read
from tests.support.raw_asgi import plain

BLOCKS = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")


@pytest.fixture
def path(api, bucket):
    api.swift("PUT", f"/{bucket}/k", b"data", expect=201)
    return f"/{bucket}/k"


def set_acl(api, bucket, expect=204, **acls):
    headers = {f"x-container-{kind}": acl for kind, acl in acls.items()}
    api.swift("POST", f"/{bucket}", headers=headers, expect=expect)


def end_key(user, how):
    key = AccessKey.objects.filter(id=user.key.access_key)
    if how == "deleted":
        key.delete()
    else:
        key.update(**{"enabled": False} if how == "disabled" else {"expires_at": clock.now()})


def test_logging_in_needs_an_access_key_and_its_secret(site, api):
    token = f"token:{api.token.id}:{api.user.id}"
    for user, key in (
        (api.key.access_key, "wrong"),
        (api.key.access_key, ""),
        (token, ""),
        ("", ""),
    ):
        site.swift(
            "GET", "/auth/v1.0", headers={"x-auth-user": user, "x-auth-key": key}, expect=401
        )
    login = {"x-auth-user": f"any:{api.key.access_key}", "x-auth-key": api.key.secret_key}
    assert site.swift("GET", "/auth/v1.0", headers=login)["x-storage-url"].endswith(
        api.swift_account
    )


@pytest.mark.parametrize("how", ["disabled", "deleted", "expired"])
def test_tokens_and_temporary_urls_end_with_their_key(site, api, path, how):
    api.swift("POST", headers={"x-account-meta-temp-url-key": "secret"}, expect=204)
    url = temp_url(api, "GET", path, "secret")
    assert site.swift("GET", url).body == b"data"
    end_key(api, how)
    api.swift("GET", path, expect=401)
    site.swift("GET", url, expect=401)


def test_a_token_expires_and_cannot_be_given_to_another_key(site, api, other):
    forged = api.swift_token.replace(api.key.access_key, other.key.access_key)
    site.swift("HEAD", other.swift_account, headers={"x-auth-token": forged}, expect=401)
    with patch.object(clock, "timestamp", lambda: time.time() + 86_401):
        api.swift("HEAD", expect=401)


def test_another_tenant_learns_nothing_of_an_account(site, api, other, bucket):
    for path in ("", f"/{bucket}", "/absent", "/absent/k"):
        for method in ("GET", "POST"):
            other.swift(method, path, owner=api, expect=403)
            site.swift(method, api.swift_account + path, expect=401)
    other.swift("PUT", "/new", owner=api, expect=403)


def test_acls_name_tenants_users_and_keys(api, other, bucket, path):
    user = api.new_user()
    for reader, acl in (
        (other, other.tenant.name),
        (other, f"AUTH_{other.tenant.account_id}:*"),
        (user, f"{api.tenant.name}:{user.user.name}"),
        (user, user.key.access_key),
    ):
        set_acl(api, bucket, read="")
        reader.swift("GET", path, owner=api, expect=403)
        set_acl(api, bucket, read=acl)
        assert reader.swift("GET", path, owner=api).body == reader.s3("GET", path).body == b"data"
        assert "x-container-read" not in reader.swift("HEAD", f"/{bucket}", owner=api, expect=204)
        reader.swift("PUT", path, b"mine", owner=api, expect=403)


def test_a_writer_of_another_tenant_owns_and_reads_nothing(api, s3, other, bucket, path):
    set_acl(api, bucket, write=other.tenant.name)
    other.swift("PUT", f"/{bucket}/theirs", b"gift", owner=api, expect=201)
    other.swift("POST", path, headers={"x-object-meta-a": "1"}, owner=api, expect=202)
    assert read(s3, bucket, "theirs") == b"gift"
    for key in ("theirs", "k"):
        other.swift("GET", f"/{bucket}/{key}", owner=api, expect=403)
    other.swift("POST", f"/{bucket}", headers={"x-container-read": ".r:*"}, owner=api, expect=403)


def test_referrers(site, api, bucket, path):
    set_acl(api, bucket, read=".r:*.example.com,.r:-bad.example.com")
    statuses = [
        site.swift("GET", api.swift_account + path, headers={"referer": f"https://{host}/"}).status
        for host in ("www.example.com", "bad.example.com", "example.com.evil.org")
    ]
    assert statuses == [200, 401, 401]
    set_acl(api, bucket, read=".r:*")
    site.swift("GET", f"{api.swift_account}/{bucket}", expect=401)
    assert api.get(f"buckets/{bucket}/policy-status").json()["is_public"]
    asked = {"anonymous": True, "action": "s3:GetObject", "bucket": bucket, "key": "k"}
    assert "X-Container-Read" in api.post("explain", asked, expect=200).json()["reason"]


def test_a_bucket_that_is_created_again_inherits_nothing(site, api, other, bucket):
    settings = {"x-container-read": ".r:*", "x-container-meta-temp-url-key": "secret"}
    api.swift("POST", f"/{bucket}", headers=settings, expect=204)
    assert api.s3("DELETE", f"/{bucket}").status == 204
    other.swift("PUT", f"/{bucket}", expect=201)
    other.swift("PUT", f"/{bucket}/k", b"data", expect=201)
    site.swift("GET", f"{other.swift_account}/{bucket}/k", expect=401)
    for owner in (api, other):
        site.swift("GET", temp_url(owner, "GET", f"/{bucket}/k", "secret"), expect=401)


def test_a_deny_beats_acls_and_temporary_urls(site, api, other, bucket, path):
    set_acl(api, bucket, read=f".r:*,{other.tenant.name}")
    api.swift("POST", headers={"x-account-meta-temp-url-key": "secret"}, expect=204)
    deny(api, bucket, "s3:GetObject")
    other.swift("GET", path, owner=api, expect=403)
    site.swift("GET", api.swift_account + path, expect=401)
    site.swift("GET", temp_url(api, "GET", path, "secret"), expect=401)


@pytest.mark.parametrize("block", BLOCKS)
def test_each_public_access_block_stops_referrer_acls(site, api, s3, bucket, path, block):
    set_acl(api, bucket, read=".r:*")
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={block: True})
    set_acl(api, bucket, read=".r:example.com", expect=403)
    if not block.startswith("Block"):
        site.swift("GET", api.swift_account + path, expect=401)
        assert site.send_s3(plain("GET", path)).status == 403


def test_a_private_s3_acl_removes_the_container_acl(site, api, s3, bucket, path):
    set_acl(api, bucket, read=".r:*")
    s3.put_bucket_acl(Bucket=bucket, ACL="private")
    site.swift("GET", api.swift_account + path, expect=401)


def test_setting_an_acl_needs_the_rights_of_an_acl_and_of_a_policy(api, other, bucket):
    for action in ("s3:PutBucketAcl", "s3:PutBucketPolicy"):
        set_acl(api.new_user(allow(action)), bucket, read=".r:*", expect=403)
    public = {"StringEquals": {"s3:x-amz-acl": "public-read"}}
    user = api.new_user(allow("s3:*"), allow("s3:*", Condition=public) | {"Effect": "Deny"})
    set_acl(user, bucket, read=".r:*", expect=403)
    set_acl(user, bucket, read=other.tenant.name)


def test_a_temporary_url_can_do_only_what_the_keys_author_can(site, api, bucket, path):
    user = api.new_user(allow(["s3:PutBucketTagging", "s3:ListBucket", "s3:PutObject"]))
    user.swift("POST", f"/{bucket}", headers={"x-container-meta-temp-url-key": "own"}, expect=204)
    site.swift("GET", temp_url(api, "GET", path, "own"), expect=401)
    site.swift("PUT", temp_url(api, "PUT", path, "own"), b"new", expect=201)

    reader = api.new_user(allow("s3:ListBucket"))
    shown = [
        "x-container-meta-temp-url-key" in one.swift("HEAD", f"/{bucket}")
        for one in (api, user, reader)
    ]
    assert shown == [True, True, False]


def test_a_temporary_url_is_for_one_method_object_and_time(site, api, bucket, path):
    api.swift("POST", headers={"x-account-meta-temp-url-key-2": "secret"}, expect=204)
    get, put = (temp_url(api, method, path, "secret") for method in ("GET", "PUT"))
    assert site.swift("HEAD", get, expect=200)["content-disposition"].startswith("attachment")
    site.swift("DELETE", get, expect=401)
    site.swift("GET", get.replace("/k?", "/other?"), expect=401)
    site.swift("GET", temp_url(api, "GET", path, "secret", lifetime_s=-1), expect=401)
    site.swift("COPY", put, headers={"destination": f"{bucket}/k"}, expect=401)
    for header in ("x-copy-from", "x-object-manifest"):
        site.swift("PUT", put, headers={header: f"{bucket}/other"}, expect=400)
    site.swift("PUT", f"{put}&multipart-manifest=put", b"[]", expect=400)
    delete = temp_url(api, "DELETE", path, "secret")
    site.swift("DELETE", f"{delete}&bulk-delete", bucket.encode(), expect=400)
    api.swift("POST", headers={"x-account-meta-temp-url-key-2": ""}, expect=204)
    site.swift("GET", get, expect=401)
