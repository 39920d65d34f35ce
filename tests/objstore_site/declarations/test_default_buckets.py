"""Buckets that a start creates from Bitnami's syntax."""

from unittest.mock import Mock

import pytest
from django.core.management.base import CommandError

from buckets import directory
from objstore_core.base.config import config, override
from objstore_core.base.errors import BucketAlreadyOwnedByYou
from objstore_site.declarations import default_buckets
from tests.support.raw_asgi import plain


def start(api, text):
    with override(cluster={"tenant": api.tenant.name, "default_buckets": text}):
        return default_buckets.create_missing(config())


def test_commas_semicolons_and_spaces_separate_buckets():
    parsed = default_buckets.parse(" one, two: download;three\nfour:none,two,")
    assert parsed == {"one": "", "two": "download", "three": "", "four": "none"}


@pytest.mark.parametrize(
    ("policy", "read", "write"),
    [("none", 403, 403), ("download", 200, 403), ("upload", 403, 200), ("public", 200, 200)],
)
def test_a_policy_gives_anonymous_access_and_writing_is_warned_of(api, policy, read, write):
    warnings = start(api, f"{policy}:{policy}")

    assert api.s3("PUT", f"/{policy}/a", b"data").status == 200
    assert api.site.send_s3(plain("GET", f"/{policy}/a")).status == read
    assert api.site.send_s3(plain("PUT", f"/{policy}/b", b"data")).status == write
    assert ("anyone can write" in "".join(warnings)) == (write == 200)
    assert start(api, f"{policy}:{policy}") == warnings


def test_an_existing_bucket_is_not_opened(api, other, bucket):
    assert "keeps its permissions" in start(api, f"{bucket}:public")[0]
    assert "belongs to the tenant" in start(other, f"{bucket}:public")[0]
    assert api.site.send_s3(plain("GET", f"/{bucket}")).status == 403


def test_a_cell_starts_although_another_created_the_bucket_while_it_was_down(api, monkeypatch):
    namespace = Mock(bucket_created=Mock(side_effect=BucketAlreadyOwnedByYou()))
    monkeypatch.setattr(directory, "joined", lambda: namespace)
    assert "was not created" in start(api, "elsewhere")[0]


@pytest.mark.parametrize("entry", ["Bad_Name", "photos:everyone"])
def test_a_bad_entry_creates_nothing(api, entry):
    with pytest.raises(CommandError, match=entry):
        start(api, f"first,{entry}")
    api.get("buckets/first", expect=404)
