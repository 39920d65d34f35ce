"""A store that began alone grows by `cluster init` and `cluster join`, on loopback addresses."""

import json
import os
import re
import secrets
import shutil
import subprocess

import pytest

from objstore_core.base.errors import CapabilityRefused, ConfigurationError
from storage_nodes.journal.rebuild.remote import RemoteHost
from storage_nodes.node import invitations, keyfile
from tests.support.accounts import client_for, patient_client
from tests.support.local_store import SMALL, LocalStore, running_store

SETTINGS = {**SMALL, "OBJSTORE_NODES_DESCRIPTORS": "false"}


@pytest.mark.timeout(900)
@pytest.mark.extended
def test_a_second_host_joins_over_tls_and_helps_to_rebuild(tmp_path):
    # The embedded servers have fixed ports, so each run takes an address of its own.
    address = f"127.77.{secrets.randbelow(250)}.{1 + secrets.randbelow(250)}"
    second, drive = LocalStore(tmp_path / "second", SETTINGS), tmp_path / "drive"
    with running_store(SETTINGS) as first:
        s3 = patient_client(first)
        s3.create_bucket(Bucket="grown")
        s3.put_object(Bucket="grown", Key="old", Body=b"old")
        first.manage("cluster", "init", "--address", address, "--zone", "a", "--tls")
        assert "restart" in first.command("cluster", "token").stderr
        first.stop()
        first.start()
        join = ("cluster", "join", first.manage("cluster", "token"), "--zone", "b", str(drive))
        assert "not a directory" in second.command(*join).stderr
        drive.mkdir()
        second.manage(*join)
        assert "used or expired" in LocalStore(tmp_path / "third").command(*join).stderr

        key = second.home / "keys" / "node.key"
        right = key.rename(tmp_path / "right.key")
        assert "is missing" in second.command("prepare_store", "--nodes").stderr
        keyfile.load_or_create(key)
        assert "not this cluster's" in second.command("prepare_store", "--nodes").stderr
        assert not list(drive.iterdir())
        right.replace(key)

        try:
            second.start()
            endpoint = f"http://127.0.0.1:{second.environment()['OBJSTORE_S3_PORT']}"
            there = client_for(endpoint, first.access.access_key, first.access.secret_key)
            assert there.get_object(Bucket="grown", Key="old")["Body"].read() == b"old"
            there.put_object(Bucket="grown", Key="new", Body=bytes(3 << 20))
            assert s3.get_object(Bucket="grown", Key="new")["Body"].read() == bytes(3 << 20)
            assert list(drive.glob("shards/??/??/*"))
            assert second.manage_json("doctor")["nodes"] == []
            first.manage("jobs", "run", "journal", "--wait")
        finally:
            second.stop()
        done = first.command("doctor", "--json")
        assert done.returncode == 3
        assert "Start it" in json.loads(done.stdout)["nodes"][0]["fix"]

        first.stop()
        report = rebuild_with(first, second)
        assert (report["drives_found"], report["segments_lost"]) == (13, [])
        assert report["rows"]["version"] == 2


def rebuild_with(first, second):
    shutil.rmtree(first.home / "postgresql")
    command = [*second.manage_command, "rebuild", "--serve"]
    with subprocess.Popen(
        command, cwd=second.directory, env=second.environment(), stderr=subprocess.PIPE, text=True
    ) as server:
        try:
            url = re.search(r"https://\S+", server.stderr.readline())[0]
            with pytest.raises(ConfigurationError, match="CERTIFICATE_VERIFY_FAILED"):
                RemoteHost(url, b"another key").directories()
            return first.manage_json("rebuild", "--node", url)
        finally:
            server.terminate()


def test_an_invitation_expires(tmp_path):
    invitations.leave(tmp_path, "a" * 64, "sealed")
    os.utime(tmp_path / invitations.FOLDER / ("a" * 64), (0, 0))
    with pytest.raises(CapabilityRefused):
        invitations.take(tmp_path, "a" * 64)
