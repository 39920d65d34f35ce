"""A store is killed with its PID namespace, and starts in a new one that reuses its pids."""

import os
import subprocess

import pytest

from objstore_site.home.directory import Home
from tests.support.accounts import client_for
from tests.support.local_store import running_store, wait_for

pytestmark = pytest.mark.cluster

CONTAINER = ["unshare", "--pid", "--ipc", "--fork", "--mount-proc", "--kill-child"]


def in_container(store):
    if subprocess.run([*CONTAINER, "true"], check=False).returncode:
        pytest.skip("needs the right to create namespaces")
    store.run_command[:0] = CONTAINER
    store.skip_migrations()


@pytest.fixture
def store():
    with running_store(before_start=in_container) as store:
        yield store
        store.kill_everything()  # unshare does not forward SIGTERM


def kill_during_recovery(store):
    log = Home(store.home).logs / "postgresql.log"
    offset = log.stat().st_size
    store.start(wait=False)
    wait_for(lambda: b"was interrupted" in log.read_bytes()[offset:], "crash recovery")
    store.kill_everything()


@pytest.mark.timeout(900)
@pytest.mark.parametrize("kills", [1, pytest.param(10, marks=pytest.mark.extended)])
def test_every_object_is_served_after_each_kill(store, kills):
    access, objects = store.access, {}
    s3 = client_for(access.endpoint, access.access_key, access.secret_key)
    s3.create_bucket(Bucket="kept")
    second = subprocess.run(
        store.run_command,
        cwd=store.directory,
        env=store.environment(),
        capture_output=True,
        timeout=120,
        check=False,
    )
    assert b"already running" in second.stderr

    for number in range(kills):
        for size in (1000, 1 << 20):
            key = f"{number}/{size}"
            objects[key] = os.urandom(size)
            s3.put_object(Bucket="kept", Key=key, Body=objects[key])
        store.kill_everything()
        if number % 3 == 1:
            kill_during_recovery(store)
        store.start()
        for key, body in objects.items():
            assert s3.get_object(Bucket="kept", Key=key)["Body"].read() == body
