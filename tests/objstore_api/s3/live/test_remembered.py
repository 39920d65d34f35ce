"""Small writes are decided upon what the gateway remembers, and are none the worse for it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from objstore_core.base.names import random_hex
from objstore_core.base.observability import metrics
from objstore_core.base.signing.sigv4_client import Signer
from objstore_core.tenants import credentials

if TYPE_CHECKING:
    from tests.support.asgi import Response
    from tests.support.house import House

VERSIONED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
OWNED = b"<OwnershipControls><Rule><ObjectOwnership>%b</ObjectOwnership></Rule></OwnershipControls>"


@pytest.fixture
def name() -> str:
    """Of a user nobody else is."""
    return f"user-{random_hex(8)}"


@pytest.fixture
def user(house: House, name: str) -> Signer:
    return house.add_user(name)


@pytest.fixture
def path(house: House, user: Signer) -> str:
    """A key in a new bucket, written once: from now on the gateway remembers bucket and user."""
    bucket = f"/bucket-{random_hex(8)}"
    assert house.ask(house.owner, "PUT", bucket).status == 200
    assert house.ask(user, "PUT", f"{bucket}/key", b"first").status == 200
    return f"{bucket}/key"


def is_refusal(answer: Response, status: int, code: str) -> bool:
    return answer.status == status and f"<Code>{code}</Code>".encode() in answer.body


def test_a_small_write_asks_for_nothing_but_its_commit(house, user, path) -> None:
    asked = metrics.lookup_rows.value()

    assert house.ask(user, "PUT", path, b"second").status == 200
    assert house.ask(user, "DELETE", path).status == 204

    assert metrics.lookup_rows.value() == asked
    assert house.ask(user, "GET", path).status == 404


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_key_that_was_disabled_writes_nothing_more(house, user, path, method) -> None:
    house.control(credentials.disable, user.access_key)

    refused = house.ask(user, method, path, b"second" if method == "PUT" else b"")

    assert is_refusal(refused, 403, "InvalidAccessKeyId")
    assert house.ask(house.owner, "GET", path).body == b"first"


def test_what_was_forbidden_is_refused_at_once_and_allowed_at_once(house, name, user, path) -> None:
    house.forbid_user("s3:PutObject", name=name)
    refused = house.ask(user, "PUT", path, b"second")
    house.forbid_user("s3:PutBucketPolicy", name=name)
    admitted = house.ask(user, "PUT", path, b"third")

    assert is_refusal(refused, 403, "AccessDenied")
    assert admitted.status == 200
    assert house.ask(house.owner, "GET", path).body == b"third"


def test_a_bucket_made_anew_takes_what_is_written_to_its_name(house, user, path) -> None:
    bucket = path.rpartition("/")[0]
    assert house.ask(house.owner, "DELETE", path).status == 204
    assert house.ask(house.owner, "DELETE", bucket).status == 204
    missing = house.ask(user, "PUT", path, b"second")
    assert house.ask(house.owner, "PUT", bucket).status == 200

    content = b"third" * 10_000
    assert house.ask(user, "PUT", path, content).status == 200

    assert is_refusal(missing, 404, "NoSuchBucket")
    assert house.ask(user, "GET", path).body == content


def test_what_a_bucket_has_become_counts_for_the_next_write(house, user, path) -> None:
    bucket = path.rpartition("/")[0]
    assert house.ask(house.owner, "PUT", f"{bucket}?versioning=", VERSIONED).status == 200

    written = house.ask(user, "PUT", path, b"second")

    assert house.ask(user, "GET", f"{path}?versionId={written['x-amz-version-id']}").status == 200
    assert house.ask(user, "GET", f"{path}?versionId=null").body == b"first"


def test_a_refusal_is_never_upon_what_is_remembered(house, user, path) -> None:
    """Access control lists were off when the bucket was last looked at."""
    controls = path.rpartition("/")[0] + "?ownershipControls="
    acl = {"x-amz-acl": "public-read"}
    house.ask(house.owner, "PUT", controls, OWNED % b"BucketOwnerEnforced")
    refused = house.ask(user, "PUT", path, b"second", acl)
    house.ask(house.owner, "PUT", controls, OWNED % b"ObjectWriter")

    written = house.ask(user, "PUT", path, b"third", acl)

    assert is_refusal(refused, 400, "AccessControlListNotSupported")
    assert written.status == 200
    assert house.ask(user, "GET", path).body == b"third"


def test_a_secret_that_was_replaced_signs_nothing_more(house, name, user, path) -> None:
    house.replace_secret(name, user.access_key, "another-secret-of-the-same-key")

    refused = house.ask(user, "PUT", path, b"second")

    assert is_refusal(refused, 403, "SignatureDoesNotMatch")
    assert house.ask(house.owner, "GET", path).body == b"first"


def test_a_bucket_that_is_gone_is_forgotten(house, user, path) -> None:
    bucket = path.rpartition("/")[0]
    for target in (path, bucket):
        assert house.ask(house.owner, "DELETE", target).status == 204
    house.ask(user, "PUT", path, b"second")
    batches = metrics.commit_batches.value()

    assert is_refusal(house.ask(user, "PUT", path, b"third"), 404, "NoSuchBucket")

    assert metrics.commit_batches.value() == batches
