"""OpenSSH's `sftp` and `scp`, and rclone."""

import json
import os
import shutil
import subprocess

import pytest

from tests.support.sftp_clients import OPENSSH_OPTIONS
from tests.support.ssh_keys import new_key

HOST = "127.0.0.1"


@pytest.fixture
def run(server, api, bucket, tmp_path, monkeypatch):
    """Runs a client with a key that is confined to the bucket, beside a local `tree`."""
    monkeypatch.setattr("objstore_api.sftp.upload.PART_BYTES", 3 << 20)
    pair = new_key()
    login = api.post("ssh-keys", {"public_key": pair.public, "root": bucket}).json()["login"]
    pair.save(tmp_path / "key")
    (tmp_path / "tree/empty").mkdir(parents=True)
    for name, size in (("large", 13_000_001), ("small", 10), ("zero", 0)):
        (tmp_path / "tree" / name).write_bytes(os.urandom(size))
        os.utime(tmp_path / "tree" / name, (1e9, 1e9))

    def run(program, *words, script="", fails=False):
        if not shutil.which(program):
            pytest.skip(f"NOT TESTED: needs {program}")
        options = [*OPENSSH_OPTIONS, "-ikey", f"-oUser={login}", f"-P{server.port}"]
        if program == "rclone":
            given = {"host": HOST, "port": server.port, "user": login, "key-file": "key"}
            options = ["--config=", "--retries=1", *(f"--sftp-{k}={v}" for k, v in given.items())]
        done = subprocess.run(
            [program, *options, *words],
            input=script,
            cwd=tmp_path,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert bool(done.returncode) == fails, done.stderr
        return done.stderr

    return run


def contents(folder):
    return {
        one.name: one.is_dir() or (hash(one.read_bytes()), one.stat().st_mtime)
        for one in folder.iterdir()
    }


def test_sftp(run, tmp_path, s3, bucket):
    script = "put -rp tree\nrename tree moved\nls -l moved\nget -rp moved\nput tree/small new-name"
    assert run("sftp", "-oRekeyLimit=4M", "-b-", HOST, script=script) == ""
    assert contents(tmp_path / "moved") == contents(tmp_path / "tree")
    said = run("sftp", "-b-", HOST, script="reput tree/large new-name", fails=True)
    assert "Upload the whole file" in said
    assert "slash" in run("sftp", "-b-", HOST, script="put tree/small missing/", fails=True)
    assert s3.head_object(Bucket=bucket, Key="new-name")["ContentLength"] == 10


def test_scp(run, tmp_path, s3, bucket):
    assert run("scp", "-srp", "tree", f"{HOST}:") == ""
    run("scp", "-srp", f"{HOST}:tree", "back")
    assert contents(tmp_path / "back") == contents(tmp_path / "tree")
    run("scp", "-s", "tree/small", f"{HOST}:tree/large")
    assert s3.head_object(Bucket=bucket, Key="tree/large")["ContentLength"] == 10


def test_rclone(run, tmp_path, s3, bucket):
    run("rclone", "sync", "--create-empty-src-dirs", "tree", ":sftp:tree")
    run("rclone", "moveto", ":sftp:tree", ":sftp:moved")
    run("rclone", "sync", "--create-empty-src-dirs", ":sftp:moved", "back")
    assert contents(tmp_path / "back") == contents(tmp_path / "tree")
    run("rclone", "purge", ":sftp:moved")
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_a_drop_box_takes_a_file_for_a_folder_that_cannot_be_seen(run, s3, bucket):
    deny = {"Effect": "Deny", "Principal": "*", "Action": ["s3:GetObject", "s3:ListBucket"]}
    deny["Resource"] = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [deny]}))
    run("sftp", "-b-", HOST, script="put tree/small in/")
    run("scp", "-s", "tree/zero", f"{HOST}:in/")
    run("sftp", "-b-", HOST, script="get in/small", fails=True)
    s3.delete_bucket_policy(Bucket=bucket)
    listed = s3.list_objects_v2(Bucket=bucket)["Contents"]
    assert [one["Key"] for one in listed] == ["in/small", "in/zero"]
