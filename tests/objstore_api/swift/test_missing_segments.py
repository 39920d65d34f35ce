"""A large object that lacks a segment is an error on every API, before a response begins."""

import json
from contextvars import ContextVar

import pytest
from django.db.models import F

from buckets import directory
from buckets.models import Bucket, BucketDocument
from objects.metadata.lookup import Lookups
from objects.services import other_cells
from objstore_core.base import namespace
from tests.objstore_api.swift.steps import CONTENT, put_manifest, put_segments, versions
from tests.support.in_process.boto import read

SEGMENTS = "Parts"
SELECT = (
    b"<SelectObjectContentRequest><Expression>SELECT * FROM S3Object</Expression>"
    b"<ExpressionType>SQL</ExpressionType><InputSerialization><CSV/></InputSerialization>"
    b"<OutputSerialization><CSV/></OutputSerialization></SelectObjectContentRequest>"
)


@pytest.fixture
def segments(api):
    return put_segments(api, SEGMENTS)


def statuses(api, bucket):
    """Of each way to read or copy `big`."""
    path = f"/{bucket}/big"
    found = {
        api.swift("GET", path).status,
        api.swift("GET", path, headers={"range": "bytes=0-1,14-15"}).status,
        api.swift("COPY", path, headers={"destination": f"{bucket}/copy"}).status,
        api.s3("GET", path).status,
        api.s3("GET", path, headers={"range": "bytes=1-"}).status,
        api.s3("PUT", f"/{bucket}/copy", headers={"x-amz-copy-source": path}).status,
        api.s3("POST", f"{path}?select&select-type=2", body=SELECT).status,
        api.get(f"buckets/{bucket}/objects/big", expect=None).status_code,
    }
    assert not versions(bucket).filter(key="copy")
    return found


def set_role(bucket, role):
    row = Bucket.objects.get(name=bucket)
    BucketDocument.objects.create(bucket=row, kind=directory.ROLE, body=role)
    Bucket.objects.filter(pk=row.pk).update(revision=F("revision") + 1)


def test_a_missing_last_segment_fails_every_read_that_needs_it(api, s3, bucket, segments):
    put_manifest(api, "static", f"/{bucket}/big", SEGMENTS)
    api.swift("DELETE", f"/{SEGMENTS}/big/1", expect=204)
    assert statuses(api, bucket) == {409}
    assert (
        s3.get_object(Bucket=bucket, Key="big", Range="bytes=0-11")["Body"].read() == CONTENT[:12]
    )


@pytest.mark.parametrize("kind", ["static", "dynamic"])
def test_a_segment_of_a_nested_manifest_is_checked_too(api, bucket, segments, kind):
    put_manifest(api, "static", f"/{bucket}/inner", SEGMENTS)
    if kind == "static":
        body = json.dumps([{"path": f"{bucket}/inner"}]).encode()
        api.swift("PUT", f"/{bucket}/big?multipart-manifest=put", body, expect=201)
    else:
        api.swift(
            "PUT", f"/{bucket}/big", headers={"x-object-manifest": f"{bucket}/in"}, expect=201
        )
    api.swift("DELETE", f"/{SEGMENTS}/big/1", expect=204)
    assert statuses(api, bucket) == {409}


def test_a_dynamic_manifest_is_short_only_while_its_container_exists(api, s3, bucket, segments):
    put_manifest(api, "dynamic", f"/{bucket}/big", SEGMENTS)
    put_manifest(api, "static", f"/{bucket}/static", SEGMENTS)
    for number, left in ((1, CONTENT[:12]), (0, b"")):
        api.swift("DELETE", f"/{SEGMENTS}/big/{number}", expect=204)
        assert read(s3, bucket, "big") == left
    api.swift("DELETE", f"/{SEGMENTS}", expect=204)
    assert statuses(api, bucket) == {404}
    api.swift("GET", f"/{bucket}/static", expect=409)


@pytest.mark.parametrize("kind", ["static", "dynamic"])
@pytest.mark.parametrize("role", [directory.INCOMING, directory.STANDBY])
def test_a_copy_of_the_container_that_lags_is_unavailable(api, s3, bucket, segments, kind, role):
    put_manifest(api, kind, f"/{bucket}/big", SEGMENTS)
    api.swift("DELETE", f"/{SEGMENTS}/big/1", expect=204)
    set_role(segments, role)
    assert statuses(api, bucket) == {503}
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 1


@pytest.mark.parametrize("kind", ["static", "dynamic"])
def test_a_container_in_another_cell_does_not_pass_for_deleted(
    api, bucket, segments, kind, monkeypatch
):
    async def hide(name, view):
        return None

    async def homes_elsewhere(store, names):
        return {name: "west" for name in names if name == segments}

    put_manifest(api, kind, f"/{bucket}/big", SEGMENTS)
    set_role(segments, directory.FORMER)
    screen = property(lambda self: hide, lambda self, value: None)
    monkeypatch.setattr(Lookups, "screen", screen, raising=False)
    monkeypatch.setattr(other_cells, "homes_elsewhere", homes_elsewhere)
    assert statuses(api, bucket) == {409}
    assert b"in another cell" in api.s3("GET", f"/{bucket}/big").body

    stale = namespace.Forwarded(bucket, is_stale=True)
    monkeypatch.setattr(namespace, "forwarded", ContextVar("forwarded", default=stale))
    assert api.s3("GET", f"/{bucket}/big").status == 503
