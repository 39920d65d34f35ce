"""One of conda-forge's MinIO releases, on drives that outlive it."""

import base64
import hashlib
import json
import subprocess
from contextlib import contextmanager, suppress
from urllib.parse import urlencode

import boto3
import pytest
import requests
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials

from benchmarks.peers import INSTALLED
from objstore_core.base import minio_payload
from objstore_site.embedded import programs
from tests.support.certificates import write_certificate
from tests.support.local_store import free_ports, wait_for
from tests.support.minio import ROOT, ROOT_VARIABLES

RELEASES = ("2023.08", "2024.02", "2024.12", "2025.01")
KEY_NAME = "history-key"
SECRET_KEY = f"{KEY_NAME}:{base64.b64encode(bytes(range(32))).decode()}"
VARIABLES = ROOT_VARIABLES | {
    "MINIO_UPDATE": "off",
    "MINIO_BROWSER": "off",
    "MINIO_CI_CD": "1",  # allows drives on the root file system
    "MINIO_KMS_SECRET_KEY": SECRET_KEY,
    "MINIO_COMPRESSION_ENABLE": "on",
    "MINIO_COMPRESSION_ALLOW_ENCRYPTION": "on",
    "MINIO_COMPRESSION_EXTENSIONS": ".txt",
    "MINIO_COMPRESSION_MIME_TYPES": "text/csv",
}


class Endpoint:
    """The S3 and admin APIs of a server, as its root user."""

    def __init__(self, url, certificate=None):
        self.url, self.certificate = url, certificate
        self.s3 = boto3.client(
            "s3",
            endpoint_url=url,
            aws_access_key_id=ROOT[0],
            aws_secret_access_key=ROOT[1],
            region_name="us-east-1",
            verify=certificate,
            config=Config(
                retries={"max_attempts": 0},
                request_checksum_calculation="when_required",
                response_checksum_validation="when_required",
            ),
        )
        self.s3.meta.events.register("before-sign.s3", _add_md5)

    def admin(self, call, document=None, *, encrypted=False, method="PUT", **query):
        body = b"" if document is None else document
        if not isinstance(body, bytes):
            body = json.dumps(body).encode()
        if encrypted:
            body = minio_payload.encrypt(body, ROOT[1], minio_payload.PBKDF2_AES_GCM)
        return self.request(method, f"/minio/admin/v3/{call}?{urlencode(query)}", body)

    def request(self, method, path, body):
        url = self.url + path
        request = AWSRequest(method, url, data=body)
        S3SigV4Auth(Credentials(*ROOT), "s3", "us-east-1").add_auth(request)
        answer = requests.request(
            method, url, data=body, headers=request.headers, verify=self.certificate, timeout=60
        )
        answer.reason = answer.text
        answer.raise_for_status()
        return answer

    def is_ready(self):
        with suppress(requests.RequestException):
            return "readwrite" in self.admin("list-canned-policies", method="GET").json()
        return False


@contextmanager
def running(release, home, *pools, tls=False, port=None, wait=True, **variables):
    """Serves `pools`, which are MinIO's arguments. A variable that is None is left unset.

    Without a release, it is the newest.
    """
    prefix = INSTALLED / f"minio-{(release or 'server').replace('.', '-')}"
    package = f"minio-server {release}.*" if release else "minio-server"
    if failure := programs.fetch(prefix, [package]):
        pytest.skip(f"NOT TESTED: conda-forge gave no MinIO {release}: {failure}")
    certificates = home / ("tls" if tls else "no-tls")
    certificates.mkdir(parents=True, exist_ok=True)
    port = port or free_ports(1)[0]
    address = f"127.0.0.1:{port}"
    if tls:
        endpoint = Endpoint(f"https://localhost:{port}", _certificate(certificates))
    else:
        endpoint = Endpoint(f"http://{address}")
    command = [prefix / "bin/minio", "server", "--address", address, "-S", certificates, *pools]
    environment = {name: value for name, value in (VARIABLES | variables).items() if value}
    log = home / "minio.log"
    with log.open("a") as output:
        process = subprocess.Popen(
            command, cwd=home, env=environment | {"HOME": str(home)}, stdout=output, stderr=output
        )
    try:
        if wait:
            wait_for(lambda: process.poll() or endpoint.is_ready(), "MinIO", tail=log.read_text)
            assert process.poll() is None, log.read_text()
        yield endpoint
    finally:
        process.kill()
        process.wait()


def _certificate(directory):
    write_certificate(directory / "both.pem")
    for block in (directory / "both.pem").read_text().split("-----BEGIN ")[1:]:
        name = "public.crt" if block.startswith("CERTIFICATE") else "private.key"
        (directory / name).write_text(f"-----BEGIN {block}")
    return str(directory / "public.crt")


def _add_md5(request, **_):
    """Older releases require it for locks and settings, and boto3 no longer sends it."""
    if isinstance(request.body, bytes) and "Content-MD5" not in request.headers:
        request.headers["Content-MD5"] = base64.b64encode(
            hashlib.md5(request.body).digest()
        ).decode()
