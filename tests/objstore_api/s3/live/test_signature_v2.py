"""Signature Version 2 against a live store, signed by botocore and by hand."""

import base64
import hmac
from email.utils import formatdate

import pytest

from tests.objstore_api.s3.live.refusals import refused
from tests.support.accounts import client_for

KEY = "dir/a b+ü%~(1)?.txt"


@pytest.fixture(scope="module")
def v2(account):
    return account.client(signature_version="s3")


def presign(client, operation, expires_s=300, **params):
    url = client.generate_presigned_url(operation, params, ExpiresIn=expires_s)
    assert "AWSAccessKeyId=" in url
    return url.removeprefix(client.meta.endpoint_url)


def authorization(account, text):
    digest = hmac.digest(account.secret_key.encode(), text.encode(), "sha1")
    return f"AWS {account.access_key}:{base64.b64encode(digest).decode()}"


def test_a_v2_client_manages_buckets_objects_and_uploads(v2, name):
    at = {"Bucket": name, "Key": KEY}
    v2.create_bucket(Bucket=name, ObjectOwnership="ObjectWriter")
    v2.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    first = v2.put_object(**at, Body=b"one", ACL="", ContentType="a/b", Metadata={"m": "x  y"})
    upload = at | {"UploadId": v2.create_multipart_upload(**at)["UploadId"]}
    part = {"PartNumber": 1, "ETag": v2.upload_part(**upload, PartNumber=1, Body=b"two")["ETag"]}
    v2.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})

    old = v2.get_object(**at, VersionId=first["VersionId"], ResponseContentType="c/d; e=f&g")
    assert (old["Body"].read(), old["ContentType"]) == (b"one", "c/d; e=f&g")
    assert v2.get_object_attributes(**at, ObjectAttributes=["ObjectSize"])["ObjectSize"] == 3
    assert v2.list_objects_v2(Bucket=name, Prefix="dir/")["KeyCount"] == 1
    assert v2.get_bucket_ownership_controls(Bucket=name)["OwnershipControls"]["Rules"]
    assert name in [bucket["Name"] for bucket in v2.list_buckets()["Buckets"]]
    assert v2.delete_objects(Bucket=name, Delete={"Objects": [{"Key": KEY}]})["Deleted"]


@pytest.mark.parametrize("headers", [{}, {"content-type": "a/b", "x-amz-meta-m": "x y"}])
def test_default_presigned_urls_work(s3, raw, bucket, headers):
    at = {"Bucket": bucket, "Key": KEY}
    url = presign(s3, "put_object", **at, ContentType="a/b", Metadata={"m": "x y"})
    assert raw.unsigned("PUT", url, body=b"hello", headers=headers).status == 200

    got = raw.unsigned("GET", presign(s3, "get_object", 10**8, **at) + "&customer=7")

    assert (got.body, got.headers["content-type"]) == (b"hello", "a/b")
    assert got.headers["x-amz-meta-m"] == "x y"
    for listing in ("list_objects", "list_objects_v2", "list_object_versions"):
        assert raw.unsigned("GET", presign(s3, listing, Bucket=bucket)).status == 200


@pytest.mark.parametrize(
    "added", ["acl", "%61cl", "legal-hold", "x-amz-acl=public-read", "X-Amz-Copy-Source=abc/d"]
)
def test_a_presigned_url_does_only_what_was_signed(s3, raw, bucket, added):
    url = presign(s3, "put_object", Bucket=bucket, Key="a")

    assert raw.unsigned("PUT", f"{url}&{added}").code == "SignatureDoesNotMatch"


def test_a_signed_parameter_cannot_be_folded_into_another(s3, raw, bucket):
    params = {"ResponseContentType": "a", "VersionId": "null"}
    url = presign(s3, "get_object", Bucket=bucket, Key="a", **params)

    assert raw.unsigned("GET", url.replace("&versionId=", "%26versionId%3D")).status == 400


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ("AWSAccessKeyId=k", "AccessDenied"),
        ("AWSAccessKeyId=k&Signature=s&Expires=soon", "AccessDenied"),
        ("AWSAccessKeyId=k&Signature=s&Expires=1", "AccessDenied"),
        ("AWSAccessKeyId=k%00&Signature=%C3%BC&Expires=99999999999999", "InvalidAccessKeyId"),
    ],
)
def test_a_malformed_or_expired_url_is_refused(raw, query, code):
    assert raw.unsigned("GET", f"/?{query}").code == code


@pytest.mark.parametrize(("path", "resource"), [("/a", "/a"), ("/", "/"), ("/?acl=", "/?acl")])
def test_a_virtual_host_request_signs_its_bucket(s3, raw, account, bucket, path, resource):
    s3.put_object(Bucket=bucket, Key="a")
    now = formatdate(usegmt=True)
    headers = {
        "host": f"{bucket}.localhost",
        "date": "overridden by x-amz-date",
        "x-amz-date": now,
        "authorization": authorization(
            account, f"GET\n\n\n\nx-amz-date:{now}\n/{bucket}{resource}"
        ),
    }

    assert raw.unsigned("GET", path, headers=headers).status == 200
    elsewhere = raw.unsigned("GET", path, headers=headers | {"host": "other.localhost"})
    assert elsewhere.code == "SignatureDoesNotMatch"


@pytest.mark.parametrize(
    ("date", "code"),
    [
        ("", "AccessDenied"),
        ("yesterday", "AccessDenied"),
        ("Sun, 01 Jan 1950 00:00:00 GMT", "AccessDenied"),
        ("Fri, 01 Jan 2010 00:00:00 GMT", "RequestTimeTooSkewed"),
        ("Fri, 01 Jan 9999 00:00:00 GMT", "RequestTimeTooSkewed"),
    ],
)
def test_a_bad_date_is_refused(raw, account, date, code):
    signed = authorization(account, f"GET\n\n\n\nx-amz-date:{date}\n/")
    headers = {"date": formatdate(usegmt=True), "x-amz-date": date, "authorization": signed}

    answer = raw.unsigned("GET", "/", headers=headers)

    assert (answer.status, answer.code) == (403, code)


def test_v2_checks_the_secret_the_key_and_its_rights(account, other_account, disabled, bucket):
    wrong = client_for(account.endpoint, account.access_key, "wrong", signature_version="s3")
    for client, code in (
        (wrong, "SignatureDoesNotMatch"),
        (disabled.client(signature_version="s3"), "InvalidAccessKeyId"),
        (other_account.client(signature_version="s3"), "AccessDenied"),
    ):
        with refused(403, code):
            client.put_object(Bucket=bucket, Key="a")
