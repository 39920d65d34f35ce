"""Times requests that begin at the moment a host is cut off, before anything has noticed."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from botocore.exceptions import ClientError

from tests.hosts.topology import cut
from tests.support.accounts import client_for

LARGE = os.urandom(9 << 20)
# Each host holds four shards of `fragile`, which tolerates the loss of two.
POLICIES = {"sturdy": "ec-6-3", "fragile": "ec-10-2"}


class CutOffRequests:
    """Sent to the primary's gateway while a standby's host is cut off, so only nodes are lost."""

    def __init__(self, cluster, primary):
        self.victim = cluster.others(primary)[0]
        self.peers = cluster.others(self.victim)
        self.s3 = client_for(primary.endpoint, cluster.access.access_key, cluster.access.secret_key)
        for bucket, policy in POLICIES.items():
            self.s3.create_bucket(Bucket=bucket)
            primary.manage("bucket", "set", bucket, "--storage-policy", policy)
            self.put(bucket, "stored", LARGE)
        self.put("sturdy", "small", b"opens a pack segment")

    def put(self, bucket, key, body):
        """Repeats once after a 503, as SDKs do: a coded upload cannot lose three of its shards."""
        try:
            self.s3.put_object(Bucket=bucket, Key=key, Body=body)
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503:
                raise
            print(f"Repeating the PUT of {len(body)} bytes after {error}", flush=True)
            self.s3.put_object(Bucket=bucket, Key=key, Body=body)

    def get(self, bucket):
        assert self.s3.get_object(Bucket=bucket, Key="stored")["Body"].read() == LARGE

    def get_unreadable(self):
        with pytest.raises(ClientError, match="ServiceUnavailable"):
            self.get("fragile")

    def measure(self):
        """The seconds that each request took, by its name."""
        requests = {
            "small PUT": partial(self.put, "sturdy", "small", b"small"),
            "9 MiB PUT": partial(self.put, "sturdy", "large", LARGE),
            "9 MiB GET": partial(self.get, "sturdy"),
            "failure of an unreadable object": self.get_unreadable,
        }
        with cut(self.victim, self.peers), ThreadPoolExecutor(len(requests)) as pool:
            return dict(zip(requests, pool.map(timed, requests.values()), strict=True))

    def clean_up(self):
        self.s3.delete_object(Bucket="fragile", Key="stored")


def timed(request):
    began = time.monotonic()
    request()
    return time.monotonic() - began
