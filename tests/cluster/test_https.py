"""A whole store with TLS on the S3 port: transfers, proxies, certificate renewal and shutdown."""

import json
import os
import re
import shutil
import socket
import ssl
import tempfile
from pathlib import Path

import boto3
import pytest
import requests

from objstore_core.base.tls import expires_at
from tests.support.certificates import write_certificate
from tests.support.local_store import SMALL, LocalStore, wait_for

pytestmark = pytest.mark.cluster


class HttpsStore(LocalStore):
    def __init__(self, home, pem):
        super().__init__(home, SMALL | {"OBJSTORE_TLS_CERT_FILE": str(pem)})
        self.pem = pem
        self.port, _, self.metrics_port = self._ports[:3]
        self.url = f"https://localhost:{self.port}"
        self._settings |= {"OBJSTORE_S3_URL": self.url, "OBJSTORE_PROXY_TRUSTED": "127.0.0.1"}

    def is_ready(self):
        if f"--endpoint-url {self.url}" not in (self.home / "runner.log").read_text():
            return False
        try:
            return requests.get(f"http://127.0.0.1:{self.metrics_port}/ready", timeout=30).ok
        except requests.ConnectionError:
            return False

    def connect(self, trusted_pem, version=ssl.TLSVersion.TLSv1_3, name=None, source="127.0.0.1"):
        context = ssl.create_default_context(cafile=trusted_pem)
        context.check_hostname = name is not None
        context.maximum_version = version
        sock = socket.create_connection(("127.0.0.1", self.port), 60, (source, 0))
        return context.wrap_socket(sock, server_hostname=name)


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    home = Path(tempfile.mkdtemp(prefix="objstore-https-"))
    home.chmod(0o755)
    store = HttpsStore(home, tmp_path_factory.mktemp("tls") / "server.pem")
    write_certificate(store.pem)
    try:
        store.skip_migrations()
        store.start()
        yield store
        with store.connect(store.pem):
            assert store.interrupt() == 0
        logs = "".join(path.read_text() for path in (home / "logs").glob("*.log"))
        assert "Shutdown timed out" not in logs, "an idle TLS client delayed the shutdown"
        assert "Unhandled error" not in logs
    finally:
        store.stop()
        shutil.rmtree(home, ignore_errors=True)


@pytest.fixture
def client(store):
    credentials = json.loads((store.home / "credentials.json").read_text())
    client = boto3.client(
        "s3",
        endpoint_url=credentials["endpoint"],
        aws_access_key_id=credentials["access_key"],
        aws_secret_access_key=credentials["secret_key"],
        region_name="us-east-1",
        verify=str(store.pem),
    )
    client.create_bucket(Bucket="secure")
    yield client
    client.close()


def test_large_objects_round_trip(store, client):
    body, target = os.urandom(20 << 20), {"Bucket": "secure", "Key": "large"}
    client.put_object(**target, Body=body)
    url = client.generate_presigned_url("get_object", target)

    assert client.get_object(**target)["Body"].read() == body
    closing = requests.get(url, headers={"Connection": "close"}, verify=str(store.pem), timeout=60)
    assert closing.content == body


def test_a_policy_sees_the_tls_version_of_a_client_but_not_of_a_proxy(store, client):
    client.create_bucket(Bucket="modern")
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:ListBucket", "Resource": "*"}
    statement["Condition"] = {"NumericGreaterThan": {"s3:TlsVersion": 1.2}}
    client.put_bucket_policy(Bucket="modern", Policy=json.dumps({"Statement": [statement]}))

    def status(source, version):
        with store.connect(store.pem, version, source=source) as connection:
            connection.sendall(b"GET /modern HTTP/1.1\r\nHost: localhost\r\n\r\n")
            return int(connection.recv(1024).split()[1])

    assert status("127.0.0.2", ssl.TLSVersion.TLSv1_3) == 200
    assert status("127.0.0.2", ssl.TLSVersion.TLSv1_2) == 403
    assert status("127.0.0.1", ssl.TLSVersion.TLSv1_3) == 403


def test_a_rejected_upload_receives_its_error(store, client):
    url = f"{store.url}/secure/denied"
    assert requests.put(url, bytes(8 << 20), verify=str(store.pem), timeout=60).status_code == 403


@pytest.mark.parametrize(
    ("headers", "scheme"), [({}, "https"), ({"X-Forwarded-Proto": "http"}, "http")]
)
def test_returned_urls_have_the_clients_scheme(client, headers, scheme):
    client.meta.events.register("before-send", lambda request, **_: request.headers.update(headers))
    upload = {"Bucket": "secure", "Key": "parts"}
    upload["UploadId"] = client.create_multipart_upload(**upload)["UploadId"]
    part = {"PartNumber": 1, "ETag": client.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]}

    result = client.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})

    assert result["Location"].startswith(f"{scheme}://localhost")


@pytest.mark.parametrize("name", [None, "localhost"])
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_only_valid_certificates_replace_the_current_one(store, tmp_path, version, name):
    renewed = tmp_path / "renewed.pem"
    write_certificate(renewed)
    with store.connect(store.pem) as earlier:
        for content in (renewed.read_bytes(), b"truncated", renewed.read_bytes()):
            (tmp_path / "next").write_bytes(content)
            (tmp_path / "next").replace(store.pem)
            with store.connect(renewed, version, name) as connection:
                assert connection.version() == version.name.replace("_", ".")
        earlier.sendall(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert earlier.recv(100).startswith(b"HTTP/1.1 200")


def test_the_expiry_metric_follows_a_renewal(store):
    write_certificate(store.pem, days=40)

    def measured():
        text = requests.get(f"http://127.0.0.1:{store.metrics_port}/metrics", timeout=60).text
        return [float(one) for one in re.findall(r"(?m)^objstore_tls_certificate\w+ (.*)", text)]

    wait_for(lambda: measured() == [expires_at(store.pem).timestamp()], "the new date")
