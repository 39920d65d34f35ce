"""Writes the golden store of release 4fc61f5, for `tests/cluster/test_upgrade_4fc61f5.py`.

Run it in a checkout of that release, with ports outside 12000 to 30000:

    PYTHONPATH=. python /path/to/write_store_4fc61f5.py store-4fc61f5.tar.xz FIRST_PORT

The archive holds the drives, a remote tier, a database dump, throwaway keys, `host.json`, and what
clients were told.
"""

import hashlib
import json
import subprocess
import sys
import tarfile
import tempfile
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import boto3
import psycopg

from objstore_site.local import programs
from tests.golden.write_store import JOURNALED
from tests.s3.accounts import patient_client
from tests.support.local_store import SMALL, LocalStore, wait_for

ADDRESS = "127.79.0.1"
SETTINGS = SMALL | {"OBJSTORE_PACKING_OPEN_MAX_S": "900", "OBJSTORE_BUCKET_LOGS_INTERVAL_S": "1"}
CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
RETAINED = {
    "ObjectLockMode": "COMPLIANCE",
    "ObjectLockRetainUntilDate": datetime(2099, 1, 1, tzinfo=UTC),
}
PARTS = ["versioning", "acl", "policy", "cors", "lifecycle", "tags", "encryption"]
PARTS += ["object-lock", "replication"]
PARTS += ["notifications", "website", "logging", "limits", "storage", "public-access"]


class Accepting(BaseHTTPRequestHandler):
    def do_POST(self):
        self.send_response(204)
        self.end_headers()


class Writer:
    def __init__(self, store):
        self.store, self.s3, self.objects = store, patient_client(store), []
        url, self.operator = store.console()
        self.api = f"{url}/api/v1"

    def rest(self, method, path, body=None):
        answer = self.operator.request(method, f"{self.api}/{path}", json=body)
        assert answer.ok, answer.text

    def bucket(self, name, **options):
        self.s3.create_bucket(Bucket=name, **options)
        self.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})

    def put(self, bucket, key, lines=5, **options):
        body = "".join(f"{key} {n % 251}\n" for n in range(lines)).encode()
        answer = self.s3.put_object(Bucket=bucket, Key=key, Body=body, **options)
        address = {"Bucket": bucket, "Key": key, "VersionId": answer["VersionId"]}
        address |= {name: options[name] for name in CUSTOMER_KEY if name in options}
        digest = hashlib.sha256(body).hexdigest()
        self.objects.append({"address": address, "etag": answer["ETag"], "sha256": digest})
        return address

    def wait_for_header(self, address, name, wanted):
        def has_it():
            headers = self.s3.head_object(**address)["ResponseMetadata"]["HTTPHeaders"]
            return wanted in headers.get(name, "")

        wait_for(has_it, f"{name} of {address['Key']}", tail=self.store.log_tail)

    def encryption(self):
        self.store.manage("kms", "create", "payroll")
        self.bucket("encrypted")
        self.store.manage("bucket", "set", "encrypted", "--encryption", "sse-s3")
        self.put("encrypted", "sse-s3")
        self.put("encrypted", "sse-kms", ServerSideEncryption="aws:kms", SSEKMSKeyId="payroll")
        self.put("encrypted", "sse-c", **CUSTOMER_KEY)
        self.store.manage("kms", "rotate", "payroll")

    def locks_and_tiers(self):
        for name, more in (("GLACIER", []), ("OFFSITE", ["--read-through"])):
            location = f"--option=location={self.store.home}/tiers/{name}"
            self.store.manage("tier", "add", name, "--backend=filesystem", location, *more)
        self.store.manage("tier", "add", "STANDARD_IA", "--storage-policy", "rep-3")
        self.bucket("locked", ObjectLockEnabledForBucket=True)
        self.put("locked", "retained", **RETAINED)
        self.put("locked", "held", ObjectLockLegalHoldStatus="ON")
        self.bucket("tiered")
        self.put("tiered", "warm", StorageClass="STANDARD_IA")
        self.put("tiered", "coded", 60_000)
        restored = self.put("tiered", "restored", StorageClass="GLACIER")
        for address in (
            self.put("locked", "offsite", StorageClass="OFFSITE", **RETAINED),
            self.put("tiered", "offsite", 8000, StorageClass="OFFSITE"),
            self.put("encrypted", "offsite", StorageClass="OFFSITE"),
            self.put("tiered", "archived", StorageClass="GLACIER"),
            restored,
        ):
            self.wait_for_header(address, "x-objstore-durability", "remote")
        self.s3.restore_object(**restored, RestoreRequest={"Days": 20_000})
        self.wait_for_header(restored, "x-amz-restore", "expiry-date")
        rule = {"prefix": "never/", "expiration_days": 30}
        self.rest("PUT", "buckets/tiered/lifecycle", {"rules": [rule]})

    def replication(self):
        access, secret = self.store.access, self.store.home / "secret.txt"
        secret.write_text(access.secret_key)
        self.store.manage(
            *("remote", "add", "self", "--endpoint", access.endpoint, "--tenant", "default"),
            *("--access-key", access.access_key, "--secret-key-file", str(secret)),
        )
        for name in ("source", "replica"):
            self.bucket(name)
        rule = {"destination": "arn:aws:s3:::replica", "delete_markers": True}
        self.rest("PUT", "buckets/source/replication", {"rules": [rule]})
        self.wait_for_header(self.put("source", "sent"), "x-amz-replication-status", "COMPLETED")
        self.store.manage("bucket", "set", "replica", "--quota-objects", "1")
        self.wait_for_header(self.put("source", "refused"), "x-amz-replication-status", "FAILED")

    def events(self, port):
        with HTTPServer((ADDRESS, port), Accepting) as hook:
            threading.Thread(target=hook.serve_forever, daemon=True).start()
            url = f"http://{ADDRESS}:{port}/"
            self.store.manage("events", "add", "hook", "--url", url, "--tenant", "default")
            self.bucket("watched")
            rule = {"QueueArn": "arn:objstore:sqs:::hook", "Events": ["s3:ObjectCreated:*"]}
            self.s3.put_bucket_notification_configuration(
                Bucket="watched", NotificationConfiguration={"QueueConfigurations": [rule]}
            )
            hook.shutdown()
        self.put("watched", "undelivered")

    def sharing(self):
        self.bucket("site")
        self.bucket("logs")
        self.put("site", "index.html")
        self.store.manage("website", "enable", "site")
        self.store.manage("access_log", "enable", "site", "logs/site/")
        read = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
        policy = {"Statement": [read | {"Resource": "arn:aws:s3:::site/*"}]}
        self.s3.delete_public_access_block(Bucket="site")
        self.s3.put_bucket_policy(Bucket="site", Policy=json.dumps(policy))
        cors = {"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.com"]}
        self.s3.put_bucket_cors(Bucket="site", CORSConfiguration={"CORSRules": [cors]})
        self.store.manage("bucket", "set", "site", "--rate-limit", "5000")
        self.store.manage("tenant", "set", "default", "--quota", "1TiB")

    def iam(self):
        access = self.store.access
        iam = boto3.client(
            "iam",
            endpoint_url=access.endpoint,
            region_name="us-east-1",
            aws_access_key_id=access.access_key,
            aws_secret_access_key=access.secret_key,
        )
        reading = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
        user = iam.create_user(UserName="reader")["User"]
        iam.create_group(GroupName="readers")
        iam.attach_group_policy(GroupName="readers", PolicyArn=reading)
        iam.add_user_to_group(GroupName="readers", UserName="reader")
        trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": user["Arn"]}}
        document = json.dumps({"Version": "2012-10-17", "Statement": [trust]})
        role = iam.create_role(RoleName="auditor", AssumeRolePolicyDocument=document)["Role"]
        iam.attach_role_policy(RoleName="auditor", PolicyArn=reading)
        key = iam.create_access_key(UserName="reader")["AccessKey"]
        return {"key": [key["AccessKeyId"], key["SecretAccessKey"]], "role": role["Arn"]}

    def configuration(self):
        buckets = [one["Name"] for one in self.s3.list_buckets()["Buckets"]]
        paths = [f"buckets/{bucket}/{part}" for bucket in buckets for part in PARTS]
        answers = {path: self.operator.get(f"{self.api}/{path}") for path in paths}
        return {path: answer.json() for path, answer in answers.items() if answer.ok}


def fill(store, hook_port):
    writer = Writer(store)
    writer.encryption()
    writer.locks_and_tiers()
    writer.replication()
    writer.events(hook_port)
    writer.sharing()
    reader = writer.iam()
    upload = {"Bucket": "encrypted", "Key": "multipart"}
    upload["UploadId"] = writer.s3.create_multipart_upload(**upload)["UploadId"]
    writer.s3.upload_part(**upload, PartNumber=1, Body=b"first")
    return {
        "objects": writer.objects,
        "configuration": writer.configuration(),
        "reader": reader,
        "upload": upload,
    }


def main(archive, first_port):
    with tempfile.TemporaryDirectory(prefix="objstore-golden-") as directory:
        home = Path(directory)
        home.chmod(0o755)
        store = LocalStore(home, SETTINGS)
        store._ports = list(range(int(first_port), int(first_port) + 8))
        try:
            store.manage("cluster", "init", "--address", ADDRESS, "--zone", "rack-1")
            store.start()
            (home / "expected.json").write_text(json.dumps(fill(store, store._ports[7]), indent=2))
            with psycopg.connect(store.database_url, autocommit=True) as database:
                wait_for(lambda: database.execute("TABLE event_delivery").rowcount, "the event")
                wait_for(lambda: database.execute(JOURNALED).rowcount, "the journal")
            pg_dump = programs.postgresql(None) / "pg_dump"
            dump = [pg_dump, "--inserts", "--no-owner", "--no-acl", store.database_url]
            lines = subprocess.check_output(dump).splitlines(keepends=True)
            statements = (line for line in lines if not line.startswith(b"\\"))
            (home / "database.sql").write_bytes(b"".join(statements))
        finally:
            store.kill_everything()
        names = ("drives", "tiers", "keys", "credentials.json", "database.sql", "expected.json")
        with tarfile.open(archive, "w:xz") as tar:
            for name in names:
                tar.add(home / name, name)


if __name__ == "__main__":
    main(*sys.argv[1:])
