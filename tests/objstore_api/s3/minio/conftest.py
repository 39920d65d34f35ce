"""One live store for all tests of this directory, with mc and minio-py pointed at it."""

import secrets
from urllib.parse import urlsplit

import pytest
from minio import Minio

from tests.support.accounts import create_account
from tests.support.local_store import running_store
from tests.support.mc import Mc


@pytest.fixture(scope="package")
def store():
    with running_store({"OBJSTORE_LIMITS_BUCKETS": "100000"}) as local:
        yield local


@pytest.fixture(scope="package")
def account(store):
    return create_account(store, "main")


@pytest.fixture(scope="package")
def s3(account):
    return account.client()


@pytest.fixture(scope="package")
def minio_py(account):
    return Minio(
        urlsplit(account.endpoint).netloc, account.access_key, account.secret_key, secure=False
    )


@pytest.fixture
def mc(account, tmp_path):
    """mc, with the account's root user as the alias `ours`."""
    client = Mc(tmp_path)
    client.alias("ours", account.endpoint, account.access_key, account.secret_key)
    return client


@pytest.fixture
def bucket(s3):
    name = f"bucket-{secrets.token_hex(6)}"
    s3.create_bucket(Bucket=name)
    return name
