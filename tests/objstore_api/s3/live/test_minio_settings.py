"""The settings `s3.minio_routes` and `s3.any_region`."""

from dataclasses import replace

import pytest

from objects.services import buckets
from objstore_api.s3.gateway import Gateway
from objstore_core.base.config import config
from objstore_core.base.signing.sigv4_client import Signer
from tests.support.raw_asgi import RawClient, in_header

LOCATION = (
    b"<CreateBucketConfiguration><LocationConstraint>eu-x</LocationConstraint>"
    b"</CreateBucketConfiguration>"
)


@pytest.fixture
def configure(house, monkeypatch):
    def apply(**changed):
        settings = replace(config(), s3=replace(config().s3, **changed))
        monkeypatch.setattr(house, "_client", RawClient(Gateway(settings, house.store)))
        monkeypatch.setattr(buckets, "config", lambda: settings)

    return apply


def test_a_setting_gives_the_routes_back_to_the_bucket(house, configure):
    configure(minio_routes=False)
    path = "/minio/admin/v3/add-user"
    house.ask(house.owner, "PUT", "/minio")

    assert house.ask(house.owner, "PUT", path, b"content").status == 200
    assert house.ask(house.owner, "GET", path).body == b"content"
    probe = in_header(house.owner, "GET", "/minio/health/live").without_header(b"authorization")
    assert house.send(probe).status == 403


@pytest.mark.parametrize(("any_region", "status"), [(False, 400), (True, 200)])
def test_a_setting_accepts_any_region(house, configure, any_region, status):
    configure(any_region=any_region)
    elsewhere = Signer(house.owner.access_key, house.owner._secret, region="eu-x")

    assert house.ask(elsewhere, "GET", "/").status == status
    assert house.ask(house.owner, "PUT", f"/region-{status}", LOCATION).status == status
