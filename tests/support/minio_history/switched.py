"""`objstore server` on the drives of a MinIO, and what it must have in common with that."""

import hashlib
import json
import os
import subprocess
import sys
import tarfile
from contextlib import contextmanager

from botocore.exceptions import ClientError

from tests.support.local_store import SMALL, LocalStore, wait_for
from tests.support.minio import ROOT_VARIABLES, client_for
from tests.support.minio_history import writer
from tests.support.minio_history.served import served
from tests.support.minio_history.server import SECRET_KEY, Endpoint
from tests.support.repository import REPOSITORY

_MAIN = "import sys; from objstore_site.cli import main; sys.exit(main())"


def unpack_golden(root):
    """The drives, and what MinIO served from them."""
    with tarfile.open(REPOSITORY / "tests/golden/minio-volume.tar.xz") as files:
        files.extractall(root)
    return sorted(root.glob("d?")), json.loads((root / "served.json").read_text())


def let_time_pass(drives, seconds=100):
    """As if MinIO had been stopped earlier, so that a start need not wait for signs of it."""
    for scratch in (drive / ".minio.sys/tmp" for drive in drives):
        for path in (*scratch.iterdir(), scratch):
            os.utime(path, (path.stat().st_mtime - seconds,) * 2)


def minio_files(drives):
    """The content, mode, owner and time of everything outside the store's folder."""
    found = {}
    for top in (one for drive in drives for one in drive.iterdir() if "objstore" not in one.name):
        for path in (top, *top.rglob("*")):
            digest = path.is_file() and hashlib.sha256(path.read_bytes()).digest()
            found[path] = digest, path.stat().st_ctime_ns
    return found


class SwitchedStore(LocalStore):
    def __init__(self, drives, settings=SMALL):
        home = drives[0] / ".objstore" / ("objstore-home" if drives[1:] else "")
        super().__init__(home, {**settings, **ROOT_VARIABLES, "MINIO_KMS_SECRET_KEY": SECRET_KEY})
        self.drives, self.log = drives, drives[0].parent / "server.log"
        self.endpoint = Endpoint(f"http://127.0.0.1:{self._ports[0]}")
        self.s3 = self.endpoint.s3

    def start(self, *flags, wait=True, **variables):
        addresses = [
            f"--address=127.0.0.1:{self._ports[0]}",
            f"--console-address=127.0.0.1:{self._ports[1]}",
        ]
        with self.log.open("wb") as log:
            self._runner = subprocess.Popen(
                [sys.executable, "-c", _MAIN, "server", *addresses, *flags, *self.drives],
                cwd=REPOSITORY,
                env=self.environment() | variables,
                stdout=log,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        if wait:
            self.wait_until_ready()

    def output_of(self, *flags, code=1, **variables):
        """Of a start that ends by itself."""
        self.start(*flags, wait=False, **variables)
        assert self._runner.wait(180) == code, self.log_tail()
        return self.log.read_text()

    def log_tail(self):
        return f"{super().log_tail()}\n{self.log.read_text()}"

    def problems(self):
        status = json.loads(self.command("status", "--json").stdout)
        return {one["code"] for one in status["problems"] if one["code"].startswith("minio")}

    def wait_for_conversion(self):
        def is_converted():
            return self.sql("SELECT FROM minio_volume WHERE state = 'converted'")

        def why():
            return f"{self.sql('SELECT family, state, last_error FROM job')}\n{self.log_tail()}"

        wait_for(is_converted, "the conversion", within_s=700, tail=why)


@contextmanager
def switched_store(drives, settings=SMALL):
    store = SwitchedStore(drives, settings)
    try:
        yield store
    finally:
        store.discard()


def assert_same_objects(s3, expected):
    """Listings give our ids, so each of MinIO's is asked for too."""
    found = served(s3)
    assert found.keys() == expected.keys()
    for name, versions in expected.items():
        bucket, key = name.split("/", 1)
        for theirs, ours in zip(versions, found[name], strict=True):
            # Older releases show no checksum of an upload, and few show the checksum's type.
            optional = "x-amz-checksum-" if "-" in ours.get("etag", "") else "x-amz-checksum-type"
            for header in ours.get("headers", {}).keys() - theirs.get("headers", {}).keys():
                if header.startswith(optional):
                    del ours["headers"][header]
            assert ours | {"id": theirs["id"]} == theirs, f"{name}\n{ours}\n{theirs}"
            if "etag" in theirs and theirs["id"] != ours["id"]:
                head = s3.head_object(Bucket=bucket, Key=key, VersionId=theirs["id"])
                assert head["VersionId"] == ours["id"]


def settings_and_access(endpoint):
    """What S3 and the admin API show of the writer's buckets and identities."""
    s3 = endpoint.s3
    found = {
        one["Name"]: one["CreationDate"].replace(microsecond=0)
        for one in s3.list_buckets()["Buckets"]
    }
    found["versioning"] = [
        s3.get_bucket_versioning(Bucket=one).get("Status") for one in list(found)
    ]
    found["lock"] = s3.get_object_lock_configuration(Bucket="locked")["ObjectLockConfiguration"]
    found["tags"] = s3.get_bucket_tagging(Bucket="empty")["TagSet"]
    found["policy"] = json.loads(s3.get_bucket_policy(Bucket="empty")["Policy"])
    [rule] = s3.get_bucket_lifecycle_configuration(Bucket="empty")["Rules"]
    found["lifecycle"] = rule["Filter"], rule["Expiration"]
    [rule] = s3.get_bucket_encryption(Bucket="empty")["ServerSideEncryptionConfiguration"]["Rules"]
    found["encryption"] = rule["ApplyServerSideEncryptionByDefault"]
    user = endpoint.admin("user-info", method="GET", accessKey="alice").json()
    found["user"] = sorted(user["policyName"].split(",")), user["memberOf"], user["status"]
    return found | {"access": access(endpoint.url)}


def access(url):
    def status(call, **where):
        try:
            return call(Bucket="plain", **where)["ResponseMetadata"]["HTTPStatusCode"]
        except ClientError as error:
            return error.response["ResponseMetadata"]["HTTPStatusCode"]

    return [
        [
            status(client.head_object, Key="clear/1001"),
            status(client.head_object, Key="s3/1001"),
            status(client.list_objects),
            status(client.delete_object, Key="absent"),
        ]
        for client in (client_for(url, *key) for key in (writer.USER, writer.SERVICE_ACCOUNT))
    ]
