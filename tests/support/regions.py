"""Two whole stores that reach each other through links that can be cut."""

import hashlib
import select
import socket
import socketserver
import threading
from contextlib import ExitStack, contextmanager, suppress
from urllib.parse import urlsplit

from tests.support.accounts import patient_client
from tests.support.local_store import SMALL, running_store, wait_for


class _Forward(socketserver.BaseRequestHandler):
    def handle(self):
        with suppress(OSError), socket.create_connection(self.server.target) as far:
            other = {self.request: far, far: self.request}
            while not self.server.is_cut:
                for ready in select.select(other, (), (), 0.1)[0]:
                    if self.server.is_cut or not (data := ready.recv(1 << 20)):
                        return
                    other[ready].sendall(data)


@contextmanager
def relay(endpoint):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), _Forward) as server:
        server.socket.listen(128)
        server.target, server.is_cut = ("127.0.0.1", urlsplit(endpoint).port), False
        server.url = f"http://127.0.0.1:{server.server_address[1]}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.is_cut = True
            server.shutdown()


class Region:
    def __init__(self, store):
        self.store, self.s3 = store, patient_client(store)

    def add_remote(self, name, access, endpoint=None):
        keys = (f"--access-key={access.access_key}", f"--secret-key={access.secret_key}")
        self.store.manage("remote", "add", name, "--endpoint", endpoint or access.endpoint, *keys)

    def replicate(self, bucket, remote="peer"):
        on = {"Status": "Enabled"}
        rule = on | {
            "Priority": 1,
            "Filter": {},
            "DeleteMarkerReplication": on,
            "Destination": {"Bucket": f"arn:objstore:s3:{remote}::{bucket}"},
        }
        self.s3.put_bucket_replication(
            Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": [rule]}
        )

    def replicate_everything(self, bucket, remote="peer"):
        """Version deletes too, for which boto3 has no parameter."""
        url, session = self.store.console()
        rule = {
            "destination": f"arn:objstore:s3:{remote}::{bucket}",
            "delete_markers": True,
            "version_deletes": True,
        }
        with session:
            session.put(
                f"{url}/api/v1/buckets/{bucket}/replication", json={"rules": [rule]}
            ).raise_for_status()


@contextmanager
def two_regions(settings=SMALL):
    """Each knows the other as `peer`, through its own `link`."""
    with ExitStack() as stack:
        east, west = (Region(stack.enter_context(running_store(settings))) for _ in range(2))
        for here, there in ((east, west), (west, east)):
            here.link = stack.enter_context(relay(there.store.access.endpoint))
            here.add_remote("peer", there.store.access, here.link.url)
        yield east, west


def create_versioned(bucket, *clients):
    for s3 in clients:
        s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})


def history(s3, bucket, fields=("Key", "VersionId", "IsLatest", "LastModified", "ETag", "Size")):
    """The versions and then the delete markers, in the listing's order."""
    listed = s3.get_paginator("list_object_versions").paginate(Bucket=bucket).build_full_result()
    rows = listed.get("Versions", []) + listed.get("DeleteMarkers", [])
    return [{name: row.get(name) for name in fields} for row in rows]


def contents(s3, bucket):
    """What each version holds, in the listing's order."""
    found = []
    for row in history(s3, bucket):
        if row["ETag"]:
            where = {"Bucket": bucket, "Key": row["Key"], "VersionId": row["VersionId"]}
            got = s3.get_object(**where)
            digest = hashlib.sha256(got["Body"].read()).hexdigest()
            tags = s3.get_object_tagging(**where)["TagSet"]
            found.append((row["Key"], digest, got["ContentType"], got["Metadata"], tags))
    return found


def converge(east, west, bucket, view=history):
    wait_for(
        lambda: view(east.s3, bucket) == view(west.s3, bucket),
        "both sides to agree",
        tail=east.store.log_tail,
    )
