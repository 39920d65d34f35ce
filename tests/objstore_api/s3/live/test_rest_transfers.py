"""Object bodies through the console's real server. It is here to share this directory's store."""

import os
import random
import re
import shutil
import socket
import subprocess
from contextlib import ExitStack
from urllib.parse import urlsplit

import pytest

from objstore_core.base.observability import metrics
from tests.support.local_store import wait_for
from tests.support.repository import REPOSITORY

LARGE = random.Random(1).randbytes(12 << 20)


class Bucket:
    def __init__(self, store, name):
        self.console, self.session = store.console()
        self.session.put(f"{self.console}/buckets/{name}").raise_for_status()
        self.url = f"{self.console}/buckets/{name}/objects"

    def send(self, method, key, **options):
        return self.session.request(method, f"{self.url}/{key}", timeout=20, **options)

    def begin(self, method, key, *lines, token=None):
        """A connection that has sent a request's headers."""
        target = urlsplit(self.url)
        client = socket.create_connection((target.hostname, target.port), timeout=20)
        login = f"Bearer {token}" if token else self.session.headers["Authorization"]
        head = [f"{method} {target.path}/{key} HTTP/1.1", "Host: a", f"Authorization: {login}"]
        client.sendall("\r\n".join([*head, *lines, "", ""]).encode())
        return client


@pytest.fixture
def rest(store, name):
    return Bucket(store, name)


@pytest.mark.parametrize("is_chunked", [False, True])
def test_a_large_body_comes_back_whole(rest, is_chunked):
    # Java's HttpClient and `curl --http2` offer this upgrade.
    headers = {"x-amz-meta-a_b": "c", "Connection": "Upgrade", "Upgrade": "h2c"}
    stored = rest.send("PUT", "é", data=iter([LARGE]) if is_chunked else LARGE, headers=headers)
    read = rest.send("GET", "é")

    assert stored.json()["size"] == len(LARGE)
    assert read.content == LARGE
    assert read.headers["x-amz-meta-a_b"] == "c"
    assert read.headers["content-security-policy"] == "sandbox"
    assert rest.send("GET", "é", headers={"Range": "bytes=7-"}).content == LARGE[7:]
    assert rest.send("HEAD", "é").headers["content-length"] == str(len(LARGE))
    assert rest.send("GET", "é", headers={"If-None-Match": "*"}).status_code == 304
    assert rest.send("DELETE", "é").status_code == 204


def test_stalled_transfers_block_nobody_and_store_nothing(rest):
    rest.send("PUT", "large", data=LARGE)
    with ExitStack() as stalled:
        for _ in range(6):
            upload = rest.begin("PUT", "cut", "Transfer-Encoding: chunked", "Expect: 100-continue")
            assert b" 100 " in stalled.enter_context(upload).recv(100)
            upload.sendall(b"1\r\na\r\n")
            assert b" 200 " in stalled.enter_context(rest.begin("GET", "large")).recv(100)

        assert rest.send("GET", "large").content == LARGE
    assert rest.send("GET", "cut").status_code == 404


def test_a_bad_upload_is_refused_before_its_body(rest):
    for key, size, token, status in (
        ("a", 9, "wrong", 401),
        ("a", 6 << 30, None, 400),
        ("%ff", 9, None, 400),
    ):
        lines = (f"Content-Length: {size}", "Expect: 100-continue")
        with rest.begin("PUT", key, *lines, token=token) as client:
            assert int(client.recv(100).split()[1]) == status


def test_a_large_json_body_is_read_in_chunks(rest):
    pieces = [b'{"tags":', b" " * (2 << 20), b'{"a": "b"}}']
    saved = rest.session.put(rest.url.replace("/objects", "/tags"), data=iter(pieces))

    assert saved.json() == {"tags": {"a": "b"}}


def test_revoking_a_token_stops_its_upload(rest):
    tokens = f"{rest.console}/api/v1/tokens"
    made = rest.session.post(tokens, json={"name": "upload", "scopes": ["write"]}).json()
    lines = ("Content-Length: 1", "Expect: 100-continue")
    with rest.begin("PUT", "key", *lines, token=made["token"]) as client:
        assert b" 100 " in client.recv(100)
        rest.session.delete(f"{tokens}/{made['id']}")
        client.sendall(b"x")
        assert b" 403 " in client.recv(100)

    assert rest.send("GET", "key").status_code == 404


def test_the_cluster_is_described_and_requests_are_counted(store, rest):
    api = f"{rest.console}/api/v1"
    status = rest.session.get(f"{api}/cluster/status").json()
    for kind in ("nodes", "drives"):
        assert len(rest.session.get(f"{api}/{kind}").json()["results"]) == len(status[kind]) > 0
    drive = f"{api}/drives/{status['drives'][0]['id']}"
    assert "unmount it first" in rest.session.delete(drive).json()["detail"]

    series = 'objstore_rest_requests_total{operation="delete_drive",status="400"}'
    wait_for(lambda: series in metrics.exposition(store.home / "run" / "metrics"), series)


@pytest.mark.skipif(not shutil.which("curl"), reason="curl is not installed")
def test_the_readme_example_runs(store, rest):
    readme = (REPOSITORY / "README.md").read_text()
    script = "\n".join(re.findall(r"^curl .*", readme, re.M))
    script = script.replace("http://127.0.0.1:9001", rest.console)
    login = {"AUTH": f"Authorization: {rest.session.headers['Authorization']}"}
    printed = subprocess.check_output(["sh", "-ec", script], cwd=REPOSITORY, env=os.environ | login)

    assert printed.decode().endswith(readme)
