"""`make deploy-check`: Grafana's queries, in a Prometheus that scrapes a store under load."""

import json
import os
import shutil
import subprocess
from contextlib import closing, contextmanager, suppress
from uuid import uuid4

import pytest
import requests
from botocore.exceptions import ClientError

from tests.support.accounts import client_for, patient_client
from tests.support.local_store import free_ports, running_store, wait_for
from tests.support.regions import create_versioned
from tests.support.repository import REPOSITORY

DEPLOY = REPOSITORY / "deploy"
# Only the agents of a highly available cluster report these.
MAY_BE_EMPTY = {"Members and the primary", "Standby lag"}
MAY_BE_ZERO = {"Background lag", "Jobs", "Replication lag", "Service survives a loss"}
# These must be there, but stay at zero unless the store is overloaded.
OVERLOAD = ("objstore_queued_requests", "objstore_queue_refusals", "objstore_connections_evicted")


@contextmanager
def running_prometheus(store, directory):
    """Yields the URL of a server with the configuration of the Compose profile."""
    target = f"127.0.0.1:{store.environment()['OBJSTORE_METRICS_PORT']}"
    text = (DEPLOY / "compose/prometheus.yml").read_text().replace("metrics:9091", target)
    (directory / "prometheus.yml").write_text(text.replace("15s", "2s"))
    shutil.copy(DEPLOY / "prometheus/objstore.rules.yml", directory)
    address = f"127.0.0.1:{free_ports(1)[0]}"
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
    with subprocess.Popen([*command, f"--web.listen-address={address}"], cwd=directory) as server:
        try:
            yield f"http://{address}"
        finally:
            server.terminate()


def create_buckets(s3):
    for bucket in ("one", "two"):
        create_versioned(bucket, s3)
    rule = {"Status": "Enabled", "Prefix": ""}
    copying = {"Role": "", "Rules": [rule | {"Destination": {"Bucket": "arn:aws:s3:::two"}}]}
    s3.put_bucket_replication(Bucket="one", ReplicationConfiguration=copying)
    s3.put_object(Bucket="one", Key="a", Body=b"a")
    s3.create_bucket(Bucket="brief")
    expiring = {"Rules": [rule | {"Expiration": {"Days": 1}}]}
    s3.put_bucket_lifecycle_configuration(Bucket="brief", LifecycleConfiguration=expiring)


def send_requests(s3, stranger):
    where = {"Bucket": "brief", "Key": uuid4().hex}
    upload = where | {"UploadId": s3.create_multipart_upload(**where)["UploadId"]}
    etag = s3.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    s3.complete_multipart_upload(**upload, MultipartUpload=parts)
    s3.get_object(Bucket="one", Key="a")["Body"].read()
    with pytest.raises(ClientError):
        stranger.list_buckets()


def has_data(url, title, expression):
    query = {"query": expression.replace("$__rate_interval", "1m")}
    with suppress(requests.RequestException):  # Prometheus is starting.
        answer = requests.get(f"{url}/api/v1/query", query, timeout=30).json()
        assert answer["status"] == "success", answer
        values = [float(series["value"][1]) for series in answer["data"]["result"]]
        may_be_zero = title in MAY_BE_ZERO or any(name in expression for name in OVERLOAD)
        return title in MAY_BE_EMPTY or any(one > 0 or may_be_zero for one in values)
    return False


def test_every_panel_shows_the_load(tmp_path):
    panels = json.loads((DEPLOY / "grafana/objstore.json").read_text())["panels"]
    empty = [(panel["title"], one["expr"]) for panel in panels for one in panel["targets"]]

    with (
        running_store({"OBJSTORE_LIFECYCLE_DAY_S": "3"}) as store,
        running_prometheus(store, tmp_path) as url,
    ):
        s3 = patient_client(store)
        stranger = client_for(store.access.endpoint, store.access.access_key, "wrong")
        create_buckets(s3)
        # Until the pack's size is recorded, a survey finds no bytes. The next is minutes away.
        wait_for(lambda: store.sql("SELECT 1 FROM segment WHERE size > 0"), "a recorded size")
        for job in ("usage", "survey"):
            store.manage("jobs", "run", job, "--wait")

        def all_have_data():
            for _ in range(10):
                send_requests(s3, stranger)
            empty[:] = [query for query in empty if not has_data(url, *query)]
            return not empty

        # Gauges are sampled, and may miss every short request. An unread download holds a buffer.
        s3.put_object(Bucket="two", Key="large", Body=os.urandom(32 << 20))
        with closing(s3.get_object(Bucket="two", Key="large")["Body"]):
            wait_for(all_have_data, "every panel", within_s=120, tail=lambda: str(empty))
