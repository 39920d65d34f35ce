"""The in-process store of the REST tests, with its S3 port on loopback."""

import importlib

import pytest


@pytest.fixture(scope="module")
def store_port(site):
    front = importlib.import_module("tests.support.front")
    with front.serving(front.to_site(site.send_s3)) as serving:
        yield serving


@pytest.fixture(scope="module")
def operator(site):
    return site.new_tenant(role="operator")


@pytest.fixture(autouse=True)
def no_cdns_left(site):
    yield
    importlib.import_module("objstore_features.cdn.models").Cdn.objects.all().delete()
