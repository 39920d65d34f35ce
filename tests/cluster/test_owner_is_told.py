"""Each fault of a real store gives one message and one all-clear, by mail and by webhook."""

import json
import os
import shutil
import signal
import sys
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
import requests

from tests.support.accident_host import (
    PASSWORD,
    USER,
    Disks,
    Server,
    in_mount_namespace,
    require_mounts,
    shell,
)
from tests.support.accounts import client_for
from tests.support.certificates import write_certificate
from tests.support.directories import store_directory
from tests.support.local_store import SMALL, running_store, wait_for
from tests.support.mailbox import mailbox
from tests.support.webhook import webhook

pytestmark = [pytest.mark.extended, pytest.mark.timeout(2400)]


def test_six_faults():
    require_mounts()
    with store_directory() as root:
        assert in_mount_namespace(__name__, root) == "passed"


@contextmanager
def dead_disk(store, disks):
    former = os.open(store.disks[2], os.O_RDONLY)  # so that the new disk is another device
    disks.fail(store.disks[2])
    yield "drive-down"
    disks.replace(store.disks[2])
    os.close(former)


@contextmanager
def filling_disk(store, disks):
    usage, file = shutil.disk_usage(store.disks[1]), store.disks[1] / "neighbour"
    shell("fallocate", "-l", usage.free - usage.total // 20, file)
    yield "disk-low"
    file.unlink()


@contextmanager
def failed_backup(store, disks):
    place = store.log.with_name("backups")
    shell("mount", "-o", "remount,ro,bind", place)
    assert store.command("backup", "create").returncode
    yield "backup-failed"
    shell("mount", "-o", "remount,rw,bind", place)
    store.manage("backup", "create")


@contextmanager
def stalled_replica(store, disks):
    with running_store() as other:
        access = other.access
        keys = {"access_key": access.access_key, "secret_key": access.secret_key}
        s3 = client_for(access.endpoint, *keys.values())
        s3.create_bucket(Bucket="kept")
        for client in (s3, store.s3):
            client.put_bucket_versioning(
                Bucket="kept", VersioningConfiguration={"Status": "Enabled"}
            )
        rest(store, "POST", "remotes", {"name": "far", "endpoint": access.endpoint, **keys})
        rules = [{"destination": "arn:objstore:s3:far::kept"}]
        rest(store, "PUT", "buckets/kept/replication", {"rules": rules})
        other.stop()
        store.s3.put_object(Bucket="kept", Key="late", Body=b"late")
        yield "replication-stalled"
        other.start()
        wait_for(lambda: s3.list_objects_v2(Bucket="kept")["KeyCount"], "the replica", within_s=300)
        store.s3.delete_bucket_replication(Bucket="kept")


@contextmanager
def expiring_certificate(store, disks):
    write_certificate(store.log.with_name("tls.pem"), days=3)
    yield "certificate"
    write_certificate(store.log.with_name("tls.pem"), days=90)


@contextmanager
def stopped_database(store, disks):
    """The runner cannot start it again, because PostgreSQL refuses to run with this directory."""
    data = store.home / "postgresql"
    (data / "pg_notify").chmod(0)
    os.kill(int((data / "postmaster.pid").read_text().split()[0]), signal.SIGINT)
    yield "database-down"
    (data / "pg_notify").chmod(0o700)


def rest(store, method, path, body):
    token = json.loads((store.home / "credentials.json").read_text())["api_token"]
    url = f"https://localhost:{store.environment()['OBJSTORE_CONSOLE_PORT']}/api/v1/{path}"
    headers = {"Authorization": f"Bearer {token}"}
    answer = requests.request(method, url, json=body, headers=headers, timeout=60)
    assert answer.ok, answer.text


def start(root, disks, url):
    write_certificate(certificate := root / "tls.pem", days=90)
    os.environ["REQUESTS_CA_BUNDLE"] = os.environ["AWS_CA_BUNDLE"] = str(certificate)
    options = root / "backups.json"
    options.write_text(json.dumps({"location": str(disks.mount_new(root / "backups"))}))
    settings = SMALL | {
        "OBJSTORE_NOTIFY_URLS": url,
        "OBJSTORE_TLS_CERT_FILE": str(certificate),
        "OBJSTORE_BACKUP_DESTINATION": "filesystem",
        "OBJSTORE_BACKUP_OPTIONS_FILE": str(options),
    }
    store = Server(
        [disks.mount_new(root / f"disk{n}") for n in range(4)], root / "output", settings
    )
    store.home = store.disks[0] / "objstore-home"
    store.s3 = client_for(
        f"https://localhost:{store.environment()['OBJSTORE_S3_PORT']}", USER, PASSWORD
    )
    assert store.start(), store.output
    return store


def main(root, chosen):
    with ExitStack() as stack:
        mail, hook, disks = (
            stack.enter_context(mailbox()),
            stack.enter_context(webhook()),
            Disks(root),
        )
        store, expected = start(root, disks, hook.url), []
        stack.callback(store.stop)
        store.command("status", "--acknowledge", "shared-disks")  # the images may be on one
        store.manage("notify", "add", "mail", mail.url)
        store.s3.create_bucket(Bucket="kept")
        store.s3.put_object(Bucket="kept", Key="large", Body=bytes(2 << 20))

        def expect(ending):
            expected.append(ending)
            began = time.monotonic()
            wait_for(
                lambda: min(len(mail.messages), len(hook.requests)) >= len(expected),
                ending,
                within_s=400,
                tail=store.log.read_text,
            )
            titles = [json.loads(body)["title"] for _, body in hook.requests]
            print(f"{titles[-1]} after {time.monotonic() - began:.0f} s", flush=True)
            assert titles == [one["Subject"] for one in mail.messages]
            assert len(titles) == len(expected), (titles, store.log.read_text())
            assert titles[-1].endswith(ending), (titles, store.log.read_text())

        for fault in (one for one in FAULTS if not chosen or one.__name__ in chosen):
            with fault(store, disks) as code:
                expect(f": {code}")
            expect(f"resolved: {code}")
            wait_for(lambda code=code: f"Resolved [{code}]" in store.log.read_text(), "its line")
            assert store.log.read_text().count(f"[{code}]") == 2
    print("passed")


FAULTS = (
    dead_disk,
    filling_disk,
    failed_backup,
    stalled_replica,
    expiring_certificate,
    stopped_database,
)

if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
