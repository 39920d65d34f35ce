"""A lost drive is repaired while a tier is silent, a link is slow and a webhook hangs."""

import os
import socket
import threading
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from urllib.parse import urlsplit

import psutil
import psycopg
import pytest

from benchmarks import processes
from tests.support.accounts import patient_client
from tests.support.faults import remove_drive
from tests.support.local_store import SMALL, running_store, wait_for
from tests.support.webhook import webhook

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(600)]

SETTINGS = SMALL | {"OBJSTORE_NODES_GONE_AFTER_S": "2"}
STALLED = {"transition", "replicate", "deliver"}
BUSY = "SELECT DISTINCT family FROM job WHERE state = 'leased'"
ON_DRIVE = "SELECT count(*) FROM segment WHERE state = 'stored' AND drives @> ARRAY[%s::integer]"
FULLEST = """
SELECT d.id, d.path FROM drive d JOIN segment s ON s.drives @> ARRAY[d.id]
 WHERE s.state = 'stored' AND d.state = 'active' GROUP BY d.id ORDER BY count(*) DESC LIMIT 1
"""


@contextmanager
def relay(endpoint, is_answering):
    """A port that leads to the endpoint, and swallows everything while the event is clear."""
    target = urlsplit(endpoint)

    def pump(source, sink):
        with suppress(OSError), source:
            while data := source.recv(1 << 16):
                is_answering.wait()
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def accept():
        with suppress(OSError):
            while True:
                near = listener.accept()[0]
                far = socket.create_connection((target.hostname, target.port))
                for ends in ((near, far), (far, near)):
                    threading.Thread(target=pump, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"http://127.0.0.1:{listener.getsockname()[1]}"


def tie_up_outside_parties(store, stack):
    s3, access, (url, operator) = patient_client(store), store.access, store.console()
    keys = {"access_key": access.access_key, "secret_key": access.secret_key}
    is_answering = threading.Event()
    is_answering.set()
    stack.callback(is_answering.set)

    def rest(method, path, body):
        answer = operator.request(method, f"{url}/api/v1/{path}", json=body)
        assert answer.ok, answer.text

    for bucket in ("blobs", "source", "replica"):
        s3.create_bucket(Bucket=bucket)
    for bucket in ("source", "replica"):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    tier = {"endpoint_url": stack.enter_context(relay(access.endpoint, is_answering))}
    options = tier | keys | {"bucket_name": "blobs"}
    rest("POST", "storage-classes", {"name": "SILENT", "backend": "s3", "options": options})
    remote = {"name": "slow", "endpoint": access.endpoint, "bandwidth": 64 << 10}
    rest("POST", "remotes", remote | keys)
    rule = {"destination": "arn:objstore:s3:slow::replica"}
    rest("PUT", "buckets/source/replication", {"rules": [rule]})
    hook = stack.enter_context(webhook())
    hook.status_for = lambda body: is_answering.wait() and 200
    store.manage("events", "add", "hanging", "--url", hook.url)
    rule = {"QueueArn": "arn:objstore:sqs:::hanging", "Events": ["s3:ObjectCreated:*"]}
    s3.put_bucket_notification_configuration(
        Bucket="source", NotificationConfiguration={"QueueConfigurations": [rule]}
    )
    is_answering.clear()
    s3.put_object(Bucket="source", Key="archived", Body=b"x", StorageClass="SILENT")
    s3.put_object(Bucket="source", Key="long", Body=os.urandom(16 << 20))
    rest("POST", "job-types/transition/run", None)


@pytest.mark.extended
def test_a_lost_drive_is_repaired_while_every_outside_party_stalls():
    with ExitStack() as stack:
        store = stack.enter_context(running_store(SETTINGS))
        database = stack.enter_context(psycopg.connect(store.database_url, autocommit=True))
        s3, body = patient_client(store), os.urandom(9 << 20)
        s3.create_bucket(Bucket="own")
        s3.put_object(Bucket="own", Key="key", Body=body)
        tie_up_outside_parties(store, stack)
        seen = set()

        def all_have_begun():
            seen.update(name for (name,) in database.execute(BUSY))
            return seen >= STALLED

        wait_for(all_have_begun, "three jobs to wait for outside parties", tail=store.log_tail)
        # Frozen, they never meet their deadlines, so repair cannot merely wait for its turn.
        for process in map(psutil.Process, processes.of_home(store.home)):
            if "external@" in " ".join(process.cmdline()):
                process.suspend()
                stack.callback(process.kill)
                break
        else:
            pytest.fail("no external worker runs")

        drive, path = database.execute(FULLEST).fetchone()
        remove_drive(Path(path))

        wait_for(
            lambda: database.execute(ON_DRIVE, [drive]).fetchone() == (0,),
            "the lost drive's shards to be rebuilt",
            tail=store.log_tail,
        )
        assert s3.get_object(Bucket="own", Key="key")["Body"].read() == body
