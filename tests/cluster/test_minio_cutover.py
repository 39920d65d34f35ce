"""Replacing a real MinIO while an application writes to it, as docs/how-to/import.md describes."""

import json
import sys
import threading
from contextlib import ExitStack, suppress
from itertools import count

import pytest
import requests
from botocore.exceptions import BotoCoreError, ClientError

from tests.support.accounts import client_for
from tests.support.directories import store_directory
from tests.support.local_store import SMALL, LocalStore, wait_for
from tests.support.mc import Mc
from tests.support.minio import ROOT, ROOT_VARIABLES, Minio
from tests.support.webhook import webhook

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]

KEYS = {
    name: (name, f"{name}-secret-key")
    for name in ("app", "backup", "reader", "retired", "frozen", "late", "gone")
}


def statement(effect, action, *resources):
    arns = [f"arn:aws:s3:::{one}" for one in resources]
    return {"Effect": effect, "Action": [f"s3:{action}"], "Resource": arns}


POLICIES = {
    "uploads": [
        statement("Allow", "*", "data/*", "locked/*", "public/*"),
        statement("Deny", "GetObject", "data/private/*"),
    ],
    "backup": [statement("Allow", "GetObject", "data/*")],
}


class ServerStore(LocalStore):
    """A store that `objstore server` runs."""

    def serve(self, port):
        self._ports[0] = port
        self.run_command = [
            *(sys.executable, "-c", "from objstore_site.cli import main; exit(main())"),
            *("server", str(self.home), f"--address=127.0.0.1:{port}"),
            f"--console-address=127.0.0.1:{self._ports[1]}",
        ]
        self.start()


class Application(threading.Thread):
    """Writes with one key to one address, and remembers what was acknowledged."""

    def __init__(self, url):
        super().__init__()
        self.s3, self.acknowledged = client_for(url, *KEYS["app"]), []
        self.is_done = threading.Event()

    def run(self):
        for number in count():
            if self.is_done.wait(0.5):
                return
            bucket, key = ("data", "locked", "public")[number % 3], f"written/{number}"
            with suppress(BotoCoreError, ClientError):
                self.s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
                self.acknowledged.append((bucket, key))

    def wait_for_writes(self):
        wanted = len(self.acknowledged) + 3
        wait_for(lambda: len(self.acknowledged) >= wanted, "the application to write")

    def stop(self):
        self.is_done.set()
        self.join()


def fill(mc):
    for name, statements in POLICIES.items():
        document = {"Version": "2012-10-17", "Statement": statements}
        (mc.directory / f"{name}.json").write_text(json.dumps(document))
    for name in ("app", "reader", "retired", "frozen", "gone"):
        mc.run("admin", "user", "add", "old", *KEYS[name])
    for line in (
        "mb --with-versioning old/data",
        "mb --with-lock old/locked",
        "mb old/public old/other",
        "retention set --default COMPLIANCE 30d old/locked",
        "anonymous set download old/public",
        "quota set old/other --size 1KiB",
        "event add old/public arn:minio:sqs::_:webhook --event put --prefix after/",
        "event add old/data arn:minio:sqs::stored:webhook --event put,replica --suffix .jpg",
        "admin policy create old uploads uploads.json",
        "admin policy attach old uploads --user app",
        "admin policy attach old readwrite --user retired",
        "admin policy attach old readwrite --user frozen",
        "admin policy attach old readwrite --user gone",
        "admin user disable old retired",
        "admin group add old readers reader",
        "admin policy attach old readonly --group readers",
        "admin group add old closed frozen",
        "admin group disable old closed",
        "admin user svcacct add old app --policy backup.json"
        " --access-key backup --secret-key backup-secret-key",
    ):
        mc.run(*line.split())
    for path in ("data/k", "data/private/k", "locked/k", "public/k", "other/k"):
        mc.run("pipe", f"old/{path}", stdin="first")
    mc.run("pipe", "old/data/k", stdin="second")


def allowed(url):
    """Which of the same requests succeed."""

    def remove_locked(s3):
        (version,) = root.list_object_versions(Bucket="locked", Prefix="k")["Versions"]
        s3.delete_object(Bucket="locked", Key="k", VersionId=version["VersionId"])

    root, found = client_for(url, *ROOT), set()
    attempts = {
        "read": lambda s3: s3.get_object(Bucket="data", Key="k"),
        "read private": lambda s3: s3.get_object(Bucket="data", Key="private/k"),
        "read other": lambda s3: s3.get_object(Bucket="other", Key="k"),
        "write": lambda s3: s3.put_object(Bucket="data", Key="probe"),
        "create bucket": lambda s3: s3.create_bucket(Bucket="not-allowed"),
        "remove locked": remove_locked,
    }
    for name, key in KEYS.items():
        s3 = client_for(url, *key)
        for action, attempt in attempts.items():
            with suppress(ClientError):
                attempt(s3)
                found.add((name, action))
            # MinIO can close the connection of a denied request without announcing it.
            s3.close()
    for method, path in (("GET", "public/k"), ("PUT", "public/k"), ("GET", "data/k")):
        if requests.request(method, f"{url}/{path}").ok:
            found.add(("anonymous", f"{method} {path}"))
    return found


EXPECTED = {
    *(("app", action) for action in ("read", "write")),
    ("backup", "read"),
    *((name, one) for name in ("reader", "late") for one in ("read", "read private", "read other")),
    ("anonymous", "GET public/k"),
}


@pytest.fixture
def cleanup():
    with ExitStack() as stack:
        yield stack


@pytest.mark.extended
def test_an_application_goes_on_with_its_key_after_minio_is_replaced(tmp_path, cleanup):
    mc = Mc(tmp_path)
    of_variables, stored = (cleanup.enter_context(webhook()) for _ in range(2))
    variables = {
        "MINIO_NOTIFY_WEBHOOK_ENABLE": "on",
        "MINIO_NOTIFY_WEBHOOK_ENDPOINT": of_variables.url,
        "MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN": "first-token",
    }
    minio = Minio(cleanup, variables)
    port, hidden_port, spare_port = minio.server.ports[:3]
    mc.alias("old", url := minio.start(port), *ROOT)
    target = (f"endpoint={stored.url}", "auth_token=second-token")
    mc.run("admin", "config", "set", "old", "notify_webhook:stored", *target)
    minio.stop()
    minio.start(port)
    fill(mc)
    application = Application(url)
    application.start()
    cleanup.callback(application.stop)

    home = cleanup.enter_context(store_directory())
    store = ServerStore(home, SMALL | ROOT_VARIABLES | variables)
    cleanup.callback(store.discard)
    store.skip_migrations()
    (home / "run").mkdir(exist_ok=True)  # marks the directory as a store's home
    store.serve(spare_port)
    keys = (f"--access-key={ROOT[0]}", f"--secret-key={ROOT[1]}")
    store.manage("remote", "add", "old", f"--endpoint={url}", *keys)
    store.manage("import", "old", "--identities", "--follow", "--no-wait")

    def has_key(name):
        with suppress(ClientError):
            return client_for(f"http://127.0.0.1:{spare_port}", *KEYS[name]).get_object(
                Bucket="data", Key="k"
            )

    wait_for(lambda: has_key("gone"), "the first pass", tail=store.log_tail)
    mc.run("admin", "user", "remove", "old", "gone")
    mc.run("admin", "user", "add", "old", *KEYS["late"])
    mc.run("admin", "group", "add", "old", "readers", "late")
    assert allowed(url) == EXPECTED
    application.wait_for_writes()

    minio.stop()
    store.manage("remote", "set", "old", f"--endpoint={minio.start(hidden_port)}")
    finished = store.command("import", "old", "--finish", "--json", within_s=600)
    report = json.loads(finished.stdout)
    # The one loss is a rule's s3:Replication:*, which the exit status tells from a loss of data.
    assert ["s3:Replication:*" in one["detail"] for one in report["findings"]] == [True], report
    assert (finished.returncode, report["is_data_complete"]) == (4, True)
    minio.stop()
    store.stop()
    store.serve(port)

    application.wait_for_writes()
    application.stop()
    for bucket, key in application.acknowledged:
        assert application.s3.get_object(Bucket=bucket, Key=key)["Body"].read() == key.encode()
    assert allowed(url) == EXPECTED
    root = client_for(url, *ROOT)
    versions = root.list_object_versions(Bucket="data", Prefix="k")["Versions"]
    assert [one["Size"] for one in versions] == [len("second"), len("first")]
    last_locked = [key for bucket, key in application.acknowledged if bucket == "locked"][-1]
    assert root.head_object(Bucket="locked", Key=last_locked)["ObjectLockMode"] == "COMPLIANCE"
    with pytest.raises(ClientError, match="Quota"):
        root.put_object(Bucket="other", Key="large", Body=bytes(2048))
    for receiver, bucket, token in ((of_variables, "public", "first"), (stored, "data", "second")):
        application.s3.put_object(Bucket=bucket, Key="after/a.jpg")
        ((headers, body),) = wait_for(receiver.requests.copy, "the event", tail=store.log_tail)
        assert headers["Authorization"] == f"Bearer {token}-token"
        assert json.loads(body)["Key"] == f"{bucket}/after/a.jpg"
