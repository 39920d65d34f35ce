"""A whole store is backed up, changed, given new keys, and restored to a time in between."""

from __future__ import annotations

import json
import os
import shutil

import psycopg
import pytest

from tests.support.accounts import client_for, patient_client
from tests.support.key_rotation import load
from tests.support.local_store import SMALL, running_store, wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]

SEGMENTS = """
SELECT DISTINCT e.segment_id FROM extent e JOIN version v ON v.id = e.version_id WHERE v.key = %s
"""


def ask(store, statement, *parameters):
    with psycopg.connect(store.database_url) as connection:
        return [row[0] for row in connection.execute(statement, parameters or None)]


def files(store, pattern):
    return list(store.home.glob(f"drives/*/*/{pattern}"))


def wait_until_trashed(store, segment):
    def is_trashed():
        ask(store, "SELECT owe('collect', '')")
        return not files(store, f"shards/*/*/{segment.hex}.*")

    wait_for(is_trashed, "the shards to be trashed", tail=store.log_tail)


@pytest.mark.extended
def test_a_restore_to_a_time_brings_back_what_was_deleted_and_names_what_is_gone():
    with running_store(SMALL) as store:
        s3 = patient_client(store)
        bodies = {"small": os.urandom(2000), "deleted": os.urandom(1_000_000)}
        s3.create_bucket(Bucket="photos")
        s3.put_object(Bucket="photos", Key="small", Body=bodies["small"])
        created = store.manage_json("backup", "create")
        assert created["state"] == "verified"
        url, operator = store.console()
        tier = {"backend": "filesystem", "options": {"location": str(store.home / "tier")}}
        operator.post(f"{url}/api/v1/storage-classes", json={"name": "GLACIER", **tier})

        # These are only in the archived WAL.
        s3.put_object(Bucket="photos", Key="deleted", Body=bodies["deleted"])
        s3.put_object(Bucket="photos", Key="purged", Body=os.urandom(1_000_000))
        s3.put_object(Bucket="photos", Key="remote", Body=b"remote", StorageClass="GLACIER")
        wait_for(lambda: not ask(store, SEGMENTS, "remote"), "the transition", tail=store.log_tail)
        (target,) = ask(store, "SELECT clock_timestamp()")
        (deleted,), (purged,) = ask(store, SEGMENTS, "deleted"), ask(store, SEGMENTS, "purged")
        s3.put_object(Bucket="photos", Key="later", Body=b"later")
        for key in ("deleted", "purged"):
            s3.delete_object(Bucket="photos", Key=key)
        s3.create_bucket(Bucket="keys")
        access = store.access
        with load([client_for(access.endpoint, access.access_key, access.secret_key)]):
            store.manage("keys", "rotate", "master")
            store.manage("keys", "rotate", "node", "--grace", "12")
        wait_until_trashed(store, deleted)
        wait_until_trashed(store, purged)
        assert "already running" in store.command("backup", "restore").stderr
        store.stop()

        for file in [*files(store, f"trash/*-{purged.hex}.*"), *store.home.glob("tier/*/*")]:
            file.unlink()
        zones = [file.parents[2] for file in files(store, f"backups/info-{created['id']}.bak")]
        assert len(set(zones)) == 2
        for folder in zones[0].glob("*/backups"):
            shutil.rmtree(folder)
        assert "drives" in (store.home / "backup-destination.json").read_text()
        listed = store.manage_json("backup", "list")["backups"]
        assert [one["id"] for one in listed] == [created["id"]]

        done = store.command("backup", "restore", "--to", target.isoformat(), "--json")

        assert done.returncode == 3, done.stderr
        report = json.loads(done.stdout)
        assert report["unreadable"] == [
            {"bucket": "photos", "key": key, "version_id": "null"} for key in ("purged", "remote")
        ]
        assert "stay as they are now" in report["warning"]
        assert {"bucket": "photos", "versions": 1, "size_bytes": 5} in report["lost"]
        assert report["shards_from_trash"] >= 9
        assert os.path.exists(f"{report['old_data_directory']}/PG_VERSION")
        store.start()
        keys = [one["Key"] for one in s3.list_objects_v2(Bucket="photos")["Contents"]]
        assert keys == ["deleted", "purged", "remote", "small"]
        for key, body in bodies.items():
            assert s3.get_object(Bucket="photos", Key=key)["Body"].read() == body
        paused = ask(store, "SELECT name FROM job_family WHERE paused ORDER BY name")
        assert paused == ["collect", "collect_remote"]

        def is_copied_again():
            ask(store, "SELECT owe('backup', '')")
            return len(files(store, f"backups/info-{created['id']}.bak")) == 2

        wait_for(is_copied_again, "the lost copies to be replaced", tail=store.log_tail)
