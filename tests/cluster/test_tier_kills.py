"""A large encrypted object goes to a slow tier and back while workers are killed."""

import json
import random
import shutil

import boto3
import psycopg
import pytest

from tests.support import faults
from tests.support.local_store import SMALL, LocalStore, wait_for

pytestmark = [pytest.mark.extended, pytest.mark.timeout(900)]

CONTENT = random.Random(1).randbytes(100 << 20)
WHERE = {"Bucket": "archive", "Key": "large"}


@pytest.fixture
def store(tmp_path):
    running = LocalStore(tmp_path / "home", SMALL)
    running.skip_migrations()
    try:
        running.start()
        yield running
    finally:
        running.stop()


def sql(store, statement):
    with psycopg.connect(store.database_url, autocommit=True) as connection:
        return connection.execute(statement).fetchall()


def kill_midway(store, family):
    store.manage("jobs", "run", family)
    halfway = f"SELECT FROM tier_transfer WHERE job = '{family}' AND done_bytes > 30e6"
    wait_for(lambda: sql(store, halfway), "some progress", tail=store.log_tail)
    assert faults.kill(faults.pids(store.home, "worker"))
    sql(store, "UPDATE job SET lease_until = now() WHERE state = 'leased' RETURNING id")


def test_transfers_resume_after_kills_and_survive_a_rebuild(store, tmp_path):
    tier, access = tmp_path / "tier", store.access
    backend = ("--backend=tests.support.slow_tier.SlowStorage", f"--option=location={tier}")
    store.manage("tier", "add", "GLACIER", *backend)
    s3 = boto3.client(
        "s3",
        endpoint_url=access.endpoint,
        region_name="us-east-1",
        aws_access_key_id=access.access_key,
        aws_secret_access_key=access.secret_key,
    )
    s3.create_bucket(Bucket="archive")
    s3.put_object(**WHERE, Body=CONTENT, StorageClass="GLACIER", ServerSideEncryption="AES256")

    kill_midway(store, "transition")
    store.manage("jobs", "run", "transition", "--wait")
    assert (tier / "written").read_text().split().count("0") == 1

    (tier / "read").unlink()
    s3.restore_object(**WHERE, RestoreRequest={"Days": 1})
    kill_midway(store, "restore")
    store.manage("jobs", "run", "collect")
    store.manage("jobs", "run", "restore", "--wait")
    assert (tier / "read").read_text().split().count("0") == 1
    assert s3.get_object(**WHERE)["Body"].read() == CONTENT

    store.stop()
    shutil.rmtree(store.home / "postgresql")
    assert store.manage_json("rebuild")["versions_unreadable"] == 0
    store.start()
    verified = json.loads(store.manage("cluster", "verify", "--json"))
    assert (verified["whole"], verified["remote"]["copies"]) == (True, 1)
    tier.rename(tier.with_name("lost"))  # at once, because the store renews its owner record
    assert s3.get_object(**WHERE)["Body"].read() == CONTENT
