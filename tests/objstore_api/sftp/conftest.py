"""An SFTP server over the in-process store, with small parts."""

import importlib
from contextlib import ExitStack

import pytest

from tests.support.local_store import wait_for
from tests.support.sftp_clients import connected


@pytest.fixture
def server(site, small_parts, monkeypatch):
    monkeypatch.setattr("objstore_api.sftp.upload.PART_BYTES", 100_000)
    with importlib.import_module("tests.support.in_process.sftp").running_sftp(site.store) as one:
        yield one
        wait_for(lambda: not one.open and not one.sessions, "the connections' end", within_s=30)
        assert (one.memory.used, one.logins.used) == (0, 0)


@pytest.fixture
def connect(server):
    with ExitStack() as stack:
        yield lambda name, secret: stack.enter_context(connected(server.port, name, secret))


@pytest.fixture
def sftp(connect, api, bucket):
    """Paramiko as the root user, inside the bucket."""
    client = connect(api.key.access_key, api.key.secret_key)
    client.chdir(bucket)
    return client


@pytest.fixture
def second(connect, api, bucket):
    """Another connection like `sftp`."""
    client = connect(api.key.access_key, api.key.secret_key)
    client.chdir(bucket)
    return client
