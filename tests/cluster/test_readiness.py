"""`/ready`, `cluster status` and error responses tell the truth about a store in trouble."""

import os
import subprocess
import sys

import pytest
import requests
from botocore.exceptions import ClientError

from tests.support import faults
from tests.support.accounts import client_for, patient_client
from tests.support.local_store import SMALL, free_ports, running_store, wait_for
from tests.support.repository import REPOSITORY

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def store():
    impatient = {"OBJSTORE_S3_STALL_TIMEOUT_S": "3", "OBJSTORE_NODES_GONE_AFTER_S": "3"}
    with running_store({**SMALL, **impatient}) as store:
        yield store


def failed_put(store, size):
    access = store.access
    s3 = client_for(access.endpoint, access.access_key, access.secret_key)
    with pytest.raises(ClientError) as caught:
        s3.put_object(Bucket="trouble", Key="key", Body=os.urandom(size))
    response = caught.value.response
    return response["ResponseMetadata"]["HTTPStatusCode"], response["Error"]["Code"]


def ready(store):
    return requests.get(f"{store.access.endpoint}/ready", timeout=60).text


def test_stalled_writes_fail_and_their_worker_is_replaced(store):
    s3 = patient_client(store)
    s3.create_bucket(Bucket="trouble")
    (worker,) = faults.workers(store.home, "gateway")
    faults.arm(store.home, {"pack.opened": "delay:3600000"})

    assert [failed_put(store, 100) for _ in range(3)] == [(503, "ServiceUnavailable")] * 3

    wait_for(lambda: "being replaced" in ready(store), "the worker to report not ready")
    wait_for(lambda: worker not in faults.workers(store.home, "gateway"), "its replacement")
    store.wait_until_ready()
    s3.put_object(Bucket="trouble", Key="key", Body=b"again")
    assert s3.get_object(Bucket="trouble", Key="key")["Body"].read() == b"again"


def test_a_gateway_without_the_master_key_is_not_ready_and_does_not_start(store):
    key = store.home / "keys" / "master.key"
    moved = key.rename(key.with_suffix(".away"))
    try:
        wait_for(lambda: "master key" in ready(store), "/ready to name the key")
        started = subprocess.run(
            [sys.executable, "-m", "objstore_site.serve", "gateway"],
            env={**store.environment(), "OBJSTORE_S3_PORT": str(free_ports(1)[0])},
            cwd=REPOSITORY,
            capture_output=True,
            text=True,
            timeout=120,
        )
        assert started.returncode == 1
        assert "master.key is missing" in started.stderr
        assert not key.exists()
    finally:
        moved.rename(key)
    store.wait_until_ready()


def test_a_full_store_answers_507_and_still_deletes():
    with running_store({**SMALL, "OBJSTORE_NODES_RESERVE_BYTES": "100000TiB"}) as store:
        s3 = patient_client(store)
        s3.create_bucket(Bucket="trouble")
        s3.put_object(Bucket="trouble", Key="empty")

        assert [failed_put(store, size) for size in (100, 1 << 20)] == [(507, "StorageFull")] * 2
        assert "The store is full" in store.manage("cluster", "status")
        s3.delete_object(Bucket="trouble", Key="empty")
        assert s3.list_objects_v2(Bucket="trouble")["KeyCount"] == 0
