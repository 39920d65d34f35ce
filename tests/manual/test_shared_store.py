"""The pages that a reader can follow, in any order, on the store of Getting started."""

import copy
import re
import shutil
from contextlib import ExitStack

import pytest

from tests.manual.examples import HOW_TOS, OWN_TEST, Example, examples
from tests.manual.terminal import open_terminal
from tests.support import minio
from tests.support.accounts import client_for
from tests.support.event_brokers.running import running_broker
from tests.support.local_store import free_ports, wait_for
from tests.support.mc import Mc
from tests.support.webhook import webhook

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(
        not (shutil.which("curl") and shutil.which("jq")), reason="NOT TESTED: needs curl and jq"
    ),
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


@pytest.mark.parametrize("page", [page for page in HOW_TOS if page not in OWN_TEST])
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
