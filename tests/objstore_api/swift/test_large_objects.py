"""Static and dynamic large objects, through every API and with the store's other features."""

import hashlib
import json

import pytest

from objects.values.swift_headers import StaticSummary
from objstore_features.replication.models import Link
from tests.objstore_api.swift.steps import (
    CONTENT,
    deny,
    names,
    put_manifest,
    put_segments,
    temp_url,
    versions,
)
from tests.support.in_process import replicating
from tests.support.in_process.aws import allow
from tests.support.in_process.boto import read, upload_parts
from tests.support.repository import REPOSITORY

SEGMENTS = "My_segments"


@pytest.fixture
def segments(api):
    return put_segments(api, SEGMENTS)


@pytest.fixture(params=["static", "dynamic"])
def kind(request, api, versioned, segments):
    put_manifest(api, request.param, f"/{versioned}/big", SEGMENTS)
    return request.param


def test_every_api_reads_the_assembled_bytes(api, s3, versioned, kind):
    where = {"Bucket": versioned, "Key": "big"}
    head = s3.head_object(**where, ChecksumMode="ENABLED")
    assert read(s3, versioned, "big") == api.swift("GET", f"/{versioned}/big").body == CONTENT
    assert api.get(f"buckets/{versioned}/objects/big").getvalue() == CONTENT
    assert s3.get_object(**where, Range="bytes=10-13")["Body"].read() == CONTENT[10:14]
    assert s3.get_object_attributes(**where, ObjectAttributes=["ObjectSize"])["ObjectSize"] == 20
    [listed] = s3.list_objects_v2(Bucket=versioned)["Contents"]
    [version] = s3.list_object_versions(Bucket=versioned)["Versions"]
    assert (
        (listed["Size"], listed["ETag"]) == (version["Size"], version["ETag"]) == (20, head["ETag"])
    )
    assert head["ContentLength"] == 20
    assert not [name for name in head if name.startswith("Checksum")]


def test_copies_hold_the_bytes_and_outlive_the_segments(api, s3, versioned, bucket, kind):
    source = f"{versioned}/big"
    s3.copy_object(Bucket=bucket, Key="s3", CopySource=source)
    where = {"Bucket": bucket, "Key": "parts"}
    where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]
    part = s3.upload_part_copy(
        **where, PartNumber=1, CopySource=source, CopySourceRange="bytes=0-19"
    )
    parts = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    item = {"bucket": versioned, "key": "big", "dest_bucket": bucket, "dest_key": "batch"}
    api.post("batch", {"operation": "copy", "operations": [item]}, expect=200)
    api.swift("COPY", f"/{source}", headers={"destination": f"{bucket}/swift"}, expect=201)

    api.swift("DELETE", f"/{SEGMENTS}/big/0", expect=204)
    assert [read(s3, bucket, key) for key in ("s3", "parts", "batch", "swift")] == [CONTENT] * 4


def test_a_move_and_a_post_keep_the_manifest(api, s3, versioned, bucket, kind):
    kept = {"x-object-manifest": f"{SEGMENTS}/big/"} if kind == "dynamic" else {}
    api.swift("POST", f"/{versioned}/big", headers=kept | {"x-object-meta-a": "1"}, expect=202)
    item = {"bucket": versioned, "key": "big", "dest_bucket": bucket}
    api.post("batch", {"operation": "move", "operations": [item]}, expect=200)
    assert versions(bucket).get().size != len(CONTENT)
    assert read(s3, bucket, "big") == CONTENT
    assert s3.list_objects_v2(Bucket=bucket)["Contents"][0]["Size"] == len(CONTENT)


def test_a_manifest_gives_no_right_to_its_segments(site, api, versioned, segments, kind):
    user = api.new_user(allow("s3:*", f"arn:aws:s3:::{versioned}*"))
    source = {"x-amz-copy-source": f"{versioned}/big"}
    assert user.swift("GET", f"/{versioned}/big").status == {"static": 409, "dynamic": 403}[kind]
    assert user.s3("GET", f"/{versioned}/big").status == 403
    assert user.s3("PUT", f"/{versioned}/copy", headers=source).status == 403
    user.get(f"buckets/{versioned}/objects/big", expect=403)
    user.swift("COPY", f"/{versioned}/big", headers={"destination": f"{versioned}/c"}, expect=403)
    refused = {"static": 400, "dynamic": 403}[kind]
    put_manifest(user, kind, f"/{versioned}/own", SEGMENTS, expect=refused)

    key = {"x-container-meta-temp-url-key": "secret"}
    api.swift("POST", f"/{versioned}", headers=key, expect=204)
    site.swift("GET", temp_url(api, "GET", f"/{versioned}/big", "secret"), expect=401)

    deny(api, segments, "s3:GetObject", "big/1")
    responses = (api.s3("GET", f"/{versioned}/big"), api.swift("GET", f"/{versioned}/big"))
    if kind == "static":
        assert [one.status for one in responses] == [403, 409]
    else:
        assert [(one.body, one.is_complete) for one in responses] == [(CONTENT[:12], False)] * 2


def test_a_changed_or_missing_segment_is_an_error(api, bucket, segments):
    put_manifest(api, "static", f"/{bucket}/big", SEGMENTS)
    api.swift("PUT", f"/{SEGMENTS}/big/0", CONTENT[:12].upper(), expect=201)
    api.swift("GET", f"/{bucket}/big", expect=409)
    api.swift("DELETE", f"/{SEGMENTS}/big/0", expect=204)
    assert b"SegmentUnavailable" in api.s3("GET", f"/{bucket}/big").body


def test_nested_manifests_ranges_and_inline_data(api, s3, bucket, segments):
    put_manifest(api, "static", f"/{bucket}/inner", SEGMENTS)
    entries = [{"data": "PDw="}, {"path": f"{bucket}/inner", "range": "10-13"}]
    target = f"/{bucket}/outer?multipart-manifest="
    api.swift("PUT", target + "put", json.dumps(entries).encode(), expect=201)
    assert read(s3, bucket, "outer") == b"<<abcd"
    assert api.swift("GET", f"/{bucket}/outer?part-number=2", expect=206).body == b"abcd"
    api.swift("DELETE", target + "delete", expect=200)
    assert names(api, f"/{bucket}") == names(api, f"/{SEGMENTS}") == []


@pytest.mark.parametrize(
    "body",
    [b"", b"{}", b"[]", b"[1]", b"\xff", b'[{"path": "c"}]', b'[{"data": "eA=="}]']
    + [
        json.dumps([{"path": f"{SEGMENTS}/big/0"} | wrong]).encode()
        for wrong in ({"etag": "x"}, {"size_bytes": 1}, {"range": "12-"}, {"path": "a\0/\0"})
    ],
)
def test_a_bad_manifest_stores_nothing(api, bucket, segments, body):
    api.swift("PUT", f"/{bucket}/big?multipart-manifest=put", body, expect=400)
    assert not versions(bucket)


def test_segments_stay_if_their_manifest_cannot_be_deleted(api, s3, versioned, segments):
    put_manifest(api, "static", f"/{versioned}/big", SEGMENTS)
    api.put(f"buckets/{versioned}/object-lock", {"enabled": True}, expect=200)
    versions(versioned).update(lock_hold=True)  # as a replica's may be, without its segments
    api.swift("DELETE", f"/{versioned}/big?multipart-manifest=delete", expect=403)
    s3.put_object_legal_hold(Bucket=versioned, Key="big", LegalHold={"Status": "OFF"})
    deny(api, versioned, "s3:DeleteObject")
    api.swift("DELETE", f"/{versioned}/big?multipart-manifest=delete", expect=403)
    assert read(s3, versioned, "big") == CONTENT


def test_under_a_kms_key_clients_still_see_the_md5_that_they_check(api, s3, bucket):
    api.put(f"buckets/{bucket}/encryption", {"algorithm": "aws:kms"}, expect=200)
    md5 = hashlib.md5(CONTENT).hexdigest()
    assert api.swift("PUT", f"/{bucket}/segment", CONTENT, expect=201)["etag"] == md5
    manifest = json.dumps([{"path": f"{bucket}/segment", "etag": md5}] * 2).encode()
    api.swift("PUT", f"/{bucket}/big?multipart-manifest=put", manifest, expect=201)
    assert all(version.encryption for version in versions(bucket))
    assert read(s3, bucket, "big") == CONTENT * 2


def test_an_s3_multipart_object_passes_for_a_large_object(api, s3, bucket, small_parts):
    upload_parts(s3, bucket, "k", [b"ab", b"cd"])
    got = api.swift("GET", f"/{bucket}/k")
    assert (got.body, got["x-static-large-object"]) == (b"abcd", "True")
    [segment] = json.loads(api.swift("GET", f"/{bucket}/k?multipart-manifest=get").body)
    api.swift("DELETE", segment["name"], expect=204)
    destination = {"destination": f"{bucket}/copy"}
    api.swift("COPY", segment["name"], headers=destination, expect=201)
    assert (segment["bytes"], read(s3, bucket, "copy")) == (4, b"abcd")
    api.swift("DELETE", f"/{bucket}/copy", expect=204)

    upload_parts(s3, bucket, "k", [b"ef", b"gh"])
    api.swift("COPY", segment["name"], headers=destination, expect=404)
    api.swift("DELETE", f"/{bucket}/k?multipart-manifest=delete", expect=200)
    assert not versions(bucket)


def test_a_replica_of_a_manifest_is_a_manifest(api, s3, versioned, segments):
    target = api.new_bucket("Enabled")
    replicating.link(api, versioned, (target, {}))
    for kind in ("static", "dynamic"):
        put_manifest(api, kind, f"/{versioned}/{kind}", SEGMENTS, **{"x-delete-after": "1000"})
    replicating.run(versioned)
    Link.objects.all().delete()
    assert [read(s3, target, kind) for kind in ("static", "dynamic")] == [CONTENT] * 2
    assert all("x-delete-at" in version.headers for version in versions(target))


def test_stored_manifests_have_the_released_format(api, bucket, segments):
    golden = json.loads((REPOSITORY / "tests" / "golden" / "swift-1.json").read_text())
    put_manifest(api, "static", f"/{bucket}/big", SEGMENTS)
    stored = json.loads(api.swift("GET", f"/{bucket}/big?multipart-manifest=get").body)
    version, expected = versions(bucket).get(), StaticSummary.of(golden["headers"])
    assert [one | {"last_modified": ""} for one in stored] == [
        one | {"last_modified": ""} for one in golden["manifest"]
    ]
    assert StaticSummary.of(version.headers)._replace(manifest_md5="") == expected._replace(
        manifest_md5=""
    )
    assert version.etag == golden["etag"]


def test_a_segments_container_inherits_encryption_and_lock(api, s3, versioned):
    retention = {"Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    lock = {"ObjectLockEnabled": "Enabled"} | retention
    s3.put_object_lock_configuration(Bucket=versioned, ObjectLockConfiguration=lock)
    api.put(f"buckets/{versioned}/encryption", {"algorithm": "AES256"}, expect=200)
    api.new_user(allow("s3:CreateBucket")).swift("PUT", f"/{versioned}_segments", expect=403)
    stored = versions(put_segments(api, f"{versioned}_segments"))
    assert [(one.lock_mode, one.encryption["mode"]) for one in stored] == [
        ("GOVERNANCE", "AES256")
    ] * 2
