"""Documented headers of S3 are acted on or refused."""

from datetime import UTC, datetime

import pytest

from objstore_core.base.names import random_hex
from tests.support.in_process.boto import read, refused, upload_parts
from tests.support.raw_asgi import in_header, plain

EVERYONE = "http://acs.amazonaws.com/groups/global/AllUsers"


def test_only_the_global_namespace_exists(s3):
    name = random_hex(8)
    with refused("NotImplemented", match="x-amz-bucket-namespace"):
        s3.create_bucket(Bucket=name, BucketNamespace="account-regional")
    with refused("404"):
        s3.head_bucket(Bucket=name)

    created = s3.create_bucket(Bucket=name, BucketNamespace="global")

    head = s3.head_bucket(Bucket=name)
    assert created["BucketArn"] == head["BucketArn"] == f"arn:aws:s3:::{name}"
    assert head["AccessPointAlias"] is False


@pytest.mark.parametrize(
    ("call", "arguments"),
    [
        ("put_bucket_policy", {"Policy": "{}", "ConfirmRemoveSelfBucketAccess": True}),
        ("put_object", {"Key": "a", "WriteOffsetBytes": 1}),
        ("put_object", {"Key": "a", "ObjectLockEventHold": "ON"}),
        ("create_multipart_upload", {"Key": "a", "ObjectLockEventHoldDurationDays": 1}),
        ("copy_object", {"Key": "a", "CopySource": "any/a", "ObjectLockEventHold": "ON"}),
    ],
)
def test_an_unsupported_header_is_refused_and_changes_nothing(s3, bucket, call, arguments):
    s3.put_object(Bucket=bucket, Key="a", Body=b"x")

    with refused("NotImplemented"):
        getattr(s3, call)(Bucket=bucket, **arguments)

    assert read(s3, bucket, "a") == b"x"
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)


def test_a_conditional_abort_is_refused(s3, bucket):
    where = {"Bucket": bucket, "Key": "a"}
    where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]

    with refused("NotImplemented"):
        s3.abort_multipart_upload(**where, IfMatchInitiatedTime=datetime(2020, 1, 1, tzinfo=UTC))

    assert s3.list_parts(**where)["UploadId"] == where["UploadId"]


def test_headers_that_change_nothing_are_ignored(site, api, bucket):
    headers = {"x-amz-unknown": "1", "x-amz-request-payer": "requester", "x-amz-mfa": ""}

    request = in_header(api.signer, "DELETE", f"/{bucket}/a", headers=headers)

    assert site.send_s3(request).status == 204


@pytest.mark.parametrize("grant", [{"GrantRead": f'uri="{EVERYONE}"'}, {"ACL": "public-read"}])
def test_every_write_applies_its_grants(site, s3, bucket, grant):
    s3.put_object(Bucket=bucket, Key="private", Body=b"x")
    s3.put_object(Bucket=bucket, Key="put", **grant)
    s3.copy_object(Bucket=bucket, Key="copied", CopySource=f"{bucket}/private", **grant)
    upload_parts(s3, bucket, "parts", [b"x"], create=grant)

    keys = ("private", "put", "copied", "parts")
    statuses = [site.send_s3(plain("GET", f"/{bucket}/{key}")).status for key in keys]
    assert statuses == [403, 200, 200, 200]
