"""What a request asks beside its operation: tags and access lists have rights of their own."""

from __future__ import annotations

import pytest

from objstore_core.base.names import random_hex
from objstore_core.base.signing.sigv4_client import Signer
from tests.support.house import House, Target

TAGS = {"x-amz-tagging": "a=b"}
PUBLIC = {"x-amz-acl": "public-read"}


@pytest.fixture
def user(house: House) -> tuple[str, Signer]:
    name = f"user-{random_hex(4)}"
    return name, house.add_user(name)


@pytest.fixture
def target(house: House) -> Target:
    return house.furnish()


@pytest.mark.parametrize(
    ("headers", "action"),
    [(TAGS, "s3:PutObjectTagging"), (PUBLIC, "s3:PutObjectAcl")],
    ids=["tags", "acl"],
)
def test_a_write_with_them_needs_both_rights(house, target, user, headers, action) -> None:
    name, signer = user
    path = f"/{target.bucket}/new-{random_hex(8)}"
    copy = headers | {
        "x-amz-copy-source": f"{target.bucket}/{target.key}",
        "x-amz-tagging-directive": "REPLACE",
    }
    house.forbid_user(action, name=name)
    before = house.state()

    for method, query, sent in (
        ("PUT", "", headers),
        ("PUT", "", copy),
        ("POST", "?uploads", headers),
    ):
        assert house.ask(signer, method, path + query, b"", sent).status == 403
    assert house.state() == before
    assert house.ask(signer, "PUT", path, b"", {"x-amz-acl": "private"}).status == 200
    assert house.ask(house.owner, "PUT", path, b"", headers).status == 200


@pytest.mark.parametrize("action", ["s3:GetObjectTagging", "s3:PutObjectTagging"])
def test_a_copy_takes_tags_along_for_who_may_read_and_write_them(
    house, target, user, action
) -> None:
    name, signer = user
    source, path = f"/{target.bucket}/{target.key}", f"/{target.bucket}/copy-{random_hex(8)}"
    copy = {"x-amz-copy-source": source}
    house.forbid_user(action, name=name)
    assert house.ask(signer, "PUT", path, b"", copy).status == 200

    tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    assert house.ask(house.owner, "PUT", f"{source}?tagging", tags).status == 200

    assert house.ask(signer, "PUT", path, b"", copy).status == 403
    without = copy | {"x-amz-tagging-directive": "REPLACE"}
    assert house.ask(signer, "PUT", path, b"", without).status == 200
    assert house.ask(house.owner, "PUT", path, b"", copy).status == 200
