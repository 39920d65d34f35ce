"""The pages that a reader can follow, in any order, on the store of Getting started."""

import copy
import json
import re
import shutil
from contextlib import ExitStack

import boto3
import pytest
import requests

from tests.manual.examples import HOW_TOS, OWN_TEST, Example, examples
from tests.manual.terminal import open_terminal
from tests.support import balancers, minio
from tests.support.accounts import client_for
from tests.support.certificates import write_certificate
from tests.support.event_brokers.running import running_broker
from tests.support.local_store import free_ports, wait_for
from tests.support.mc import Mc
from tests.support.repository import REPOSITORY
from tests.support.webhook import webhook

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(
        not (shutil.which("curl") and shutil.which("jq")), reason="NOT TESTED: needs curl and jq"
    ),
]
# These pages start too many commands for the time that CI has.
EXTENDED = {
    *("access-logs.md", "audit.md", "iam.md", "iceberg.md", "inventory.md", "replication.md"),
    *("select.md", "sftp.md", "tiers.md", "websites.md"),
    *("access-control.md", "apply.md", "compression.md", "encryption.md", "lifecycle.md"),
    *("limits.md", "mfa.md", "object-lock.md", "object-operations.md", "swift.md"),
    *("how-to/maintenance.md", "how-to/notifications.md"),
}
PAGES = [
    pytest.param(page, marks=[pytest.mark.extended] if page in EXTENDED else [])
    for page in HOW_TOS
    if page not in OWN_TEST
]


@pytest.fixture(scope="module")
def first_terminal():
    with open_terminal() as terminal:
        terminal.store.enable_swift()
        terminal.store.enable_sftp()
        terminal.replacements["8022"] = str(terminal.store.sftp_port)
        terminal.getting_started()
        terminal.run(Example("retry", "sh", f"curl -f {terminal.store.swift_url}/ready", None))
        yield terminal


@pytest.fixture
def terminal(first_terminal):
    """What one page exports does not reach the next."""
    terminal = copy.copy(first_terminal)
    terminal.replacements = dict(terminal.replacements)
    return terminal


@pytest.mark.parametrize("page", PAGES)
def test_the_examples_print_what_the_page_shows(terminal, page, tmp_path):
    if any(re.search(r"(?m)^mc ", example.code) for example in examples(page)):
        mc = Mc(tmp_path)
        terminal.install("mc", mc.program, "--config-dir", mc.environment["MC_CONFIG_DIR"])
    terminal.run(*examples(page))


def test_getting_started_prints_what_the_page_shows(terminal):
    _start, _export, *rest = examples("getting-started.md")
    terminal.run(*rest)


def test_the_events_example_reaches_a_webhook(terminal):
    with webhook() as receiver:
        terminal.replacements["https://app.example.org/hooks/s3"] = receiver.url
        terminal.run(*examples("events.md"))
        record = wait_for(lambda: receiver.records, "the event")[0]

    assert (record["eventName"], record["s3"]["object"]["key"]) == ("ObjectCreated:Put", "a.txt")


def test_the_brokers_example_reaches_kafka(terminal):
    with running_broker("kafka") as kafka:
        terminal.replacements["kafka://kafka.example.org:9092"] = kafka.target("uploads")["url"]
        terminal.run(*examples("brokers.md"))
        wait_for(lambda: b"parcels/a.txt" in [one.key() for one in kafka.records("uploads")], "it")


@pytest.mark.extended
def test_the_import_example_copies_a_bucket_of_minio(terminal):
    with ExitStack() as cleanup:
        endpoint = minio.Minio(cleanup, {}).start(*free_ports(1))
        source = client_for(endpoint, *minio.ROOT)
        source.create_bucket(Bucket="legacy")
        source.put_object(Bucket="legacy", Key="report.txt", Body=b"written at MinIO\n")
        access_key, secret_key = minio.ROOT
        (terminal.directory / "secret.txt").write_text(secret_key)
        terminal.replacements |= {"https://minio.example.com:9000": endpoint, "KEY": access_key}
        terminal.run(*examples("how-to/import.md"))


@pytest.fixture
def nginx_example(terminal, tmp_path):
    """The URL and the certificate of deploy/tls/nginx.conf in front of the store."""
    if not balancers.find("nginx"):
        pytest.skip("NOT TESTED: needs nginx")
    write_certificate(pem := tmp_path / "localhost.pem")
    https, http = free_ports(2)
    text = (REPOSITORY / "deploy/tls/nginx.conf").read_text()
    text = re.sub(r":900[01]", lambda port: terminal.replacements[port[0]], text)
    text = re.sub(r"/etc/objstore/\w+\.pem", str(pem), text)
    text = text.replace("listen 443", f"listen 127.0.0.1:{https}")
    text = text.replace("listen 80", f"listen 127.0.0.1:{http}")
    with balancers.start("nginx", f"events {{}}\nhttp {{\n{text}}}", tmp_path) as nginx:
        try:
            log = tmp_path / "nginx.log"
            wait_for((tmp_path / "nginx.pid").exists, "nginx", tail=log.read_text)
            yield f"https://localhost:{https}", str(pem)
        finally:
            nginx.terminate()


def test_the_nginx_example_serves_s3_and_the_console_with_hsts(terminal, nginx_example):
    (url, pem), access, body = nginx_example, terminal.store.access, b"text\n" * 500_000
    session = boto3.Session(access.access_key, access.secret_key, region_name="us-east-1")
    s3 = session.client("s3", endpoint_url=url, verify=pem)
    s3.create_bucket(Bucket="proxied")
    for key in ("a//b +%2F", "text"):
        s3.put_object(Bucket="proxied", Key=key, Body=body, ContentType="text/plain")
        assert s3.get_object(Bucket="proxied", Key=key)["Body"].read() == body

    token = json.loads((terminal.store.home / "credentials.json").read_text())["api_token"]
    console = {"Host": "console.example.org", "Authorization": f"Bearer {token}"}
    rest = requests.get(
        f"{url}/buckets/proxied/objects/text", headers=console, verify=pem, timeout=120
    )
    denied = requests.get(f"{url}/proxied/text", verify=pem, timeout=120)

    assert (rest.headers["Content-Encoding"], rest.content) == ("gzip", body)
    assert denied.status_code == 403
    for response in (rest, denied):
        assert response.headers["Strict-Transport-Security"] == "max-age=31536000"
