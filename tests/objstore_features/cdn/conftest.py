"""The in-process store of the REST tests, with its S3 port on loopback."""

import importlib

import pytest

from tests.rest.conftest import api, bucket, other, s3, site, versioned  # noqa: F401


@pytest.fixture(scope="module")
def store_port(site):  # noqa: F811
    front = importlib.import_module("tests.support.front")
    with front.serving(front.to_site(site.send_s3)) as serving:
        yield serving


@pytest.fixture(scope="module")
def operator(site):  # noqa: F811
    return site.new_tenant(role="operator")


@pytest.fixture(autouse=True)
def no_cdns_left(site):  # noqa: F811
    yield
    importlib.import_module("objstore_cdn.models").Cdn.objects.all().delete()
