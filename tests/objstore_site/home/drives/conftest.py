"""A home that `prepare_store` sets up in the test's own process."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from objstore_core.base.config import config, override
from objstore_core.base.errors import NodeUnreachable
from storage_nodes.node import one_drive
from tests.support.commands import run


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch, settings):
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    monkeypatch.chdir(tmp_path)
    home = tmp_path / "home"
    home.mkdir()
    with override(
        replace(config(), home=home),
        nodes={"key_file": home / "node.key"},
        console={"secret_key_file": home / "django.key"},
    ):
        yield home


def prepare(*paths):
    run("prepare_store", "--nodes", *(["--drives", *paths] if paths else []))


@pytest.fixture
def single(home, monkeypatch):
    monkeypatch.setattr("buckets.extra_drives.NOTICE_S", 0)
    monkeypatch.setattr("storage_nodes.cluster.expansion._ask", Mock(side_effect=NodeUnreachable()))
    one_drive.mark(home)
    prepare()
