"""Replication between two real deployments, to MinIO, and importing from MinIO."""

import io
import json
import random
from datetime import UTC, datetime

import pytest
from boto3.s3.transfer import TransferConfig

from benchmarks.peers import PEERS
from tests.support.accounts import client_for
from tests.support.local_store import wait_for
from tests.support.regions import contents, converge, create_versioned, history, two_regions

LARGE = random.Random(0).randbytes(6 << 20)
IN_PARTS = TransferConfig(multipart_threshold=5 << 20, multipart_chunksize=5 << 20)
LOCK = {
    "ObjectLockMode": "GOVERNANCE",
    "ObjectLockRetainUntilDate": datetime(2140, 1, 1, tzinfo=UTC),
    "ObjectLockLegalHoldStatus": "ON",
}
ODD = "odd/é +%2F?&<.txt"


@pytest.fixture(scope="module")
def regions():
    with two_regions() as both:
        yield both


@pytest.fixture(scope="module")
def minio(regions):
    with PEERS["minio"].running() as access:
        regions[0].add_remote("minio", access)
        yield client_for(access.endpoint, access.access_key, access.secret_key)


def fill(s3, bucket):
    for body in (b"first", b"", b"third"):
        s3.put_object(
            Bucket=bucket,
            Key=ODD,
            Body=body,
            ContentType="text/plain",
            Metadata={"a": "b c"},
            Tagging="t=1",
        )
    s3.upload_fileobj(io.BytesIO(LARGE), bucket, "large", {"ContentType": "a/b"}, Config=IN_PARTS)
    s3.put_object(Bucket=bucket, Key="deleted", Body=b"x", ContentType="a/b")
    s3.delete_object(Bucket=bucket, Key="deleted")


def test_replicas_keep_ids_times_etags_checksums_and_metadata(regions):
    east, west = regions
    create_versioned("kept", east.s3, west.s3)
    east.replicate("kept")
    fill(east.s3, "kept")
    converge(east, west, "kept")
    assert contents(west.s3, "kept") == contents(east.s3, "kept")

    where = {"Bucket": "kept", "Key": "large", "ChecksumMode": "ENABLED", "PartNumber": 2}
    wait_for(lambda: east.s3.head_object(**where)["ReplicationStatus"] == "COMPLETED", "the status")
    source, replica = (side.s3.head_object(**where) for side in regions)
    assert replica["ReplicationStatus"] == "REPLICA"
    assert (replica["ChecksumCRC32"], replica["PartsCount"]) == (source["ChecksumCRC32"], 2)

    west.s3.delete_object(Bucket="kept", Key="large", VersionId=replica["VersionId"])
    assert east.store.command("replication", "verify", "kept").returncode == 3
    east.store.manage("replication", "verify", "kept", "--repair")
    converge(east, west, "kept", contents)


def test_deletes_and_conflicts_during_an_outage_converge(regions):
    east, west = regions
    create_versioned("both", east.s3, west.s3)
    for side, key in ((east, "east"), (west, "west")):
        side.replicate("both")
        side.s3.put_object(Bucket="both", Key=key, Body=b"x")
    converge(east, west, "both")

    east.link.is_cut = west.link.is_cut = True
    for side, key in ((east, "east"), (west, "west")):
        east.s3.delete_object(Bucket="both", Key=key)
        side.s3.put_object(Bucket="both", Key="conflict", Body=key)
    wait_for(
        lambda: json.loads(east.store.manage("replication", "status", "both", "--json"))[0][
            "last_error"
        ],
        "the outage to show",
    )
    east.link.is_cut = west.link.is_cut = False

    converge(east, west, "both")
    assert [one["Key"] for one in west.s3.list_objects_v2(Bucket="both")["Contents"]] == [
        "conflict"
    ]
    assert len(history(west.s3, "both")) == 6


@pytest.mark.extended
def test_minio_works_as_a_plain_target(regions, minio):
    east, fields = regions[0], ("Key", "IsLatest", "Size")
    create_versioned("plain", east.s3, minio)
    east.replicate_everything("plain", "minio")
    fill(east.s3, "plain")
    wait_for(
        lambda: history(minio, "plain", fields) == history(east.s3, "plain", fields),
        "the copies",
        tail=east.store.log_tail,
    )

    newest = east.s3.head_object(Bucket="plain", Key=ODD)["VersionId"]
    east.s3.delete_object(Bucket="plain", Key=ODD, VersionId=newest)
    east.s3.put_object_tagging(
        Bucket="plain", Key="large", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]}
    )
    wait_for(
        lambda: history(minio, "plain", fields) == history(east.s3, "plain", fields), "the delete"
    )
    wait_for(lambda: contents(minio, "plain") == contents(east.s3, "plain"), "the tags")
    assert east.store.command("replication", "verify", "plain").returncode == 0


@pytest.mark.extended
def test_minio_buckets_import_byte_for_byte_and_again_for_the_difference(regions, minio):
    east, buckets = regions[0], ("moved", "flat")
    create_versioned("moved", minio)
    minio.create_bucket(Bucket="flat")
    for bucket in buckets:
        fill(minio, bucket)
    rule = {
        "ID": "old",
        "Status": "Enabled",
        "Filter": {"Prefix": "tmp/"},
        "Expiration": {"Days": 9},
    }
    minio.put_bucket_lifecycle_configuration(
        Bucket="moved", LifecycleConfiguration={"Rules": [rule]}
    )
    public = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::moved/*",
    }
    minio.put_bucket_policy(
        Bucket="moved", Policy=json.dumps({"Version": "2012-10-17", "Statement": [public]})
    )
    assert east.store.manage_json("import", "minio", *buckets)["copied_versions"] == 8

    for bucket in buckets:
        minio.put_object(Bucket=bucket, Key=ODD, Body=b"later", ContentType="a/b")
    assert east.store.manage_json("import", "minio", *buckets)["copied_versions"] == 2

    fields = ("Key", "IsLatest", "LastModified", "ETag")
    for bucket in buckets:
        assert contents(east.s3, bucket) == contents(minio, bucket)
        assert history(east.s3, bucket, fields) == history(minio, bucket, fields)
    assert east.s3.get_bucket_lifecycle_configuration(Bucket="moved")["Rules"] == [rule]
    assert "moved/*" in east.s3.get_bucket_policy(Bucket="moved")["Policy"]


def test_encryption_and_locks_reach_another_region(regions):
    east, west = regions
    for side in regions:
        side.s3.create_bucket(Bucket="protected", ObjectLockEnabledForBucket=True)
    east.replicate("protected")
    customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": b"k" * 32}
    east.s3.upload_fileobj(io.BytesIO(LARGE), "protected", "theirs", customer, Config=IN_PARTS)
    east.s3.put_object(
        Bucket="protected", Key="ours", Body=LARGE, ServerSideEncryption="AES256", **LOCK
    )
    converge(east, west, "protected")

    assert west.s3.get_object(Bucket="protected", Key="theirs", **customer)["Body"].read() == LARGE
    ours = west.s3.get_object(Bucket="protected", Key="ours")
    assert (ours["Body"].read(), ours["ServerSideEncryption"]) == (LARGE, "AES256")
    assert LOCK.items() <= ours.items()


@pytest.mark.extended
def test_locks_go_to_minio_and_come_from_it(regions, minio):
    east = regions[0]
    for s3, bucket in ((east.s3, "lock-out"), (minio, "lock-out"), (minio, "lock-in")):
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    east.replicate("lock-out", "minio")
    for s3, bucket in ((east.s3, "lock-out"), (minio, "lock-in")):
        s3.put_object(Bucket=bucket, Key="k", Body=b"kept", **LOCK)
    default = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 3}}
    configuration = {"ObjectLockEnabled": "Enabled", "Rule": default}
    minio.put_object_lock_configuration(Bucket="lock-in", ObjectLockConfiguration=configuration)
    done = east.store.command("import", "minio", "lock-in")
    assert done.returncode == 0, done.stdout
    wait_for(
        lambda: east.s3.head_object(Bucket="lock-out", Key="k")["ReplicationStatus"] == "COMPLETED",
        "the replica",
        tail=east.store.log_tail,
    )

    for s3, bucket in ((minio, "lock-out"), (east.s3, "lock-in")):
        assert LOCK.items() <= s3.head_object(Bucket=bucket, Key="k").items()
    imported = east.s3.get_object_lock_configuration(Bucket="lock-in")
    assert imported["ObjectLockConfiguration"] == configuration


def test_a_remote_with_a_wrong_key_is_not_saved(regions):
    east, west = regions
    keys = ("--access-key", west.store.access.access_key, "--secret-key", "wrong")
    done = east.store.command("remote", "add", "bad", "--endpoint", east.link.url, *keys)
    assert "SignatureDoesNotMatch" in done.stderr
    url, session = east.store.console()
    assert session.get(f"{url}/api/v1/remotes/bad").status_code == 404
