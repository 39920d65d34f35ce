"""Buckets, objects and configuration through REST, checked against S3."""

from urllib.parse import quote

import pytest

from objstore_core.jobs.models import Change
from objstore_core.tenants.models import Audit

BLOCK = (
    "block_public_acls",
    "ignore_public_acls",
    "block_public_policy",
    "restrict_public_buckets",
)
PARTS = {
    "tags": ("tagging", {"tags": {"team": " é "}}, " é "),
    "cors": ("cors", {"rules": [{"allowed_origins": ["*"], "allowed_methods": ["GET"]}]}, ">GET<"),
    "versioning": ("versioning", {"enabled": True}, "Enabled"),
    "acl": ("acl", {"canned": "public-read"}, "AllUsers"),
    "ownership": ("ownershipControls", {"ownership": "BucketOwnerEnforced"}, "Enforced"),
    "public-access": ("publicAccessBlock", dict.fromkeys(BLOCK, True), ">true<"),
    "policy": (
        "policy",
        {"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*"}},
        "Deny",
    ),
}


def test_a_bucket_is_created_once_and_deleted_when_empty(api, other):
    api.put("/buckets/photos", {"storage_policy": "rep-1"}, expect=403)
    api.put("/buckets/photos", expect=201)
    api.put("/buckets/photos", expect=200)
    other.put("/buckets/photos", expect=409)
    api.put("/buckets/photos/objects/a", expect=200)
    assert api.delete("/buckets/photos").json()["code"] == "BucketNotEmpty"
    api.delete("/buckets/photos/objects/a", expect=204)
    api.delete("/buckets/photos", expect=204)

    assert [one.actor for one in Audit.objects.filter(subject="photos")] == [
        f"token:{api.token.id}"
    ] * 2


@pytest.mark.parametrize("key", ["a/b.html", "folder/", "/é +%41?#\n", "a//../tags"])
def test_an_object_is_the_same_through_both_apis(api, bucket, key):
    path = f"buckets/{bucket}/objects/{quote(key)}"
    headers = {"x-amz-meta-by": "me", "Content-Type": "text/html"}
    stored = api.put(path, b"<p>", headers=headers | {"x-amz-tagging": "a=b"}, expect=200)

    rest, s3 = api.get(path), api.s3("GET", f"/{bucket}/{quote(key)}")
    assert rest.content == s3.body == b"<p>"
    for name in ("etag", "last-modified", "x-amz-meta-by", "content-type", "x-amz-tagging-count"):
        assert rest[name] == s3[name]
    assert rest["content-security-policy"] == "sandbox"
    assert rest["x-content-type-options"] == "nosniff"
    assert Change.objects.get(key=key).context == [
        "put_object",
        f"token:{api.token.id}",
        stored["x-request-id"],
        "127.0.0.1",
        "rest",
    ]


def test_ranges_conditions_and_versions(api, versioned):
    path, content = f"buckets/{versioned}/objects/key", bytes(range(256)) * 5000
    first = api.put(path, content).json()

    assert api.get(path, headers={"Range": "bytes=-3"}, expect=206).content == content[-3:]
    assert api.head(path)["content-length"] == str(len(content))
    api.head(path, headers={"Range": "bytes=-3", "If-Range": '"old"'}, expect=200)
    api.get(path, headers={"Range": "bytes=9999999-"}, expect=416)
    api.get(path, headers={"If-None-Match": first["etag"]}, expect=304)
    api.put(path, headers={"If-None-Match": "*"}, expect=412)
    api.delete(path, headers={"If-Match": "old"}, expect=412)
    api.delete(path, versionid=first["version_id"], expect=400)
    api.delete(path, expect=204)
    api.get(path, expect=404)
    assert api.get(path, versionId=first["version_id"]).getvalue() == content


def test_a_header_that_cannot_be_honoured_stores_nothing(api, bucket):
    path = f"buckets/{bucket}/objects/key"
    for name in ("x-amz-server-side-encryption", "content-range", "content-md5", "x-amz-acl"):
        api.put(path, b"x", headers={name: "A" * 22 + "=="}, expect=400)

    assert api.get(path).status_code == 404


def test_listing_pages_through_keys_and_folders(api, bucket):
    path = f"buckets/{bucket}/objects"
    for key in ("p/a", "p/b/1", "p/b/2", "p/c", "q"):
        api.put(f"{path}/{key}")
    seen, cursor = [], ""
    while cursor is not None:
        page = api.get(path, prefix="p/", delimiter="/", limit=1, cursor=cursor).json()
        seen += [one["key"] for one in page["results"]] + page["prefixes"]
        cursor = page["next_cursor"]

    assert seen == ["p/a", "p/b/", "p/c"]


def test_an_object_is_shared_with_a_tenant_by_name(api, other, bucket):
    api.put(f"buckets/{bucket}/objects/key", b"shared")
    other.get(f"buckets/{bucket}/objects/key", expect=403)
    grant = {"type": "tenant", "grantee": other.tenant.name, "permission": "READ"}
    api.put(f"buckets/{bucket}/object-acl/key", {"grants": [grant]}, expect=200)

    assert other.get(f"buckets/{bucket}/objects/key").content == b"shared"


@pytest.mark.parametrize("name", PARTS)
def test_configuration_is_replaced_only_if_its_etag_matches(api, bucket, name):
    subresource, body, in_s3 = PARTS[name]
    path = f"buckets/{bucket}/{name}"
    before = api.get(path).get("ETag")
    unchanged = {"If-Match": before} if before else {"If-None-Match": "*"}

    saved = api.put(path, body, headers=unchanged, expect=200)
    api.put(path, body, headers=unchanged, expect=412)
    api.put(path, api.get(path).json(), headers={"If-Match": saved["ETag"]}, expect=200)
    assert in_s3 in api.s3("GET", f"/{bucket}?{subresource}=").body.decode()
    if not before:
        api.delete(path, headers={"If-Match": "old"}, expect=412)
        api.delete(path, expect=204)
        api.get(path, expect=404)
