"""Sharing a bucket: ACLs, policies, the public access block, CORS and POST forms."""

import json
import os
from urllib.parse import parse_qs, urlsplit

import psycopg
import pytest
import requests
from botocore.exceptions import ClientError

from tests.support.accounts import client_for


def fails(code="AccessDenied"):
    return pytest.raises(ClientError, match=rf"\({code}\)")


def share(s3, bucket, *statements):
    defaults = {"Effect": "Allow", "Principal": "*", "Resource": f"arn:aws:s3:::{bucket}/*"}
    text = json.dumps({"Version": "2012-10-17", "Statement": [defaults | s for s in statements]})
    s3.put_bucket_policy(Bucket=bucket, Policy=text)
    return text


@pytest.fixture
def url(account, bucket):
    return f"{account.endpoint}/{bucket}"


def test_a_public_object_is_readable_until_public_acls_are_ignored(s3, bucket, url):
    s3.put_object(Bucket=bucket, Key="open", Body=b"hello", ACL="public-read")
    s3.put_object(Bucket=bucket, Key="closed")
    statuses = [requests.get(f"{url}/{key}").status_code for key in ("open", "closed", "none", "")]
    assert statuses == [200, 403, 403, 403]

    block = {"IgnorePublicAcls": True, "BlockPublicAcls": True, "BlockPublicPolicy": True}
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=block)

    assert requests.get(f"{url}/open").status_code == 403
    with fails():
        s3.put_object_acl(Bucket=bucket, Key="closed", ACL="public-read")
    with fails():
        share(s3, bucket, {"Action": "s3:GetObject"})


def test_deleting_the_block_of_an_upgraded_bucket_lets_its_acls_apply(store, s3, bucket, url):
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    with psycopg.connect(store.database_url) as database:
        database.execute("UPDATE bucket SET legacy_acls = DEFAULT WHERE name = %s", [bucket])
    block = s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"]
    assert (block["IgnorePublicAcls"], requests.get(url).status_code) == (True, 403)

    s3.delete_public_access_block(Bucket=bucket)

    assert requests.get(url).status_code == 200


def test_another_tenant_owns_what_it_writes(s3, other_s3, account, other_account, bucket):
    s3.put_bucket_acl(Bucket=bucket, GrantWrite=f'emailAddress="{other_account.email}"')
    other_s3.put_object(Bucket=bucket, Key="theirs")
    other_s3.put_object(Bucket=bucket, Key="given", ACL="bucket-owner-read")

    listed = (
        s3.list_objects(Bucket=bucket)["Contents"]
        + s3.list_object_versions(Bucket=bucket)["Versions"]
    )
    assert {row["Owner"]["ID"] for row in listed} == {other_account.canonical_id}
    s3.get_object(Bucket=bucket, Key="given")
    with fails():
        s3.get_object(Bucket=bucket, Key="theirs")
    with fails():
        s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/theirs")
    assert (
        other_s3.get_object_acl(Bucket=bucket, Key="theirs")["Owner"]["ID"]
        == other_account.canonical_id
    )

    s3.put_bucket_acl(Bucket=bucket, ACL="private")
    s3.put_bucket_ownership_controls(
        Bucket=bucket, OwnershipControls={"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    )
    assert s3.get_object_acl(Bucket=bucket, Key="theirs")["Owner"]["ID"] == account.canonical_id
    with fails():
        other_s3.get_object(Bucket=bucket, Key="theirs")


def test_root_can_repair_a_policy_that_locks_everyone_out(s3, bucket):
    text = share(s3, bucket, {"Effect": "Deny", "Action": "*", "Resource": "*"})
    with fails():
        s3.list_objects_v2(Bucket=bucket)

    assert s3.get_bucket_policy(Bucket=bucket)["Policy"] == text
    s3.put_bucket_policy(Bucket=bucket, Policy="\ufeff" + text.replace(", ", ",\r\n"))
    s3.delete_bucket_policy(Bucket=bucket)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_list_bucket_on_the_bucket_allows_a_prefix(s3, other_s3, bucket):
    share(s3, bucket, {"Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}"})

    assert other_s3.list_objects_v2(Bucket=bucket, Prefix="a/b")["KeyCount"] == 0
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"]


def test_put_object_alone_allows_ones_own_multipart_uploads(s3, other_s3, bucket):
    share(s3, bucket, {"Action": "s3:PutObject"})
    where = {"Bucket": bucket, "Key": "key"}
    kept, dropped, foreign = (
        where | {"UploadId": client.create_multipart_upload(**where)["UploadId"]}
        for client in (other_s3, other_s3, s3)
    )

    other_s3.upload_part(**kept, PartNumber=1, Body=b"part")
    etag = other_s3.list_parts(**kept)["Parts"][0]["ETag"]
    other_s3.complete_multipart_upload(
        **kept, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]}
    )
    other_s3.abort_multipart_upload(**dropped)

    assert other_s3.get_object(**where)["Body"].read() == b"part"
    for operation in (other_s3.list_parts, other_s3.abort_multipart_upload):
        with fails():
            operation(**foreign)


def test_tag_conditions_see_stored_and_requested_tags(s3, other_s3, bucket):
    share(
        s3,
        bucket,
        {
            "Action": "s3:GetObject",
            "Condition": {"StringEquals": {"s3:ExistingObjectTag/state": "open"}},
        },
        {
            "Action": "s3:PutObjectTagging",
            "Condition": {"StringEquals": {"s3:RequestObjectTag/state": "closed"}},
        },
    )
    where = {"Bucket": bucket, "Key": "key"}
    s3.put_object(**where, Tagging="state=open")

    other_s3.get_object(**where)
    other_s3.put_object_tagging(**where, Tagging={"TagSet": [{"Key": "state", "Value": "closed"}]})
    with fails():
        other_s3.put_object_tagging(
            **where, Tagging={"TagSet": [{"Key": "state", "Value": "open"}]}
        )
    with fails():
        other_s3.get_object(**where)


def test_each_key_of_a_multi_delete_is_authorized(s3, other_s3, bucket):
    share(s3, bucket, {"Action": "s3:DeleteObject", "Resource": f"arn:aws:s3:::{bucket}/tmp/*"})

    result = other_s3.delete_objects(
        Bucket=bucket, Delete={"Objects": [{"Key": "tmp/a"}, {"Key": "b"}]}
    )

    assert [[row["Key"] for row in result[part]] for part in ("Deleted", "Errors")] == [
        ["tmp/a"],
        ["b"],
    ]


def test_a_console_credential_is_no_access_key(store, account, bucket):
    with psycopg.connect(store.database_url) as database:
        [(credential,)] = database.execute(
            "SELECT 'console:' || l.id || ':' || u.id FROM auth_user l, account_user u LIMIT 1"
        )
    client = client_for(account.endpoint, credential, "any")

    with fails("InvalidAccessKeyId"):
        client.list_buckets()
    form = client.generate_presigned_post(bucket, "key")
    assert (
        "InvalidAccessKeyId" in requests.post(form["url"], form["fields"], files={"file": b""}).text
    )


def test_each_allowed_origin_gets_itself_back(s3, bucket, url):
    rule = {
        "AllowedOrigins": ["https://a.example", "https://*.b.example"],
        "AllowedMethods": ["GET"],
        "AllowedHeaders": ["x-amz-*"],
        "ExposeHeaders": ["ETag"],
    }
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    assert s3.get_bucket_cors(Bucket=bucket)["CORSRules"] == [rule]
    asking = {
        "Access-Control-Request-Method": "GET",
        "Access-Control-Request-Headers": "X-Amz-Date",
    }

    for origin, allowed in {
        "https://a.example": True,
        "https://x.b.example": True,
        "https://a.example.net": False,
    }.items():
        preflight = requests.options(url, headers={"Origin": origin, **asking})
        refused = requests.get(url, headers={"Origin": origin})
        assert preflight.status_code == (200 if allowed else 403)
        assert "Origin" in refused.headers["Vary"]
        for response in (preflight, refused):
            assert response.headers.get("Access-Control-Allow-Origin") == (
                origin if allowed else None
            )


@pytest.mark.parametrize("signature", ["s3", "s3v4"])
def test_a_signed_form_uploads_within_its_policy(account, s3, bucket, signature):
    fields = {"x-amz-meta-by": "form", "success_action_redirect": "https://app.example/done?a=1"}
    conditions = [*({n: v} for n, v in fields.items()), ["content-length-range", 2, 3 << 20]]
    form = account.client(signature_version=signature).generate_presigned_post(
        bucket, "in/${filename}", fields, conditions
    )

    def post(body, **changed):
        return requests.post(
            form["url"],
            form["fields"] | changed,
            files={"file": ("é a.bin", body)},
            headers={"x-amz-acl": "public-read"},
            allow_redirects=False,
        )

    assert "EntityTooSmall" in post(b"x").text
    assert "EntityTooLarge" in post(bytes(4 << 20)).text
    assert "Condition failed" in post(b"xx", key="out").text
    assert "Extra input fields: acl" in post(b"xx", acl="public-read").text
    assert "SignatureDoesNotMatch" in post(b"xx", policy="e30=").text
    assert "MaxPostPreDataLengthExceeded" in post(b"xx", padding="x" * 70_000).text
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0

    body = os.urandom(3 << 20)
    [key] = parse_qs(urlsplit(post(body).headers["Location"]).query)["key"]
    stored = s3.get_object(Bucket=bucket, Key=key)
    assert (key, stored["Metadata"], stored["Body"].read()) == ("in/é a.bin", {"by": "form"}, body)
    assert len(s3.get_object_acl(Bucket=bucket, Key=key)["Grants"]) == 1


def test_an_unsigned_form_needs_a_writable_bucket_and_its_whole_body(s3, bucket, url):
    request = requests.Request("POST", url, data={"key": "k"}, files={"file": b"x" * 99}).prepare()
    headers = {"Content-Type": request.headers["Content-Type"]}
    assert requests.post(url, request.body, headers=headers).status_code == 403

    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")

    assert requests.post(url, request.body[:-60], headers=headers).status_code == 400
    assert requests.post(url, request.body, headers=headers).status_code == 204
