"""What a former home brings to the new one after a failover, and what it must not."""

import json
import secrets
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.cells import (
    cut,
    fail_over,
    keys_of,
    protected,
    put,
    read,
    wait_for_standby,
    wait_until_connected,
    wait_until_moved,
)
from tests.support.local_store import wait_for

pytestmark = pytest.mark.cluster

DUE = json.dumps({"x-delete-at": "1700000000"})
SWEEP = "SELECT owe('delete_at', '')"
VERSIONS = "SELECT FROM version v JOIN bucket b ON b.id = bucket_id WHERE name = %s"
MARKERS = f"{VERSIONS} AND is_marker"


def hold(cell, bucket, key, status):
    cell.patient.put_object_legal_hold(Bucket=bucket, Key=key, LegalHold={"Status": status})


def retain(cell, bucket, key, mode, days):
    until = datetime.now(UTC).replace(microsecond=0) + timedelta(days=days)
    retention = {"Mode": mode, "RetainUntilDate": until}
    cell.patient.put_object_retention(Bucket=bucket, Key=key, Retention=retention)
    return retention


def denying(bucket, key):
    resource = f"arn:aws:s3:::{bucket}/{key}"
    statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": resource}
    return {"Bucket": bucket, "Policy": json.dumps({"Statement": [statement]})}


def tagged(bucket, value):
    return {"Bucket": bucket, "Tagging": {"TagSet": [{"Key": "side", "Value": value}]}}


def test_locks_and_denials_win_on_either_side_and_conflicts_are_reported(east, west):
    bucket = protected(west, east, ObjectLockEnabledForBucket=True)
    keys = ("held-west", "held-east", "released", "released-west", "retained", "lifted", "secret")
    ids = {key: put(west, bucket, key) for key in keys}
    for key in ("released", "released-west"):
        hold(west, bucket, key, "ON")
    governance = retain(west, bucket, "lifted", "GOVERNANCE", 1)
    wait_for_standby(bucket, west, east)

    def delete(cell, key):
        cell.patient.delete_object(Bucket=bucket, Key=key, VersionId=ids[key])

    with cut(east, west):
        hold(west, bucket, "held-west", "ON")
        delete(west, "held-east")
        hold(west, bucket, "released-west", "OFF")
        west.s3.put_object_retention(
            Bucket=bucket, Key="lifted", Retention={}, BypassGovernanceRetention=True
        )
        retain(west, bucket, "retained", "COMPLIANCE", 1)
        west.s3.put_bucket_policy(**denying(bucket, "secret"))
        west.s3.put_bucket_tagging(**tagged(bucket, "west"))
        assert fail_over(west, east, bucket)["buckets"] == 1
        delete(east, "held-west")
        hold(east, bucket, "held-east", "ON")
        hold(east, bucket, "released", "OFF")
        delete(east, "released")
        compliance = retain(east, bucket, "retained", "GOVERNANCE", 2) | {"Mode": "COMPLIANCE"}
        east.s3.put_bucket_tagging(**tagged(bucket, "east"))
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)

    assert read(east.s3, bucket, "released") == "NoSuchKey"
    assert read(east.s3, bucket, "secret") == "AccessDenied"
    for key in ("held-west", "held-east", "released-west"):
        assert east.s3.get_object_legal_hold(Bucket=bucket, Key=key)["LegalHold"]["Status"] == "ON"
    assert east.s3.get_object_retention(Bucket=bucket, Key="retained")["Retention"] == compliance
    assert east.s3.get_object_retention(Bucket=bucket, Key="lifted")["Retention"] == governance
    assert east.s3.get_bucket_tagging(Bucket=bucket)["TagSet"][0]["Value"] == "east"
    # The mirror shows its error from the time of the cut until its run has ended.
    wait_for(
        lambda: not any(one["last_error"] for one in east.placement(bucket)["mirrors"]),
        "the mirror's error to be cleared",
    )
    reported = [line for line in east.problems().splitlines() if bucket in line]
    named = ("held-west", "held-east", "released-west", "retained", "lifted")
    subjects = [*(f'/{key}"' for key in named), "setting tagging"]
    assert [sum(one in line for line in reported) for one in subjects] == [1] * len(subjects)
    assert len(reported) == len(subjects), "\n".join(reported)
    east.rest("DELETE", "namespace/notices")
    assert bucket not in east.problems()
    assert east.sql("SELECT FROM audit WHERE action = 'namespace.notice' AND subject = %s", bucket)


@pytest.mark.extended
def test_a_version_that_is_deleted_before_it_arrives_stays_deleted_unless_locked(east, west):
    bucket = protected(west, east, ObjectLockEnabledForBucket=True)
    with cut(east, west):
        ids = {key: put(west, bucket, key) for key in ("deleted", "held", "retained", "unmatched")}
        hold(west, bucket, "held", "ON")
        retain(west, bucket, "retained", "GOVERNANCE", 1)
        fail_over(west, east, bucket)
        for key, id_ in ids.items():
            condition = {"IfMatch": '"other"'} if key == "unmatched" else {}
            east.patient.delete_object(Bucket=bucket, Key=key, VersionId=id_, **condition)
        new = put(east, bucket, "deleted-west")
        west.s3.delete_object(Bucket=bucket, Key="deleted-west", VersionId=new)
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)
    assert keys_of(east, bucket) == ["held", "retained", "unmatched"]
    assert all(f"{bucket}/{key}" in east.problems() for key in ("held", "retained"))
    east.rest("DELETE", "namespace/notices")


@pytest.mark.extended
def test_deleting_a_null_version_covers_the_earlier_ones_that_have_not_arrived(east, west):
    buckets = plain, suspended = west.bucket(), west.bucket()
    west.s3.put_bucket_versioning(Bucket=suspended, VersioningConfiguration={"Status": "Suspended"})
    name = f"key-{secrets.token_hex(4)}"
    west.rest("POST", "kms-keys", json={"name": name})
    for bucket in buckets:
        put(west, bucket, "replaced")
        # The move cannot end while east lacks the key.
        put(west, bucket, "stuck", ServerSideEncryption="aws:kms", SSEKMSKeyId=name)
        west.rest("POST", f"buckets/{bucket}/move", json={"cell": "east"})
    east.wait(lambda: all(east.sql(VERSIONS, one) for one in buckets), "the copies")
    with cut(east, west):
        for bucket in buckets:
            west.s3.delete_object(Bucket=bucket, Key="stuck")
            for key in ("replaced", "new", "by-id", "kept"):
                put(west, bucket, key)
        time.sleep(1)  # so that the deletes are later
        assert fail_over(west, east, *buckets, include_incomplete=True)["buckets"] == 2
        for bucket in buckets:
            east.patient.delete_object(Bucket=bucket, Key="by-id", VersionId="null")
            for key in ("replaced", "new", "rewritten"):
                east.s3.delete_object(Bucket=bucket, Key=key)
            put(west, bucket, "rewritten")
        # As after a rebuild, only the tombstones tell of the deletes.
        pending = """FROM namespace_pending WHERE mirror_id IN (
                     SELECT id FROM namespace_mirror WHERE bucket_name IN (%s, %s))"""
        east.wait(lambda: ("rewritten",) in east.sql(f"SELECT key {pending}", *buckets), "the feed")
        east.sql(f"DELETE {pending}", *buckets)
        # Of two writes of one key, the later wins.
        for first, second in ((east, west), (west, east)):
            for bucket in buckets:
                put(first, bucket, f"won-{second.name}", b"earlier")
            time.sleep(1)
            for bucket in buckets:
                put(second, bucket, f"won-{second.name}", b"later")
    wait_until_connected(east, west)
    for bucket in buckets:
        wait_until_moved(bucket, west, east)
        assert {*keys_of(east, bucket)} == {"kept", "rewritten", "won-east", "won-west"}
        assert {read(east.patient, bucket, key) for key in ("won-east", "won-west")} == {b"later"}

    # Without a mirror, nothing can arrive.
    count = "SELECT count(*) FROM namespace_tombstone"
    before = east.sql(count)
    east.s3.delete_object(Bucket=plain, Key="kept")
    east.s3.delete_object(Bucket=plain, Key="absent")
    assert east.sql(count) == before


@pytest.mark.extended
def test_expiry_in_one_cell_hides_no_write_of_the_other(east, west):
    bucket = protected(west, east)
    old = {key: put(west, bucket, key, b"old") for key in ("expires-west", "expires-east")}
    wait_for_standby(bucket, west, east)

    def expire(cell, key):
        # As if its X-Delete-At had just passed, which a client cannot time.
        cell.sql("UPDATE version SET headers = headers || %s::jsonb WHERE id = %s", DUE, old[key])
        cell.wait(lambda: cell.sql(SWEEP) and cell.sql(MARKERS, bucket), "the expiry")

    with cut(east, west):
        fail_over(west, east, bucket)
        put(east, bucket, "expires-west", b"new")
        put(west, bucket, "expires-east", b"new")
        time.sleep(1)  # so that the markers are later
        with ThreadPoolExecutor() as threads:
            list(threads.map(expire, (west, east), old))
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)
    assert [read(east.s3, bucket, key, VersionId=id_) for key, id_ in old.items()] == [b"old"] * 2
    assert [read(east.s3, bucket, key) for key in old] == [b"new"] * 2


@pytest.mark.extended
def test_a_bucket_that_was_deleted_meanwhile_stays_closed_at_its_former_home(east, west):
    bucket = protected(west, east)
    with cut(east, west):
        put(west, bucket, "unsent")
        fail_over(west, east, bucket)
        east.s3.delete_bucket(Bucket=bucket)
    wait_until_connected(east, west)
    west.wait(lambda: f"{bucket} was deleted" in west.problems(), "the report")
    assert read(west.patient, bucket, "unsent") == "NoSuchBucket"
    west.store.manage("namespace", "resolve", bucket, "--open")
    assert read(east.patient, bucket, "unsent") == b"data"
