"""Two hosts rotate both keys under load, and an export then restores the store in an empty home."""

import secrets
import shutil
import signal
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import boto3
import pytest
import requests

from objstore_core.base import clock
from storage_nodes.node import capability, keyfile, tls
from tests.support.accounts import client_for
from tests.support.key_rotation import BODY, load
from tests.support.local_store import SMALL, LocalStore, wait_for

SETTINGS = {**SMALL, "OBJSTORE_CLUSTER_NODES": "1", "OBJSTORE_CLUSTER_DRIVES": "4"}


def endpoint(store):
    return f"http://127.0.0.1:{store.environment()['OBJSTORE_S3_PORT']}"


def killed_at(store, failpoint, *arguments):
    environment = {**store.environment(), "OBJSTORE_FAILPOINTS": failpoint}
    command = [*store.manage_command, *arguments]
    done = subprocess.run(
        command, cwd=store.directory, env=environment, capture_output=True, check=False
    )
    assert done.returncode == -signal.SIGKILL, done.stderr


def answer_to(node, secret, authority):
    granted = capability.issue(
        secret, operation="drives", subject=node["name"], name=None, now=clock.timestamp()
    )
    headers = {"Authorization": f"Objstore {granted}"}
    url = f"{node['address']}/drives"
    return requests.get(url, headers=headers, verify=str(authority), timeout=60).status_code


@contextmanager
def two_hosts(tmp_path, *flags):
    address = f"127.78.{secrets.randbelow(250)}.{1 + secrets.randbelow(250)}"
    second, drive = LocalStore(tmp_path / "second", SETTINGS), tmp_path / "drive"
    drive.mkdir()
    with stopped_store() as first:
        first.manage("cluster", "init", "--address", address, "--zone", "a", "--no-ha", *flags)
        first.skip_migrations()
        first.start()
        second.manage("cluster", "join", first.manage("cluster", "token"), "--zone", "b", drive)
        try:
            second.start()
            yield first, second, (first.access.access_key, first.access.secret_key)
        finally:
            second.stop()


@pytest.mark.timeout(600)
@pytest.mark.extended
def test_two_hosts_rotate_both_keys_without_a_failed_request(tmp_path):
    with two_hosts(tmp_path) as (first, second, login):
        rotate_under_load(first, second, login, tmp_path)


@pytest.mark.extended
@pytest.mark.timeout(900)
def test_rotate_over_tls_then_recover_from_an_export(tmp_path):
    (tmp_path / "pass").write_text("correct horse battery\n")
    export = (tmp_path / "export", "--passphrase-file", tmp_path / "pass")
    with two_hosts(tmp_path, "--tls") as (first, second, login):
        rotate_under_load(first, second, login, tmp_path)
        renew_authority(first, second)
        first.manage("jobs", "run", "journal", "--wait")
        second.stop()
        first.stop()
        first.manage("keys", "export", *export)
        shutil.move(first.home / "drives", tmp_path)
    shutil.rmtree(second.home)  # a drive is not taken from a home that still exists

    drives = [*tmp_path.glob("drives/*/*"), tmp_path / "drive"]
    with stopped_store() as restored:
        restored.manage("keys", "import", *export)
        restored.skip_migrations()
        report = restored.manage_json("rebuild", *(f"--drive={path}" for path in drives))
        assert report["secrets"] == "open with this home's master key"
        restored.run_command += drives
        restored.start()
        s3 = client_for(endpoint(restored), *login, retries={"max_attempts": 10})
        assert s3.get_object(Bucket="keys", Key="old")["Body"].read() == BODY


def rotate_under_load(first, second, login, tmp_path):
    s3 = client_for(endpoint(first), *login)
    s3.create_bucket(Bucket="keys")
    s3.put_object(Bucket="keys", Key="old", Body=BODY, ServerSideEncryption="AES256")
    console, operator = first.console()
    request = {"bucket": "keys", "key": "old"}
    url = operator.post(f"{console}/api/v1/presign", json=request).json()["url"]
    sts = boto3.Session(*login, region_name="us-east-1").client("sts", endpoint_url=endpoint(first))
    issued = sts.get_session_token()["Credentials"]
    temporary = boto3.Session(
        *(issued[name] for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")), "us-east-1"
    ).client("s3", endpoint_url=endpoint(second))
    old = bytes(keyfile.load(first.home / "keys" / "node.key").secret)
    token = first.manage("cluster", "token")

    with load([s3, client_for(endpoint(second), *login)]):
        killed_at(first, "keys.wrote_own=kill@2", "keys", "rotate", "master")
        assert "export" in second.manage("keys", "rotate", "master")
        killed_at(second, "keys.wrote_own=kill@2", "keys", "rotate", "node")
        first.manage("keys", "rotate", "node", "--grace", "12")

    assert requests.get(url, timeout=60).content == BODY
    assert temporary.get_object(Bucket="keys", Key="old")["Body"].read() == BODY
    join = ("cluster", "join", token, "--zone", "c", tmp_path / "empty")
    join[-1].mkdir()
    assert "used or expired" in LocalStore(tmp_path / "third").command(*join).stderr
    report = second.manage_json("keys", "status")
    assert report["master"]["generation"] == report["node"]["generation"] == 2
    assert report["secrets"] == {"current": 3, "outdated": 0, "unreadable": 0}
    new, authority = keyfile.load(first.home / "keys" / "node.key").secret, tmp_path / "ca.pem"
    authority.write_text(tls.authority_pem(new))
    answers = [[answer_to(node, key, authority) for key in (old, new)] for node in report["nodes"]]
    assert answers == [[403, 200]] * 2


def renew_authority(first, second):
    assert "Restart the host" in second.command("keys", "renew-authority").stderr
    first.stop()
    first.start()
    wait_for(second.is_ready, "the second host to accept Redis's new certificate")
    for host in (second, first):
        assert "retired node key" in host.manage("keys", "status")
        assert "Recorded" in host.manage("keys", "renew-authority")
        assert "retired node key" not in host.manage("keys", "status")
        assert host.manage_json("doctor")["redis"] == []


@contextmanager
def stopped_store():
    """Not below pytest's directory, which the user that runs PostgreSQL cannot enter."""
    with tempfile.TemporaryDirectory(prefix="objstore-test-") as directory:
        store = LocalStore(Path(directory), SETTINGS)
        store.home.chmod(0o755)
        try:
            yield store
        finally:
            store.stop()
