"""A bucket moves with everything in it, while clients use it."""

import json
import os
from datetime import UTC, datetime, timedelta

import pytest
import requests

from tests.objstore_features.namespace.cells.writers import Writers
from tests.support.cells import error_code, history, move, wait_until_moved

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(600)]

CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
SETTINGS = ("versioning", "lifecycle_configuration", "policy", "tagging", "cors", "encryption")


def fill(cell, kms_key):
    """A bucket with every kind of version, and an open upload."""
    s3, bucket = cell.s3, cell.bucket()

    def put(key, size=100, **options):
        return s3.put_object(Bucket=bucket, Key=key, Body=os.urandom(size), **options)

    put("history")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object_lock_configuration(
        Bucket=bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"}
    )
    put("history", Tagging="a=1", Metadata={"m": "1"}, ContentType="text/plain")
    s3.delete_object(Bucket=bucket, Key="history")
    put("history", 0, StorageClass="STANDARD_IA", ACL="public-read")
    until = datetime.now(UTC) + timedelta(days=1)
    put(
        "locked",
        ObjectLockMode="COMPLIANCE",
        ObjectLockRetainUntilDate=until,
        ObjectLockLegalHoldStatus="ON",
    )
    put("sse-s3", 17 << 20, ServerSideEncryption="AES256")
    put("sse-kms", ServerSideEncryption="aws:kms", SSEKMSKeyId=kms_key)
    put("customer", 70_000, **CUSTOMER_KEY)
    uploads = []
    for key in ("multipart", "open"):
        upload = {"Bucket": bucket, "Key": key}
        upload["UploadId"] = s3.create_multipart_upload(**upload, ServerSideEncryption="AES256")[
            "UploadId"
        ]
        parts = [
            {
                "PartNumber": n,
                "ETag": s3.upload_part(**upload, PartNumber=n, Body=bytes([n]) * 70_000)["ETag"],
            }
            for n in (1, 2)
        ]
        uploads.append(upload | {"MultipartUpload": {"Parts": parts}})
    s3.complete_multipart_upload(**uploads[0])
    rule = {"ID": "r", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 300}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:PutObject",
        "Resource": f"arn:aws:s3:::{bucket}/no/*",
    }
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "team", "Value": "a"}]})
    s3.put_bucket_cors(
        Bucket=bucket,
        CORSConfiguration={"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]},
    )
    default = {
        "ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": kms_key}
    }
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [default]})
    cell.rest("PATCH", f"buckets/{bucket}/limits", json={"quota_objects": 1000})
    return bucket, uploads[1]


def everything(cell, bucket):
    s3 = cell.patient
    found = [getattr(s3, f"get_bucket_{name}")(Bucket=bucket) for name in SETTINGS]
    found.append(s3.list_multipart_uploads(Bucket=bucket))
    for one in found:
        del one["ResponseMetadata"]
    described = cell.get(f"buckets/{bucket}") | {"region": None}
    return (
        found,
        described,
        cell.get(f"buckets/{bucket}/limits"),
        history(s3, bucket, customer=CUSTOMER_KEY),
    )


def test_a_move_keeps_versions_uploads_locks_encryption_and_settings(east, west):
    kms_key = f"key-{os.urandom(4).hex()}"
    east.rest("POST", "kms-keys", json={"name": kms_key})
    bucket, upload = fill(east, kms_key)
    before = everything(east, bucket)
    url = west.rest("POST", "presign", json={"bucket": bucket, "key": "sse-kms"}).json()["url"]
    refusal = west.rest("POST", f"buckets/{bucket}/move", 409, json={"cell": "west"})
    assert f"lacks the KMS key {kms_key}" in refusal.text

    west.rest("POST", "kms-keys", json={"name": kms_key})
    move(bucket, east, west)

    assert everything(east, bucket) == before
    assert east.s3.get_bucket_location(Bucket=bucket)["LocationConstraint"] == west.region
    assert len(requests.get(url).content) == 100
    locked = east.s3.head_object(Bucket=bucket, Key="locked")["VersionId"]
    assert (
        error_code(west.s3.delete_object, Bucket=bucket, Key="locked", VersionId=locked)
        == "AccessDenied"
    )
    assert error_code(west.s3.put_object, Bucket=bucket, Key="no/k") == "AccessDenied"
    east.s3.complete_multipart_upload(**upload)
    assert (
        east.s3.get_object(Bucket=bucket, Key="open")["Body"].read()
        == b"\1" * 70_000 + b"\2" * 70_000
    )
    newest = east.s3.put_object(Bucket=bucket, Key="history", Body=b"new")["VersionId"]
    assert west.s3.head_object(Bucket=bucket, Key="history")["VersionId"] == newest


@pytest.fixture
def slow_last_step(west):
    """As over a slow link, the last step of a move takes longer than its first limit."""
    control = west.store.home / "failpoints"
    control.write_text("namespace.fenced=delay:3100*")
    yield
    control.write_text("")


@pytest.mark.extended
def test_a_move_gets_more_time_when_its_last_step_is_always_slow(east, west, slow_last_step):
    bucket = west.bucket()
    west.s3.put_object(Bucket=bucket, Key="a", Body=b"kept")
    move(bucket, west, east)
    assert east.patient.get_object(Bucket=bucket, Key="a")["Body"].read() == b"kept"


@pytest.mark.extended
def test_a_move_under_writes_loses_none_and_brings_no_deleted_object_back(east, west):
    bucket = west.bucket()
    with Writers(bucket, [east, west]) as writers:
        west.wait(lambda: writers.acknowledged > 40, "some writes")
        move(bucket, west, east)
    writers.check(east.patient)
    assert (
        east.get(f"buckets/{bucket}/usage")["objects"]
        == east.s3.list_objects_v2(Bucket=bucket)["KeyCount"]
    )


@pytest.mark.extended
def test_a_move_that_cannot_finish_says_why_and_can_be_cancelled(east, west):
    bucket, kms_key = east.bucket(), f"only-east-{os.urandom(4).hex()}"
    east.rest("POST", "kms-keys", json={"name": kms_key})
    east.s3.put_object(
        Bucket=bucket, Key="k", Body=b"x", ServerSideEncryption="aws:kms", SSEKMSKeyId=kms_key
    )
    east.s3.put_object(Bucket=bucket, Key="plain", Body=b"x")
    assert (
        "is the home"
        in east.rest("POST", f"buckets/{bucket}/move", 400, json={"cell": "east"}).text
    )
    assert (
        "east, west"
        in east.rest("POST", f"buckets/{bucket}/move", 404, json={"cell": "north"}).text
    )
    shown = west.store.manage_json("bucket", "move", bucket, "--to", "west")
    assert [one["purpose"] for one in shown["mirrors"]] == ["move"]
    east.wait(lambda: kms_key in east.placement(bucket)["mirrors"][0]["last_error"], "the reason")
    east.s3.put_object(Bucket=bucket, Key="meanwhile", Body=b"x")
    east.rest("DELETE", f"buckets/{bucket}/move")
    east.wait(
        lambda: not west.has_copy(bucket) and not east.placement(bucket)["mirrors"], "the end"
    )
    assert west.s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 3


def test_a_bucket_that_works_with_another_does_not_move_unasked(east):
    source, logs = east.bucket(), east.bucket()
    statement = {
        "Effect": "Allow",
        "Principal": {"Service": "logging.s3.amazonaws.com"},
        "Action": "s3:PutObject",
        "Resource": f"arn:aws:s3:::{logs}/*",
    }
    east.s3.put_bucket_policy(Bucket=logs, Policy=json.dumps({"Statement": [statement]}))
    east.s3.put_bucket_logging(
        Bucket=source,
        BucketLoggingStatus={"LoggingEnabled": {"TargetBucket": logs, "TargetPrefix": ""}},
    )
    for bucket in (source, logs):
        refusal = east.rest("POST", f"buckets/{bucket}/move", 409, json={"cell": "west"})
        assert f"{source} writes access logs to {logs}" in refusal.text


@pytest.mark.extended
def test_a_move_waits_for_the_tier_of_archived_objects(east, west, tmp_path_factory):
    def add_tier(cell):
        options = {"location": str(tmp_path_factory.mktemp(cell.name))}
        tier = {"name": "DEEP_ARCHIVE", "backend": "filesystem", "options": options}
        cell.rest("POST", "storage-classes", json=tier)

    add_tier(east)
    bucket = east.bucket()
    east.s3.put_object(Bucket=bucket, Key="k", Body=b"cold", StorageClass="DEEP_ARCHIVE")
    east.rest("POST", f"buckets/{bucket}/move", json={"cell": "west"})
    east.wait(lambda: "no remote tier DEEP_ARCHIVE" in str(east.placement(bucket)), "the refusal")
    assert east.placement(bucket)["cell"] == "east"
    add_tier(west)
    east.sql("UPDATE namespace_pending SET retry_at = NULL")
    wait_until_moved(bucket, east, west)
    west.wait(
        lambda: error_code(west.s3.get_object, Bucket=bucket, Key="k") == "InvalidObjectState",
        "the transition",
    )
