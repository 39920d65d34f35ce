"""An in-process store for each module, and fresh tenants and buckets for each test."""

import importlib
from dataclasses import replace

import pytest

from objstore_core.base.config import config
from storage_nodes.node import keyfile


@pytest.fixture(scope="module")
def site(module_database):
    # A conftest may be loaded before Django is set up, and models need that.
    with importlib.import_module("tests.support.in_process.site").running_site() as running:
        keyfile.load_or_create(config().nodes.key_file)  # owner records are named after the store
        yield running


@pytest.fixture
def api(site):
    """The admin of a new tenant, acting as its root user."""
    return site.new_tenant()


@pytest.fixture
def other(site):
    """The admin of another tenant."""
    return site.new_tenant()


@pytest.fixture
def operator(site):
    return site.new_tenant(role="operator")


@pytest.fixture
def bucket(api):
    return api.new_bucket()


@pytest.fixture
def versioned(api):
    return api.new_bucket(versioning="Enabled")


@pytest.fixture
def s3(api):
    """boto3, as the root user of `api`."""
    return importlib.import_module("tests.support.in_process.boto").boto_client(api)


@pytest.fixture
def small_parts(site, monkeypatch):
    config = site.store.config
    limits = replace(config.limits, part_min_bytes=1)
    monkeypatch.setattr(site.store, "config", replace(config, limits=limits))
