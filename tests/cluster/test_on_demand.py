"""Optional servers and workers start when they are needed, and exit when they are idle."""

import os
import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from urllib.parse import urlsplit

import psutil
import psycopg
import pytest
import requests

from benchmarks import processes
from tests.support import faults
from tests.support.accounts import patient_client
from tests.support.local_store import SMALL, running_store, wait_for

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def store():
    settings = SMALL | {"OBJSTORE_IDLE_S": "1", "OBJSTORE_SWIFT_WORKERS": "2"}
    with running_store(settings, with_swift=True) as started:
        yield started


def running(store, title):
    found = []
    for pid in processes.of_home(store.home):
        with suppress(psutil.NoSuchProcess):
            found += [pid] if title in " ".join(psutil.Process(pid).cmdline()) else []
    return found


def url_of(store, role):
    path = {"console": "admin/login/", "swift": "info", "metrics": "metrics"}[role]
    return f"http://127.0.0.1:{store.environment()[f'OBJSTORE_{role.upper()}_PORT']}/{path}"


def status_of(url):
    return requests.get(url, timeout=90, headers={"Connection": "close"}).status_code


def wait_for_exit(store, title):
    wait_for(lambda: not running(store, title), f"{title} to exit", tail=store.log_tail)


@pytest.mark.parametrize("role", ["console", "swift", "metrics"])
def test_a_server_answers_all_who_came_while_it_was_not_running(store, role):
    for _ in range(2):
        wait_for_exit(store, f"objstore {role}")
        with ThreadPoolExecutor(8) as clients:
            assert set(clients.map(status_of, [url_of(store, role)] * 8)) == {200}


def test_an_open_connection_keeps_a_server_and_a_killed_one_returns(store):
    url = url_of(store, "swift")
    with socket.create_connection(("127.0.0.1", urlsplit(url).port)):
        assert status_of(url) == 200
        pids = running(store, "objstore swift")
        for _ in range(3):  # each takes the idle time
            status_of(url_of(store, "metrics"))
            wait_for_exit(store, "objstore metrics")
        assert faults.kill(pids) >= 1
    wait_for(lambda: "died" in (store.home / "runner.log").read_text(), "the runner to notice")
    assert status_of(url) == 200


def test_a_write_starts_the_workers_that_journal_and_encode_it(store):
    s3 = patient_client(store)
    s3.create_bucket(Bucket="woken")
    with psycopg.connect(store.database_url, autocommit=True) as database:

        def holds(condition):
            return database.execute(f"SELECT {condition}").fetchone()[0]

        wait_for(lambda: holds("NOT journal_is_behind()"), "the first snapshot")
        wait_for_exit(store, "celeryd")
        assert "Not running" not in store.command("status").stdout
        s3.put_object(Bucket="woken", Key="key", Body=os.urandom(100_000))
        done = "EXISTS (SELECT FROM segment WHERE state = 'stored') AND NOT journal_is_behind()"
        wait_for(lambda: holds(done), "the jobs", tail=store.log_tail)


@pytest.mark.extended
def test_everything_runs_from_the_start_without_an_idle_time():
    with running_store(SMALL | {"OBJSTORE_IDLE_S": "0"}) as store:
        for title in ("objstore console", "objstore metrics", "storage@", "external@", "journal@"):
            wait_for(lambda title=title: running(store, title), title, tail=store.log_tail)
        assert status_of(url_of(store, "metrics")) == 200

        def is_reported():
            faults.kill(running(store, "ForkPoolWorker"))
            time.sleep(3)  # the runner must have seen a worker to miss it
            return re.search(r"worker \d+ died", (store.home / "runner.log").read_text())

        wait_for(is_reported, "the runner to notice a killed pool process", tail=store.log_tail)
