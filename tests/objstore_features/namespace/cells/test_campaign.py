"""Kills, restarts and rebuilds of joined cells, while clients write."""

import os
import secrets
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests
from botocore.exceptions import BotoCoreError

from tests.objstore_features.namespace.cells.writers import Writers
from tests.support import faults
from tests.support.accounts import patient_client
from tests.support.cells import (
    add_standby,
    cut,
    error_code,
    headers_of,
    history,
    move,
    wait_for_standby,
    wait_until_connected,
    wait_until_moved,
)
from tests.support.local_store import running_store

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]

MOVE_POINTS = ("sent", "fenced", "closed", "switched", "activating", "removing")
WRITABLE = """
SELECT FROM bucket b WHERE name = %s
   AND NOT EXISTS (SELECT FROM bucket_document WHERE bucket_id = b.id AND kind = 'cell_role')
"""


def restart(cell):
    cell.store.kill_everything()
    cell.store.start()
    cell.connect()


def rebuild(cell):
    cell.store.stop()
    shutil.rmtree(cell.store.home / "postgresql")
    cell.store.manage("rebuild")
    cell.store.start()
    cell.connect()


def fill(cell, bucket, count):
    with ThreadPoolExecutor(8) as threads:
        put = cell.patient.put_object
        list(threads.map(lambda n: put(Bucket=bucket, Key=f"old/{n}", Body=b"x"), range(count)))


def count_old(cell, bucket):
    return cell.patient.list_objects_v2(Bucket=bucket, Prefix="old/")["KeyCount"]


@pytest.mark.parametrize("point", MOVE_POINTS)
def test_a_kill_at_each_step_of_a_move_leaves_one_home_and_every_write(east, west, point):
    # The direction alternates, so that the directory is killed as the source and as the target.
    source, target = (east, west) if MOVE_POINTS.index(point) % 2 else (west, east)
    victim, name = target if point == "activating" else source, f"namespace.{point}"
    bucket = source.bucket()
    fill(source, bucket, 600)
    faults.arm(victim.store.home, {name: "kill"})
    with Writers(bucket, [east, west]) as writers:
        source.rest("POST", f"buckets/{bucket}/move", json={"cell": target.name})
        victim.wait(lambda: name in faults.fired(victim.store.home), name)
        faults.disarm(victim.store.home)
        restart(victim)
        # The target is asked first: it becomes writable only after the source has stopped.
        assert not (target.sql(WRITABLE, bucket) and source.sql(WRITABLE, bucket))
        wait_until_moved(bucket, source, target)
    wait_until_connected(east, west)
    writers.check(source.patient)
    assert count_old(source, bucket) == 600


@pytest.mark.parametrize("victim_name", ["east", "west"])
def test_names_have_one_owner_when_a_cell_dies_amid_racing_creations(east, west, victim_name):
    other = east.rest("POST", "tenants", json={"name": f"r{secrets.token_hex(4)}"}).json()
    clients = {east: east.s3, west: west.client(other["access_key"], other["secret_key"])}
    prefix, stop, won = f"race-{secrets.token_hex(3)}-", threading.Event(), {}

    def create(cell, name):
        try:
            return error_code(clients[cell].create_bucket, Bucket=name) is None
        except BotoCoreError:
            return False

    def race(threads):
        while not stop.wait(0.1):
            name = f"{prefix}{len(won)}"
            attempts = {cell: threads.submit(create, cell, name) for cell in clients}
            won[name] = [cell.name for cell, attempt in attempts.items() if attempt.result()]

    with ThreadPoolExecutor(3) as threads:
        racing = threads.submit(race, threads)
        try:
            east.wait(lambda: len(won) >= 10, "some buckets")
            restart({"east": east, "west": west}[victim_name])
            wait_until_connected(east, west)
        finally:
            stop.set()
        racing.result()

    def owners():
        query = "SELECT name FROM bucket WHERE name LIKE %s"
        return sorted((n, cell.name) for cell in clients for (n,) in cell.sql(query, f"{prefix}%"))

    entries = "SELECT name, cell FROM namespace_bucket WHERE name LIKE %s ORDER BY name"
    east.wait(lambda: east.sql(entries, f"{prefix}%") == owners(), "the names to settle")
    homes = dict(owners())
    assert len(homes) == len(owners())
    assert all(winners in ([], [homes.get(name)]) for name, winners in won.items())


def test_the_directory_cell_is_lost_under_writes_and_comes_back(east, west):
    bucket = east.bucket(versioned=True)
    add_standby(bucket, east, west)
    acknowledged, stop = {}, threading.Event()

    def write(cell):
        while not stop.wait(0.03):
            key, body = f"{cell.name}/{len(acknowledged) % 20}", os.urandom(2000)
            try:
                answer = cell.s3.put_object(Bucket=bucket, Key=key, Body=body)
            except BotoCoreError, cell.s3.exceptions.ClientError:
                continue
            acknowledged[key, answer["VersionId"]] = body

    def wait_for_writes():
        wanted = len(acknowledged) + 40
        west.wait(lambda: len(acknowledged) >= wanted, "more writes")

    with ThreadPoolExecutor(2) as threads:
        writing = [threads.submit(write, cell) for cell in (east, west)]
        try:
            wait_for_writes()
            east.store.kill_everything()
            assert "x-objstore-stale-read" in headers_of(west.patient.head_bucket(Bucket=bucket))
            west.store.manage("namespace", "promote")
            assert west.store.manage_json("namespace", "failover", "east")["buckets"] >= 1
            wait_for_writes()
            restart(east)
            west.wait(lambda: west.placement(bucket).get("standby") == "east", "the merge")
            west.store.manage("namespace", "failback", "east")
            west.wait(lambda: west.placement(bucket).get("cell") == "east", "the way back")
            wait_for_writes()
        finally:
            stop.set()
        for one in writing:
            one.result()
    wait_for_standby(bucket, east, west)
    for (key, version), body in acknowledged.items():
        assert west.s3.get_object(Bucket=bucket, Key=key, VersionId=version)["Body"].read() == body
    east.store.manage("namespace", "promote")
    wait_until_connected(east, west)


def test_writes_that_outlive_their_deleted_bucket_can_be_recovered(east, west):
    bucket = west.bucket(versioned=True)
    add_standby(bucket, west, east)
    west.store.manage("jobs", "pause", "--family", "mirror")
    west.s3.put_object(Bucket=bucket, Key="k", Body=b"unmerged")
    east.rest("POST", "namespace/cells/west/failover")
    east.patient.delete_bucket(Bucket=bucket)
    west.store.manage("jobs", "resume", "--family", "mirror")
    west.wait(lambda: "namespace resolve" in str(west.get("namespace")["problems"]), "the report")
    west.store.manage("namespace", "resolve", bucket, "--rename", f"{bucket}-2")
    assert east.patient.get_object(Bucket=f"{bucket}-2", Key="k")["Body"].read() == b"unmerged"


def test_both_cells_are_rebuilt_after_a_bucket_has_moved_there_and_back(east, west):
    moved, backed = east.bucket(), west.bucket(versioned=True)
    east.s3.put_object(Bucket=moved, Key="k", Body=b"null")
    east.s3.put_bucket_versioning(Bucket=moved, VersioningConfiguration={"Status": "Enabled"})
    large = {"Body": os.urandom(17 << 20), "ServerSideEncryption": "AES256"}
    east.s3.put_object(Bucket=moved, Key="large", **large)
    doomed = east.s3.put_object(Bucket=moved, Key="k", Body=b"doomed")["VersionId"]
    upload = {"Bucket": moved, "Key": "open"}
    upload["UploadId"] = east.s3.create_multipart_upload(**upload)["UploadId"]
    etag = east.s3.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]
    move(moved, east, west)
    east.s3.delete_object(Bucket=moved, Key="k", VersionId=doomed)
    east.s3.put_object(Bucket=moved, Key="k", Body=b"in the west")
    move(moved, west, east)
    west.s3.put_object(Bucket=backed, Key="k", Body=b"before")
    add_standby(backed, west, east)
    before = [history(east.s3, bucket) for bucket in (moved, backed)]

    for cell in (east, west):
        rebuild(cell)
        wait_until_connected(east, west)
        assert [history(west.patient, bucket) for bucket in (moved, backed)] == before
    assert not west.has_copy(moved)
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    west.s3.complete_multipart_upload(**upload, MultipartUpload=parts)
    assert west.s3.get_object(Bucket=moved, Key="open")["Body"].read() == b"part"
    east.s3.put_object(Bucket=backed, Key="k", Body=b"after")
    wait_for_standby(backed, west, east)
    key = west.rest("POST", "access-keys", json={}).json()
    west.client(key["access_key"], key["secret_key"]).list_buckets()


def test_archived_objects_and_replication_go_on_at_the_new_home(east, west, tmp_path):
    with running_store() as third:
        keys = (
            f"--access-key={third.access.access_key}",
            f"--secret-key={third.access.secret_key}",
        )
        for cell in (east, west):
            location = f"location={tmp_path / cell.name}"
            cell.store.manage(
                "tier", "add", "GLACIER", "--backend=filesystem", "--option", location
            )
            cell.store.manage("remote", "add", "far", "--endpoint", third.access.endpoint, *keys)
        bucket, far, on = east.bucket(versioned=True), patient_client(third), {"Status": "Enabled"}
        far.create_bucket(Bucket=bucket)
        far.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=on)
        rule = on | {"Priority": 1, "Filter": {"Prefix": "r/"}, "DeleteMarkerReplication": on}
        rule["Destination"] = {"Bucket": f"arn:objstore:s3:far::{bucket}"}
        east.s3.put_bucket_replication(
            Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": [rule]}
        )
        body = os.urandom(300_000)
        east.s3.put_object(Bucket=bucket, Key="cold", Body=body, StorageClass="GLACIER")
        east.s3.put_object(Bucket=bucket, Key="r/before", Body=b"x")
        east.wait(lambda: any(p.is_file() for p in (tmp_path / "east").rglob("*")), "the archive")

        move(bucket, east, west)

        east.s3.put_object(Bucket=bucket, Key="r/after", Body=b"x")
        west.wait(lambda: far.list_objects_v2(Bucket=bucket)["KeyCount"] == 2, "the replicas")
        assert len(far.list_object_versions(Bucket=bucket)["Versions"]) == 2
        west.wait(lambda: any(p.is_file() for p in (tmp_path / "west").rglob("*")), "the archive")
        cold = {"Bucket": bucket, "Key": "cold"}
        assert east.s3.head_object(**cold)["StorageClass"] == "GLACIER"
        east.s3.restore_object(**cold, RestoreRequest={"Days": 1})
        west.wait(lambda: error_code(east.s3.get_object, **cold) is None, "the restore")
        assert east.s3.get_object(**cold)["Body"].read() == body


def test_a_cell_refuses_requests_once_it_has_been_cut_off_for_too_long(east, west):
    bucket = west.bucket()

    def listing():
        return error_code(west.s3.list_objects_v2, Bucket=bucket)

    west.store.configure("OBJSTORE_NAMESPACE_MAX_ISOLATION_S", "20")
    try:
        restart(west)
        with cut(east, west):
            assert listing() is None
            west.wait(lambda: listing() == "CellUnavailable", "the refusal")
            assert requests.get(f"{west.endpoint}/ready").status_code == 503
            assert "refuses requests" in west.store.manage("namespace", "status")
            assert error_code(east.s3.list_buckets) is None
            west.store.kill_everything()
        west.store.start()
        assert listing() is None
    finally:
        west.store.configure("OBJSTORE_NAMESPACE_MAX_ISOLATION_S", "0")
        restart(west)
