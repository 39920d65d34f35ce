"""A copy behaves like the original, or status and `failover` say why it does not."""

import secrets
import time
from contextlib import contextmanager

import psycopg
import pytest

from tests.support.cells import (
    add_standby,
    cut,
    error_code,
    fail_over,
    keys_of,
    move,
    protected,
    put,
    read,
    swift,
    wait_for_standby,
    wait_until_connected,
    wait_until_moved,
)
from tests.support.partitions import relay

pytestmark = pytest.mark.cluster

OF_BUCKET = "bucket_id = (SELECT id FROM bucket WHERE name = %s)"


def add_tier(cell, name, **fields):
    options = {"location": str(cell.store.home / f"tier-{name}")}
    body = {"name": name, "backend": "filesystem", "options": options, **fields}
    cell.rest("POST", "storage-classes", json=body)


def mirror_of(cell, bucket):
    return cell.placement(bucket)["mirrors"][0]


@contextmanager
def failpoint(cell, text):
    (path := cell.store.home / "failpoints").write_text(text)
    try:
        yield
    finally:
        path.write_text("")


@pytest.mark.extended
def test_a_move_keeps_each_version_as_readable_as_it_was(east, west):
    bucket = west.bucket()
    put(west, bucket, "label", StorageClass="GLACIER_IR")
    for cell in (east, west):
        add_tier(cell, "GLACIER_IR")
    for key in ("archived", "restored"):
        put(west, bucket, key, StorageClass="GLACIER_IR")
    west.s3.restore_object(Bucket=bucket, Key="restored", RestoreRequest={"Days": 1000})
    west.wait(lambda: read(west.s3, bucket, "restored") == b"data", "the restore")
    move(bucket, west, east)
    found = [read(east.s3, bucket, key) for key in ("label", "archived", "restored")]
    assert found == [b"data", "InvalidObjectState", b"data"]


@pytest.mark.extended
def test_a_copy_has_the_noncurrent_dates_and_access_times_of_its_home(east, west):
    bucket = protected(west, east)
    first = put(west, bucket, "k")
    wait_for_standby(bucket, west, east)
    with cut(east):
        between = put(west, bucket, "k")
        time.sleep(1.1)  # dates are whole seconds
        put(west, bucket, "k")
        west.s3.delete_object(Bucket=bucket, Key="k", VersionId=between)
    wait_until_connected(east, west)
    wait_for_standby(bucket, west, east)
    dates = f"SELECT id, superseded_at FROM version WHERE {OF_BUCKET} ORDER BY rank"
    assert east.sql(dates, bucket) == west.sql(dates, bucket)

    west.sql(
        "INSERT INTO object_access "
        "SELECT id, bucket_id, now(), 7, false FROM version WHERE id = %s",
        first,
    )
    west.sql(f"UPDATE namespace_mirror SET scanned = '2000-01-01' WHERE {OF_BUCKET}", bucket)
    reads = f"SELECT * FROM object_access WHERE {OF_BUCKET}"
    east.wait(lambda: east.sql(reads, bucket) == west.sql(reads, bucket), "the access times")


@pytest.mark.extended
def test_a_version_that_is_overtaken_and_never_sent_still_dates_its_predecessor(east, west):
    bucket, name = protected(west, east), f"key-{secrets.token_hex(4)}"
    west.rest("POST", "kms-keys", json={"name": name})
    put(west, bucket, "k")
    wait_for_standby(bucket, west, east)
    stuck = put(west, bucket, "k", ServerSideEncryption="aws:kms", SSEKMSKeyId=name)
    time.sleep(1.1)  # dates are whole seconds
    last = put(west, bucket, "k")
    east.wait(lambda: east.sql("SELECT FROM version WHERE id = %s", last), "the last version")
    west.s3.delete_object(Bucket=bucket, Key="k", VersionId=stuck)
    wait_for_standby(bucket, west, east)
    dates = f"SELECT id, superseded_at FROM version WHERE {OF_BUCKET} ORDER BY rank"
    assert east.sql(dates, bucket) == west.sql(dates, bucket)


@pytest.mark.extended
def test_a_disabled_key_closes_the_standby_until_it_is_disabled_there_too(east, west):
    bucket, name = protected(west, east), f"key-{secrets.token_hex(4)}"
    for cell in (east, west):
        cell.rest("POST", "kms-keys", json={"name": name})
    put(west, bucket, "k", ServerSideEncryption="aws:kms", SSEKMSKeyId=name)
    wait_for_standby(bucket, west, east)
    west.rest("PATCH", f"kms-keys/{name}", json={"enabled": False})
    west.wait(lambda: f"a disabled KMS key {name}" in west.problems(), "the report")
    assert east.role(bucket) == "incoming"
    outcome = fail_over(west, east, bucket)
    assert (outcome["buckets"], outcome["examples"]) == (0, [bucket])
    assert name in outcome["incomplete"][0]["reason"]
    east.rest("PATCH", f"kms-keys/{name}", json={"enabled": False})
    east.wait(lambda: east.role(bucket) == "standby", "the standby")


@pytest.mark.extended
def test_segments_in_any_container_tie_it_to_their_manifests(east, west):
    videos, dynamic, static = (west.bucket(versioned=True) for _ in range(3))
    session, account = swift(west)
    for parts in (dynamic, static):
        put(west, parts, "big/1")
    manifest = {"X-Object-Manifest": f"{dynamic}/big/"}
    session.put(f"{account}/{videos}/a", b"", headers=manifest).raise_for_status()
    listed = [{"path": f"/{static}/big/1"}]
    session.put(f"{account}/{videos}/b?multipart-manifest=put", json=listed).raise_for_status()
    to_east = {"json": {"cell": "east"}}
    for parts in (dynamic, static):
        assert videos in west.rest("POST", f"buckets/{parts}/move", 409, **to_east).text
        assert parts in west.rest("PUT", f"buckets/{videos}/standby", 409, **to_east).text
    for bucket in (dynamic, static, videos):
        add_standby(bucket, west, east)

    later = west.bucket()
    manifest = {"X-Object-Manifest": f"{later}/big/"}
    session.put(f"{account}/{videos}/c", b"", headers=manifest).raise_for_status()
    west.wait(lambda: later in mirror_of(west, videos)["last_error"], "the new tie")
    assert later in fail_over(west, east, videos)["incomplete"][0]["reason"]
    assert fail_over(west, east, videos, dynamic, static, include_incomplete=True)["buckets"] == 3
    assert [read(east.patient, videos, key) for key in "ab"] == [b"data"] * 2


def test_a_rule_that_is_deleted_while_dormant_stays_deleted(east, west):
    bucket, name = protected(west, east), f"COLD{secrets.token_hex(3).upper()}"
    add_tier(west, name, coldness=900)
    rule = {"Status": "Enabled", "Filter": {}, "Transitions": [{"Days": 900, "StorageClass": name}]}
    rules = {"Bucket": bucket, "LifecycleConfiguration": {"Rules": [rule]}}
    west.s3.put_bucket_lifecycle_configuration(**rules)
    west.wait(lambda: "lacks" in mirror_of(west, bucket)["last_error"], "the missing class")
    assert fail_over(west, east, bucket, include_incomplete=True)["buckets"] == 1
    assert f"of {bucket} cannot be applied" in east.problems()
    east.patient.delete_bucket_lifecycle(Bucket=bucket)
    assert f"of {bucket} cannot be applied" not in east.problems()
    assert east.sql(f"SELECT dormant FROM namespace_holding WHERE {OF_BUCKET}", bucket) == [({},)]


@pytest.mark.extended
def test_deletes_that_replication_has_not_sent_are_sent_by_the_new_home(east, west):
    bucket, remote = west.bucket(versioned=True), f"far-{secrets.token_hex(3)}"
    target = east.bucket(versioned=True)
    with relay(int(east.endpoint.rpartition(":")[2])) as link:
        access = east.store.access
        keys = {"access_key": access.access_key, "secret_key": access.secret_key}
        for cell in (east, west):
            cell.rest("POST", "remotes", json={"name": remote, "endpoint": link.url, **keys})
        rule = {"destination": f"arn:objstore:s3:{remote}::{target}", "version_deletes": True}
        west.rest("PUT", f"buckets/{bucket}/replication", json={"rules": [rule]})
        version = put(west, bucket, "k")
        west.wait(lambda: read(east.s3, target, "k") == b"data", "the replica")
        for method, what in (("PUT", "standby"), ("POST", "move")):
            refusal = west.rest(method, f"buckets/{bucket}/{what}", 409, json={"cell": east.name})
            assert f"{target} in the cell east shares replicated versions" in refusal.text
        link.refused.add(str(west.store.home))
        west.s3.delete_object(Bucket=bucket, Key="k", VersionId=version)
        add_standby(bucket, west, east)
        with cut(east, west):
            assert fail_over(west, east, bucket)["buckets"] == 1
            east.wait(lambda: read(east.s3, target, "k") == "NoSuchKey", "the replica's delete")
        east.s3.delete_bucket_replication(Bucket=bucket)
    wait_until_connected(east, west)


@pytest.mark.extended
def test_each_version_keeps_its_destinations_through_a_failover_and_a_merge(east, west):
    bucket, remote = protected(west, east), f"far-{secrets.token_hex(3)}"
    first, later = west.bucket(versioned=True), west.bucket(versioned=True)
    arns = [f"arn:objstore:s3:{remote}::{one}" for one in (first, later)]
    state = f"SELECT key, version_destinations(v) FROM version v WHERE {OF_BUCKET} ORDER BY key"

    def set_rules(*destinations):
        rules = [{"destination": one, "version_deletes": True} for one in destinations]
        west.rest("PUT", f"buckets/{bucket}/replication", json={"rules": rules})

    def wait_for_state():
        west.wait(lambda: east.sql(state, bucket) == west.sql(state, bucket), "the same state")

    with relay(int(west.endpoint.rpartition(":")[2])) as link:
        access = west.store.access
        keys = {"access_key": access.access_key, "secret_key": access.secret_key}
        for cell in (east, west):
            cell.rest("POST", "remotes", json={"name": remote, "endpoint": link.url, **keys})
            # Its own ids show that the new home has them.
            cell.sql("UPDATE remote SET is_objstore = false WHERE name = %s RETURNING id", remote)
        set_rules(arns[0])
        doomed = put(west, bucket, "deleted")
        put(west, bucket, "sent")
        west.wait(lambda: all("copies" in str(row) for row in west.sql(state, bucket)), "the ids")
        wait_for_state()
        # As a standby that an earlier release has filled.
        east.sql(f"DELETE FROM replication_handover WHERE {OF_BUCKET} RETURNING 1", bucket)
        outdated = f"UPDATE namespace_mirror SET handovers = '' WHERE {OF_BUCKET}"
        west.sql(f"{outdated} RETURNING id", bucket)
        link.refused.add(str(west.store.home))
        put(west, bucket, "waiting")
        set_rules(*arns)
        wait_for_state()
        west.wait(lambda: fail_over(west, east, bucket, dry_run=True)["buckets"], "a whole standby")
        with cut(east, west):
            put(west, bucket, "only at the former home")
            assert fail_over(west, east, bucket)["buckets"] == 1
        wait_until_connected(east, west)
        east.patient.delete_object(Bucket=bucket, Key="deleted", VersionId=doomed)
        wanted = ["only at the former home", "sent", "waiting"]
        east.wait(lambda: keys_of(west, first) == wanted, "the backlog")
        east.wait(lambda: keys_of(west, later) == ["only at the former home"], "the later rule")
        east.wait(lambda: not east.sql("SELECT FROM replication_transfer"), "the last answer")
        wait_for_standby(bucket, east, west)
        wait_for_state()
        east.s3.delete_bucket_replication(Bucket=bucket)


@pytest.mark.extended
def test_a_standby_is_incomplete_while_a_later_replica_blocks_a_version(east, west):
    bucket, target = protected(west, east), east.bucket(versioned=True)
    remote, access = f"far-{secrets.token_hex(3)}", east.store.access
    keys = {"access_key": access.access_key, "secret_key": access.secret_key}
    for cell in (east, west):
        cell.rest("POST", "remotes", json={"name": remote, "endpoint": east.endpoint, **keys})
    rule = {"destination": f"arn:objstore:s3:{remote}::{target}"}
    west.rest("PUT", f"buckets/{bucket}/replication", json={"rules": [rule]})
    with cut(east, west):
        version = put(west, bucket, "k")
        west.wait(lambda: read(east.s3, target, "k") == b"data", "the replica")
    wait_until_connected(east, west)
    west.wait(lambda: "has a replica" in mirror_of(west, bucket)["last_error"], "the conflict")

    outcome = fail_over(west, east, bucket)
    assert outcome["buckets"] == 0
    assert "replicas in another bucket" in outcome["incomplete"][0]["reason"]

    west.s3.delete_bucket_replication(Bucket=bucket)
    east.s3.delete_object(Bucket=target, Key="k", VersionId=version)
    wait_for_standby(bucket, west, east)
    west.wait(lambda: fail_over(west, east, bucket, dry_run=True)["buckets"], "a complete standby")


def test_lag_counts_a_write_that_an_open_transaction_keeps_out_of_the_queue(east, west):
    bucket = protected(west, east)
    # The bucket's first settings may still be in the change feed, and would count as lag too.
    west.wait(lambda: mirror_of(west, bucket)["lag_s"] == 0, "the settings")

    def lags_with_an_empty_queue():
        mirror = mirror_of(west, bucket)
        return mirror["lag_s"] > 1 and mirror["pending_items"] == 0

    with psycopg.connect(west.store.database_url) as holding_up:
        holding_up.execute("SELECT pg_current_xact_id()")
        put(west, bucket, "k")
        west.wait(lags_with_an_empty_queue, "the lag")
        assert fail_over(west, east, bucket, dry_run=True)["max_lag_s"] > 0
    wait_for_standby(bucket, west, east)
    west.wait(lambda: mirror_of(west, bucket)["lag_s"] == 0, "the end of the lag")
    assert west.role(bucket) == ""


@pytest.mark.extended
def test_a_slow_last_step_gets_the_longer_fences(east, west):
    bucket = west.bucket()
    put(west, bucket, "k")
    with failpoint(west, "namespace.fenced=delay:5000*"):
        west.rest("POST", f"buckets/{bucket}/move", json={"cell": "east"})
        wait_until_moved(bucket, west, east)
    assert read(east.s3, bucket, "k") == b"data"


@pytest.mark.extended
def test_the_former_home_of_a_move_opens_when_the_target_is_lost_and_merges_it_later(east, west):
    bucket = east.bucket()
    for key in ("kept", "replaced", "deleted-east", "deleted-west"):
        put(east, bucket, key, b"old")
    with failpoint(east, "namespace.switched=delay:3000"):
        east.rest("POST", f"buckets/{bucket}/move", json={"cell": "west"})
        west.wait(lambda: west.role(bucket) == "", "the switch")
        with cut(east, west):
            put(west, bucket, "replaced", b"west")
            west.s3.delete_object(Bucket=bucket, Key="deleted-west")
            assert error_code(east.s3.head_bucket, Bucket=bucket) == "503"
            assert fail_over(west, east, bucket)["buckets"] == 1
            east.patient.delete_object(Bucket=bucket, Key="deleted-east")
            assert read(east.s3, bucket, "replaced") == b"old"
    wait_until_connected(east, west)
    wait_until_moved(bucket, west, east)
    keys = [one["Key"] for one in west.patient.list_objects_v2(Bucket=bucket)["Contents"]]
    assert {key: read(east.s3, bucket, key) for key in keys} == {
        "kept": b"old",
        "replaced": b"west",
    }
