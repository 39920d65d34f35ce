"""S3 Select on a live store, where clients can leave."""

import gzip
import json

import psutil
import pytest

from benchmarks import processes
from tests.support.local_store import wait_for
from tests.support.select import select_bytes, select_events

SQL = "SELECT COUNT(*) FROM S3Object"


@pytest.fixture
def endless(s3, bucket):
    """The key of five billion records, which outlast any test."""
    s3.put_object(Bucket=bucket, Key="endless", Body=gzip.compress(b"1\n" * 5_000_000) * 1000)
    return "endless"


def busy_query_process(store):
    def find():
        pids = [pid for pid, role in processes.of_home(store.home).items() if role == "select"]
        return next((pid for pid in pids if psutil.Process(pid).status() == "running"), None)

    return wait_for(find, "a busy query process")


def test_a_query_stops_when_its_s3_client_leaves(store, s3, bucket, endless):
    source = {"CSV": {}, "CompressionType": "GZIP"}
    events = select_events(s3, bucket, endless, SQL, InputSerialization=source)
    frames = iter(events)
    assert next(frames) == {"Cont": {}}
    pid = busy_query_process(store)

    events.close()

    wait_for(lambda: not psutil.pid_exists(pid), "the end of the query")
    s3.put_object(Bucket=bucket, Key="small", Body=b"a\nb\n")
    assert select_bytes(s3, bucket, "small", SQL) == b"2\n"


def test_a_query_stops_when_its_rest_client_leaves(store, bucket, endless):
    url, operator = store.console()
    body = {"key": endless, "expression": SQL, "input": {"csv": {}}, "compression": "GZIP"}
    tenant = {"X-Objstore-Tenant": "main"}

    with operator.post(
        f"{url}/buckets/{bucket}/select", json=body, headers=tenant, stream=True
    ) as response:
        lines = response.iter_lines()
        assert json.loads(next(lines)) == {"keep_alive": True}
        pid = busy_query_process(store)

    wait_for(lambda: not psutil.pid_exists(pid), "the end of the query")


def test_the_console_answers_an_early_error_with_its_status(store, s3, bucket):
    url, operator = store.console()
    s3.put_object(Bucket=bucket, Key="small", Body=b"a\nb\n")

    def post(sql):
        body = {"key": "small", "expression": sql, "input": {"csv": {}}}
        tenant = {"X-Objstore-Tenant": "main"}
        return operator.post(f"{url}/buckets/{bucket}/select", json=body, headers=tenant)

    refused = post("SELECT")
    assert (refused.status_code, refused.json()["code"]) == (400, "ParseUnexpectedToken")
    assert "stats" in json.loads(post(SQL).text.splitlines()[-1])
