"""OpenSSH's `sftp` and `scp`, rclone, lftp and sshfs."""

import json
import os
import shutil
import subprocess

import pytest

from tests.support.local_store import wait_for
from tests.support.sftp_clients import OPENSSH_OPTIONS, interrupt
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
        ssh = " ".join(
            ["ssh", *OPENSSH_OPTIONS, f"-i{tmp_path}/key", f"-l{login}", f"-p{server.port}"]
        )
        if program == "lftp":
            connect = f"set sftp:connect-program '{ssh}'; set net:max-retries 1; open sftp://{HOST}"
            options, words = ["--norc", "-c"], [f"{connect}; {words[0]}"]
        if program == "sshfs":
            options = ["-o", f"ssh_command={ssh}"]
        done = subprocess.run(
            [program, *options, *words],
            input=script,
            cwd=tmp_path,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        if program == "sshfs" and done.returncode and done.stderr.startswith("fuse"):
            pytest.skip(f"NOT TESTED: {done.stderr}")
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


@pytest.mark.parametrize("program", ["sftp", "lftp"])
@pytest.mark.parametrize("sent", [10, 4_000_000])
def test_a_broken_upload_is_resumed(run, server, sftp, tmp_path, s3, bucket, program, sent):
    interrupt(server, sftp, "large", bytes(sent))
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    if program == "sftp":
        run("sftp", "-b-", HOST, script="reput tree/large")
    else:
        run("lftp", "put -c tree/large")
    kept = sent - sent % (3 << 20)
    expected = bytes(kept) + (tmp_path / "tree/large").read_bytes()[kept:]
    assert hash(s3.get_object(Bucket=bucket, Key="large")["Body"].read()) == hash(expected)


def test_lftp(run, tmp_path):
    run(
        "lftp", "mirror -R --no-perms tree tree && put tree/small -o tree/small && mirror tree back"
    )
    assert contents(tmp_path / "back") == contents(tmp_path / "tree")


@pytest.fixture
def mount(run, tmp_path):
    (folder := tmp_path / "mount").mkdir()
    run("sshfs", f"{HOST}:/", folder)
    yield folder
    subprocess.run(["fusermount3", "-uz", folder], check=True)


def test_sshfs(mount, server, tmp_path, s3, bucket, api, operator):
    def shell(script):
        done = subprocess.run(["sh", "-ec", script], cwd=tmp_path, timeout=120, check=False)
        # The kernel closes a file after the program has ended.
        wait_for(lambda: not any(one.has_open_files for one in server.open), "the close")
        return done.returncode

    (tmp_path / "local").mkdir()
    for script in (
        "echo head > f; truncate -s 4M f; echo tail >> f; truncate -s 5M f; mv f {}/f",
        "printf AB | dd of={}/f conv=notrunc status=none",
        "echo more >> {}/f",
        "touch {}/f",
        "truncate -s 3 {}/f",
    ):
        assert (shell(script.format("local")), shell(script.format("mount"))) == (0, 0)
        stored = s3.get_object(Bucket=bucket, Key="f")["Body"].read()
        assert hash(stored) == hash((tmp_path / "local/f").read_bytes()), script
    operator.patch(f"tenants/{api.tenant.name}/limits", {"quota_bytes": 5}, expect=200)
    assert shell("mv tree/small mount/") != 0
    assert (tmp_path / "tree/small").exists()
