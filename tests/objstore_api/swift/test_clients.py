"""python-swiftclient and rclone against the Swift port of a store that the runner started."""

import os
import random
import subprocess
import sys
from types import SimpleNamespace

import pytest
import requests
from swiftclient.client import Connection
from swiftclient.utils import generate_temp_url

from tests.clients.installed import program
from tests.objstore_api.swift.live import answers
from tests.support.accounts import client_for
from tests.support.local_store import SMALL, free_ports, running_store, wait_for

pytestmark = pytest.mark.cluster

FILES = {"empty": b"", "a b/ü+%.txt": b"text", "big": random.Random(1).randbytes(2_500_000)}


@pytest.fixture(scope="module")
def live():
    port = free_ports(1)[0]
    with running_store(SMALL | {"OBJSTORE_SWIFT_PORT": str(port)}) as store:
        origin, access = f"http://127.0.0.1:{port}", store.access
        wait_for(lambda: answers(f"{origin}/ready"), "the Swift port", tail=store.log_tail)
        login = (f"{origin}/auth/v1.0", access.access_key, access.secret_key)
        s3 = client_for(access.endpoint, access.access_key, access.secret_key)
        yield SimpleNamespace(origin=origin, login=login, swift=Connection(*login), s3=s3)


@pytest.fixture
def tree(tmp_path):
    for name, content in FILES.items():
        (tmp_path / "up" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "up" / name).write_bytes(content)
    return tmp_path


def files_in(directory):
    return {
        str(p.relative_to(directory)): p.read_bytes() for p in directory.rglob("*") if p.is_file()
    }


def run(command, environment, cwd):
    done = subprocess.run(
        command, env=os.environ | environment, cwd=cwd, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr


def upload_in_parts(live, bucket):
    where = {"Bucket": bucket, "Key": "parts"}
    where["UploadId"] = live.s3.create_multipart_upload(**where)["UploadId"]
    etag = live.s3.upload_part(**where, PartNumber=1, Body=b"from S3")["ETag"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    live.s3.complete_multipart_upload(**where, MultipartUpload=parts)


@pytest.mark.parametrize("kind", ["slo", "dlo"])
def test_the_swift_command(live, tree, kind):
    def swift(*arguments):
        environment = dict(zip(("ST_AUTH", "ST_USER", "ST_KEY"), live.login, strict=True))
        run([sys.executable, "-m", "swiftclient.shell", *arguments], environment, tree / "up")

    name = f"cli-{kind}"
    swift("upload", name, ".", "--segment-size", "1M", f"--use-{kind}")
    assert len(live.swift.get_container(f"{name}_segments")[1]) == 3
    assert live.s3.get_object(Bucket=name, Key="big")["Body"].read() == FILES["big"]
    upload_in_parts(live, name)
    swift("download", name, "--output-dir", str(tree / "down"))
    assert files_in(tree / "down") == FILES | {"parts": b"from S3"}
    swift("upload", name, "big", "--object-name", "parts")
    assert live.swift.get_object(name, "parts")[1] == FILES["big"]
    upload_in_parts(live, name)
    swift("delete", name, "big", "parts")
    assert live.swift.get_container(f"{name}_segments")[1] == []


def test_a_chunked_upload_and_a_temporary_url(live):
    swift = live.swift
    swift.put_container("Links", {"X-Container-Meta-Temp-URL-Key": "secret"})
    swift.put_object("Links", "k", iter([FILES["big"], b"end"]))
    path = f"{swift.url.removeprefix(live.origin)}/Links/k"
    url = generate_temp_url(path, 1000, "secret", "GET", ip_range="127.0.0.0/8")
    assert requests.get(live.origin + url, timeout=60).content == FILES["big"] + b"end"


def test_rclone(live, tree):
    def rclone(*arguments):
        names = ("RCLONE_SWIFT_AUTH", "RCLONE_SWIFT_USER", "RCLONE_SWIFT_KEY")
        options = ["--config", "", "--swift-chunk-size", "1M", "--retries", "1"]
        environment = dict(zip(names, live.login, strict=True))
        run([program("rclone"), *options, *arguments], environment, tree)

    rclone("sync", "up", ":swift:rclone")
    rclone("check", "up", ":swift:rclone")
    listed = live.s3.list_objects_v2(Bucket="rclone")["Contents"]
    assert {one["Key"]: one["Size"] for one in listed} == {k: len(v) for k, v in FILES.items()}
    upload_in_parts(live, "rclone")
    rclone("move", ":swift:rclone", ":swift:Moved")
    rclone("touch", ":swift:Moved/big")
    rclone("copy", ":swift:Moved", "down")
    assert files_in(tree / "down") == FILES | {"parts": b"from S3"}
    rclone("purge", ":swift:Moved")
    assert "Moved" not in [one["name"] for one in live.swift.get_account()[1]]
