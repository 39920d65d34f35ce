"""A live store goes back in time by accident and on purpose, and loses and revives nothing."""

import json
import os
import shutil
import subprocess
import time
from datetime import UTC, datetime, timedelta

import pytest
import requests
from botocore.exceptions import BotoCoreError, ClientError

from tests.cluster.test_backup import ask, files
from tests.support.accounts import client_for, patient_client
from tests.support.local_store import SMALL, running_store, wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


def contents(s3, bucket):
    keys = [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def works(store, key):
    try:
        client_for(store.access.endpoint, key["access_key"], key["secret_key"]).list_buckets()
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403  # noqa: PT017
        return False
    return True


def first_answer(store, key):
    once = {"retries": {"total_max_attempts": 1}}
    client = client_for(store.access.endpoint, key["access_key"], key["secret_key"], **once)

    def answer():
        try:
            return client.list_buckets()
        except BotoCoreError:
            return None
        except ClientError as error:
            return error.response["Error"]["Code"]

    return wait_for(answer, "the gateway", within_s=180, tail=store.log_tail)


def first_console_page(store):
    def answers():
        try:
            return [requests.get(f"http://127.0.0.1:{store._ports[1]}/ui/login/", timeout=120)]
        except requests.ConnectionError:  # the console starts after the gateway
            return []

    return wait_for(answers, "the console", tail=store.log_tail)[0]


def start_without_merging(store, s3, key, bodies):
    """Once because the start cannot merge, and once because it is told not to."""
    shards = set(files(store, "shards/*/*/*"))
    for file in shards:
        os.utime(file, (time.time() - 2 * 86_400,) * 2)

    journals = {file.parent for file in files(store, "journal/*")}
    for journal in journals:  # without it, the start cannot take the newer data in
        journal.rename(journal.with_name("hidden"))
    store.start(wait=False)
    assert first_answer(store, key) == "OutdatedDatabase"
    wait_for(lambda: "objstore reconcile" in (store.home / "runner.log").read_text(), "advice")
    assert not store.is_ready()
    console = first_console_page(store)
    assert (console.status_code, "objstore reconcile" in console.text) == (503, True)
    status = store.command("status").stdout
    assert ("requests are refused" in status, "--accept-gaps" in status) == (True, True)
    store.stop()
    for journal in journals:
        shutil.copytree(journal.with_name("hidden"), journal, dirs_exist_ok=True)

    store.configure("OBJSTORE_DATABASE_SERVE_OUTDATED", "true")
    store.start()
    bodies["meanwhile"] = b"written to the old copy"
    s3.put_object(Bucket="kept", Key="meanwhile", Body=bodies["meanwhile"])
    wait_for(lambda: ask(store, "SELECT history_is_in_doubt()") == [True], "the hold")
    assert "objstore reconcile" in store.command("status").stdout
    store.manage("jobs", "run", "collect", "--wait")
    assert shards <= set(files(store, "shards/*/*/*"))
    assert "already running" in store.command("reconcile").stderr
    store.stop()

    store.configure("OBJSTORE_DATABASE_SERVE_OUTDATED", "false")


@pytest.mark.extended
@pytest.mark.parametrize("is_delayed", [False, True])
def test_an_old_copy_of_the_database_serves_and_collects_nothing_until_it_is_reconciled(is_delayed):
    with running_store(SMALL) as store:
        s3, data = patient_client(store), store.home / "postgresql"
        bodies = {name: os.urandom(size) for name, size in (("old", 900_000), ("tiny", 10))}
        s3.create_bucket(Bucket="kept")
        for name, body in {**bodies, "deleted": b"x"}.items():
            s3.put_object(Bucket="kept", Key=name, Body=body)
        key = store.manage_json("key", "create", "--tenant", "default")
        store.stop()
        subprocess.run(["cp", "-a", data, store.home / "copy"], check=True)
        store.configure("OBJSTORE_NODES_POLL_S", "60")  # only the stop can mark the last changes
        store.start()
        for name, size in (("newer", 900_000), ("newer and small", 2000)):
            bodies[name] = os.urandom(size)
            s3.put_object(Bucket="kept", Key=name, Body=bodies[name])
        s3.delete_object(Bucket="kept", Key="deleted")
        store.manage("key", "delete", key["access_key"])
        store.stop()
        store.configure("OBJSTORE_NODES_POLL_S", "1")
        shutil.rmtree(data)
        (store.home / "copy").rename(data)
        if is_delayed:
            start_without_merging(store, s3, key, bodies)

        merged = store.manage_json("reconcile", "--dry-run")["rolled_forward"]

        assert (merged["versions_added"], merged["versions_removed"]) == (2, 1)
        store.start()
        assert contents(s3, "kept") == bodies
        assert not works(store, key)
        wait_for(lambda: ask(store, "SELECT may_collect()") == [True], "the end of the hold")


@pytest.mark.extended
def test_a_restore_keeps_revocations_and_locks_and_without_a_time_loses_nothing():
    with running_store(SMALL) as store:
        s3 = patient_client(store)
        s3.create_bucket(Bucket="ledger", ObjectLockEnabledForBucket=True)
        first = s3.put_object(Bucket="ledger", Key="held", Body=b"held")["VersionId"]
        key = store.manage_json("key", "create", "--tenant", "default")
        store.manage("backup", "create")
        [target] = ask(store, "SELECT clock_timestamp()")
        store.manage("key", "disable", key["access_key"])
        s3.put_object_legal_hold(Bucket="ledger", Key="held", LegalHold={"Status": "ON"})
        locked = os.urandom(900_000)
        lock = {"ObjectLockMode": "COMPLIANCE"}
        lock["ObjectLockRetainUntilDate"] = datetime.now(UTC) + timedelta(days=1)
        second = s3.put_object(Bucket="ledger", Key="locked", Body=locked, **lock)["VersionId"]
        s3.put_object(Bucket="ledger", Key="lost", Body=b"lost")
        store.stop()
        restore = ("backup", "restore", "--to", target.isoformat())

        assert "1 version (4 B) in ledger" in store.manage(*restore, "--dry-run")
        assert key["access_key"] in json.dumps(store.manage_json(*restore)["kept"])

        store.start()
        s3.put_object(Bucket="ledger", Key="after", Body=b"after")
        store.stop()
        # The only backup is of the history that was given up.
        assert store.manage_json("backup", "restore")["rolled_forward"]
        store.start()
        assert contents(s3, "ledger") == {"held": b"held", "locked": locked, "after": b"after"}
        assert not works(store, key)
        for name, version in (("held", first), ("locked", second)):
            with pytest.raises(ClientError, match="AccessDenied"):
                s3.delete_object(Bucket="ledger", Key=name, VersionId=version)
