"""A cell that was restored, rebuilt or rolled back rejoins the others, and does not lead them."""

import json
import secrets
import shutil
import socket

import pytest

from tests.support.cells import (
    cut,
    error_code,
    fail_over,
    keys_of,
    move,
    protected,
    put,
    read,
    wait_for_standby,
    wait_until_connected,
)
from tests.support.iceberg import catalog_at, ids, new_warehouse, rows

pytestmark = pytest.mark.cluster


def new_key(cell):
    made = cell.rest("POST", "access-keys", json={}).json()
    return made["access_key"], made["secret_key"]


def new_tenant_with_bucket(directory, home):
    """Its client, and the bucket's name."""
    name = f"t{secrets.token_hex(5)}"
    made = directory.rest("POST", "tenants", json={"name": name}).json()
    s3 = home.client(made["access_key"], made["secret_key"])
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=b"data")
    return s3, name


@pytest.mark.extended
def test_a_restore_takes_back_only_what_no_other_cell_has_a_part_in(east, west):
    """East holds the directory."""
    alone, deleted, leaving, arriving = east.bucket(), east.bucket(), east.bucket(), west.bucket()
    shared, key = protected(east, west), new_key(east)
    erased = put(east, shared, "erased")
    for bucket in (alone, leaving, arriving):
        put(east, bucket, "k", b"before")
    lakes = [new_warehouse(east, east.bucket()), new_warehouse(east, protected(east, west))]
    moment = east.back_up()

    for lake in lakes:
        catalog_at(east, lake).load_table("sales.orders").append(rows(2))
    put(east, alone, "k", b"after")
    put(east, shared, "later")
    east.s3.delete_object(Bucket=shared, Key="erased", VersionId=erased)
    east.s3.delete_bucket(Bucket=deleted)
    created = east.bucket()
    east.rest("PATCH", f"access-keys/{key[0]}", json={"enabled": False})
    tenant, ledger = new_tenant_with_bucket(east, west)
    move(leaving, east, west)
    move(arriving, west, east)
    said = east.restore("--to", moment, "--restore-access")

    assert all(bucket in said for bucket in (shared, arriving, deleted, created))
    wait_until_connected(east, west)
    assert [read(west.patient, one, "k") for one in (alone, leaving, arriving)] == [b"before"] * 3
    assert not east.has_copy(leaving)
    wait_for_standby(shared, east, west)
    assert keys_of(east, shared) == ["later"]
    wait_for_standby(lakes[1], east, west)
    assert [ids(catalog_at(east, lake), "sales.orders") for lake in lakes] == [[1], [1, 2]]
    assert read(tenant, ledger, "k") == b"data"
    for cell in (east, west):
        assert error_code(cell.client(*key).list_buckets) == "InvalidAccessKeyId"

    east.wait(lambda: f"has lost the bucket {created}" in east.problems(), "the loss")
    assert read(east.s3, created, "k") == "ServiceUnavailable"
    assert error_code(east.s3.create_bucket, Bucket=created) == "ServiceUnavailable"
    assert f"{deleted} was deleted" in east.problems()
    assert error_code(west.s3.head_bucket, Bucket=deleted) == "404"
    for bucket in (created, deleted):
        east.store.manage("namespace", "resolve", bucket, "--discard")
        west.s3.create_bucket(Bucket=bucket)
        assert bucket not in east.problems()


@pytest.mark.extended
def test_a_directory_whose_disks_were_rolled_back_learns_from_the_others(east, west):
    shared, alone, key = protected(east, west), east.bucket(), new_key(east)
    leaving, erased = east.bucket(), put(east, shared, "erased")
    with east.snapshot():
        wait_until_connected(east, west)
        put(east, shared, "later")
        east.s3.delete_object(Bucket=shared, Key="erased", VersionId=erased)
        east.s3.put_bucket_tagging(Bucket=shared, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
        east.rest("DELETE", f"access-keys/{key[0]}")
        tenant, ledger = new_tenant_with_bucket(east, west)
        created = protected(east, west)
        put(east, created, "k")
        move(leaving, east, west)
        for bucket in (shared, created):
            wait_for_standby(bucket, east, west)

    wait_until_connected(east, west)
    for cell in (east, west):
        assert error_code(cell.client(*key).list_buckets) == "InvalidAccessKeyId"
    assert read(tenant, ledger, "k") == b"data"
    east.wait(lambda: keys_of(east, shared) == ["later"], "the standby's versions")
    assert east.s3.get_bucket_tagging(Bucket=shared)["TagSet"]
    east.wait(lambda: east.role(created) == "", "the lost bucket")
    for bucket in (shared, created):
        wait_for_standby(bucket, east, west)
    assert read(east.s3, created, "k") == b"data"
    assert alone in east.problems()
    assert f"{leaving} has moved to west" in east.problems()
    east.store.manage("namespace", "resolve", leaving, "--discard")
    east.rest("DELETE", "namespace/notices")


@pytest.mark.extended
def test_half_a_copy_is_not_opened_as_the_whole_bucket(east, west):
    bucket, name = east.bucket(), f"key-{secrets.token_hex(4)}"
    east.rest("POST", "kms-keys", json={"name": name})
    put(east, bucket, "first")
    put(east, bucket, "second", ServerSideEncryption="aws:kms", SSEKMSKeyId=name)
    east.rest("POST", f"buckets/{bucket}/move", json={"cell": "west"})
    east.wait(lambda: name in east.problems(), "the move to be held up")
    with west.snapshot():
        west.rest("POST", "kms-keys", json={"name": name})
        east.wait(lambda: not east.has_copy(bucket), "the move")
    west.wait(lambda: f"home of {bucket}, but may have only a part" in west.problems(), "a report")
    assert read(west.s3, bucket, "first") == "ServiceUnavailable"
    west.store.manage("namespace", "resolve", bucket, "--open")
    assert read(west.patient, bucket, "first") == b"data"
    west.rest("DELETE", "namespace/notices")
    wait_until_connected(east, west)


@pytest.mark.extended
def test_a_delete_at_the_new_home_survives_its_rebuild(east, west):
    bucket = protected(west, east)
    put(west, bucket, "kept")
    erased = put(west, bucket, "erased")
    wait_for_standby(bucket, west, east)
    with cut(east):
        unsent = put(west, bucket, "unsent")
        west.store.stop()
    fail_over(west, east, bucket)
    east.patient.delete_object(Bucket=bucket, Key="unsent", VersionId=unsent)
    east.patient.delete_object(Bucket=bucket, Key="erased", VersionId=erased)
    east.rebuild()
    assert "gone back in time" in east.rest("POST", "access-keys", 503, json={}).text
    west.start()
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)
    assert keys_of(east, bucket) == ["kept"]


@pytest.mark.extended
@pytest.mark.parametrize("how", ["start", "rebuild", "together"])
def test_a_returning_cell_never_serves_a_bucket_that_failed_over(east, west, how):
    bucket = protected(west, east)
    version = put(west, bucket, "k", b"before")
    wait_for_standby(bucket, west, east)
    west.store.stop()
    fail_over(west, east, bucket)
    east.patient.put_object(Bucket=bucket, Key="k", Body=b"after")
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObjectVersion"}
    policy = {"Statement": [deny | {"Resource": f"arn:aws:s3:::{bucket}/*"}]}
    east.s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    if how == "rebuild":
        shutil.rmtree(west.store.home / "postgresql")
        west.store.manage("rebuild")
    elif how == "together":
        east.store.stop()
        east.store.start(wait=False)

    west.store.start()

    assert read(west.patient, bucket, "k") == b"after"
    refused = error_code(west.patient.delete_object, Bucket=bucket, Key="k", VersionId=version)
    assert refused == "AccessDenied"
    east.store.wait_until_ready()
    for cell in (east, west):
        cell.connect()
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)


@pytest.mark.extended
def test_a_cell_whose_port_is_taken_serves_and_opens_the_port_later(east, west):
    bucket = west.bucket()
    put(west, bucket, "k")
    west.store.stop()

    with socket.create_server(("127.0.0.1", west.store.cell_port)):
        west.start()
        assert read(west.patient, bucket, "k") == b"data"

    wait_until_connected(east, west)
    assert read(east.patient, bucket, "k") == b"data"


@pytest.mark.extended
def test_a_cell_that_has_missed_a_rotation_gets_the_secret_with_a_token(east, west):
    with west.snapshot():
        wait_until_connected(east, west)
        east.rest("POST", "namespace/rotate-secret")
    east.wait(lambda: "west does not report" in east.problems(), "the cell to be shut out")
    plain = east.store.manage("namespace", "token").strip()
    assert "already is the cell west" in west.store.command("namespace", "join", plain).stderr
    token = east.store.manage("namespace", "token", "--cell", "west").strip()
    west.store.manage("namespace", "join", token)
    wait_until_connected(east, west)
    west.rest("DELETE", "namespace/notices")


@pytest.mark.extended
def test_a_cell_that_returns_cut_off_serves_only_buckets_without_a_standby(east, west):
    moved, stayed, alone = protected(west, east), protected(west, east), west.bucket()
    for bucket in (moved, stayed, alone):
        put(west, bucket, "k")
    wait_for_standby(moved, west, east)
    west.store.stop()
    fail_over(west, east, moved)
    east.patient.put_object(Bucket=moved, Key="k", Body=b"after")

    with cut(east, west):
        west.start()
        assert read(west.patient, alone, "k") == b"data"
        for bucket in (moved, stayed):
            assert {
                error_code(west.s3.get_object, Bucket=bucket, Key="k"),
                error_code(west.s3.put_object, Bucket=bucket, Key="k"),
                error_code(west.s3.copy_object, Bucket=alone, Key="c", CopySource=f"{bucket}/k"),
            } == {"ServiceUnavailable"}
            west.rest("GET", f"buckets/{bucket}", 503)
        assert "may have failed over to east" in str(west.problems())
        west.store.manage("namespace", "confirm", "east")
        assert read(west.patient, stayed, "k") == b"data"

    wait_until_connected(east, west)
    wait_for_standby(moved, east, west)
    assert read(west.patient, moved, "k") == b"after"
    assert read(west.patient, stayed, "k") == b"data"
