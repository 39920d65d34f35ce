"""A standby answers reads while its home is unreachable, and takes over at a failover."""

import json

import pytest
from botocore.exceptions import ClientError

from tests.support.cells import (
    add_standby,
    cut,
    error_code,
    headers_of,
    history,
    wait_for_standby,
    wait_until_connected,
)

pytestmark = pytest.mark.cluster


def put(cell, bucket, key, text):
    return cell.patient.put_object(Bucket=bucket, Key=key, Body=text.encode())["VersionId"]


def contents(cell, bucket):
    """The text of each key's versions, newest first."""
    found = {}
    for one in cell.patient.list_object_versions(Bucket=bucket)["Versions"]:
        got = cell.patient.get_object(Bucket=bucket, Key=one["Key"], VersionId=one["VersionId"])
        found.setdefault(one["Key"], []).append(got["Body"].read().decode())
    return found


def test_failing_over_and_back_merges_both_histories(east, west):
    bucket, unprotected = west.bucket(versioned=True), west.bucket()
    assert (
        "needs versioning"
        in east.rest("PUT", f"buckets/{unprotected}/standby", 409, json={"cell": "east"}).text
    )
    doomed = {
        key: put(west, bucket, key, "old") for key in ("both", "deleted-west", "deleted-east")
    }
    add_standby(bucket, west, east)
    put(west, bucket, "secret", "x")
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket}/secret",
    }
    west.s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))
    east.wait(
        lambda: east.sql("SELECT FROM bucket_document WHERE body LIKE %s", f"%{bucket}/secret%"),
        "the policy",
    )
    wait_for_standby(bucket, west, east)
    suspend = {"Bucket": bucket, "VersioningConfiguration": {"Status": "Suspended"}}
    assert error_code(west.s3.put_bucket_versioning, **suspend) == "InvalidBucketState"

    with cut(east, west):
        put(west, bucket, "both", "west")
        put(west, bucket, "only-west", "west")
        west.s3.delete_object(Bucket=bucket, Key="deleted-west", VersionId=doomed["deleted-west"])
        stale = east.s3.get_object(Bucket=bucket, Key="both")
        assert (stale["Body"].read(), headers_of(stale)["x-objstore-stale-read"]) == (
            b"old",
            "true",
        )
        assert (
            east.rest("GET", f"buckets/{bucket}/objects").headers["x-objstore-stale-read"] == "true"
        )
        assert error_code(east.s3.get_object, Bucket=bucket, Key="secret") == "AccessDenied"
        assert error_code(east.s3.put_object, Bucket=bucket, Key="k") == "CellUnavailable"
        rules = east.s3.get_bucket_lifecycle_configuration
        assert error_code(rules, Bucket=bucket) == "CellUnavailable"
        east.rest("GET", f"buckets/{bucket}/lifecycle", 503)

        outcome = east.store.manage_json("namespace", "failover", "west")
        assert outcome["buckets"] >= 1 <= outcome["without_standby"]
        put(east, bucket, "both", "east")
        put(east, bucket, "only-east", "east")
        east.s3.delete_object(Bucket=bucket, Key="deleted-east", VersionId=doomed["deleted-east"])
        east.s3.delete_bucket_policy(Bucket=bucket)

    merged = {
        "both": ["east", "west", "old"],
        "only-east": ["east"],
        "only-west": ["west"],
        "secret": ["x"],
    }
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)
    assert contents(west, bucket) == merged
    before = history(east.patient, bucket)
    assert {"bucket": bucket, "state": "moving", "error": ""} in west.rest(
        "POST", "namespace/cells/west/failback"
    ).json()["results"]
    wait_for_standby(bucket, west, east)
    assert history(east.patient, bucket) == before
    assert west.placement(bucket)["failed_over_from"] is None

    west.rest("DELETE", f"buckets/{bucket}/standby")
    east.wait(lambda: not east.has_copy(bucket), "the standby's removal")
    assert contents(east, bucket) == merged


def test_a_rename_is_forwarded_once_and_reaches_the_standby(east, west):
    bucket = west.bucket(versioned=True)
    put(west, bucket, "a", "data")
    add_standby(bucket, west, east)
    for cell in (east, west):
        cell.patient.rename_object(Bucket=bucket, Key="b", RenameSource="a", ClientToken="once")
    wait_for_standby(bucket, west, east)
    assert contents(east, bucket) == {"a": ["data"], "b": ["data"]}
    west.rest("DELETE", f"buckets/{bucket}/standby")
    east.wait(lambda: not east.has_copy(bucket), "the standby's removal")


def test_a_default_gives_each_new_bucket_a_standby_that_goes_with_it(east, west):
    west.rest("PATCH", "namespace/cells/east", json={"default_standby": "auto"})
    try:
        bucket = east.bucket()
    finally:
        west.rest("PATCH", "namespace/cells/east", json={"default_standby": "none"})
    version = put(east, bucket, "k", "x")
    wait_for_standby(bucket, east, west)
    assert headers_of(west.s3.get_object(Bucket=bucket, Key="k"))["x-objstore-served-by"] == "east"
    east.s3.delete_object(Bucket=bucket, Key="k", VersionId=version)
    west.s3.delete_bucket(Bucket=bucket)
    west.wait(lambda: not west.has_copy(bucket), "the standby's removal")


def test_a_standby_is_no_target_and_counts_in_no_usage_report(east, west):
    bucket, source = west.bucket(versioned=True), east.bucket(versioned=True)
    put(west, bucket, "k", "x")
    before = east.get("tenants/default/usage")
    add_standby(bucket, west, east)
    assert east.get("tenants/default/usage")["bytes"] <= before["bytes"]
    assert bucket not in str(east.get("usage?limit=1000"))
    rules = {"rules": [{"destination": f"arn:aws:s3:::{bucket}"}]}
    assert (
        "another bucket" in east.rest("PUT", f"buckets/{source}/replication", 400, json=rules).text
    )
    logging = {"LoggingEnabled": {"TargetBucket": bucket, "TargetPrefix": ""}}
    with pytest.raises(ClientError, match="does not exist"):
        east.s3.put_bucket_logging(Bucket=source, BucketLoggingStatus=logging)
