"""Versioning, locks, replication and tiers protect a large object's bytes, or refuse."""

import hashlib
import json
from datetime import timedelta

import pytest

from objstore_core.base import clock
from objstore_features.replication.models import Link, Transfer
from tests.objstore_api.swift.steps import CONTENT, deny, put_manifest, put_segments, versions
from tests.support.front import serving, to_site
from tests.support.in_process import replicating
from tests.support.in_process.aws import allow
from tests.support.in_process.boto import read, refused
from tests.support.in_process.tiered import Tiered, finish

KINDS = pytest.mark.parametrize("kind", ["static", "dynamic"])


@pytest.fixture
def segments(api):
    return put_segments(api, api.new_bucket("Enabled"))


def enable_lock(s3, *buckets, days=None):
    rule = {"Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": days}}} if days else {}
    for bucket in buckets:
        lock = {"ObjectLockEnabled": "Enabled"} | rule
        s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)


def replace_as_clients_do(api, s3, bucket, segments):
    """Returns the id of the manifest's version."""
    old = s3.head_object(Bucket=bucket, Key="big")["VersionId"]
    api.swift("PUT", f"/{bucket}/big", b"new", expect=201)
    for number in (0, 1):
        api.swift("DELETE", f"/{segments}/big/{number}", expect=204)
    return old


def batch(api, operation, **item):
    api.post("batch", {"operation": operation, "operations": [{"key": "big"} | item]})


def test_an_old_static_manifest_reads_the_old_segments(api, s3, versioned, segments):
    put_manifest(api, "static", f"/{versioned}/big", segments)
    old = replace_as_clients_do(api, s3, versioned, segments)
    api.swift("PUT", f"/{segments}/big/0", CONTENT[:12].upper(), expect=201)
    target = f"/{versioned}/big?versionId={old}"
    assert api.s3("GET", target).body == CONTENT

    reader = api.new_user(allow("s3:GetObject"), allow("s3:*", f"arn:aws:s3:::{versioned}/*"))
    assert reader.s3("GET", target).status == 409
    batch(api, "restore", bucket=versioned, version_id=old)
    assert read(s3, versioned, "big") == CONTENT


@KINDS
def test_a_manifest_without_its_segments_is_not_restored(api, s3, versioned, bucket, kind):
    put_manifest(api, kind, f"/{versioned}/big", put_segments(api, bucket))
    old = replace_as_clients_do(api, s3, versioned, bucket)
    assert api.s3("GET", f"/{versioned}/big?versionId={old}").status == 409
    batch(api, "restore", bucket=versioned, version_id=old)
    assert read(s3, versioned, "big") == b"new"


def test_a_plain_object_cannot_stand_in_for_a_nested_manifest(api, bucket):
    def nest(name, segment):
        body = json.dumps([{"path": f"{bucket}/{segment}"}]).encode()
        api.swift("PUT", f"/{bucket}/{name}?multipart-manifest=put", body, expect=201)

    api.swift("PUT", f"/{bucket}/leaf", b"x" * 32, expect=201)
    nest("inner", "leaf")
    nest("outer", "inner")
    api.swift("PUT", f"/{bucket}/inner", hashlib.md5(b"x" * 32).hexdigest().encode(), expect=201)
    api.swift("GET", f"/{bucket}/outer", expect=409)


@KINDS
def test_a_writer_or_mover_must_be_able_to_read_each_segment(api, bucket, segments, kind):
    put_manifest(api, kind, f"/{bucket}/big", segments)
    deny(api, segments, "s3:GetObject", "big/1")
    put_manifest(api, kind, f"/{bucket}/new", segments, expect=400 if kind == "static" else 403)
    batch(api, "move", bucket=bucket, dest_key="moved")
    assert [version.key for version in versions(bucket)] == ["big"]


@pytest.mark.parametrize("what", ["hold", "retention"])
def test_a_manifest_is_locked_only_after_its_segments(api, s3, versioned, segments, what):
    now = clock.now()

    def lock(bucket, key, days=2):
        if what == "hold":
            s3.put_object_legal_hold(Bucket=bucket, Key=key, LegalHold={"Status": "ON"})
        else:
            retention = {"Mode": "GOVERNANCE", "RetainUntilDate": now + timedelta(days=days)}
            s3.put_object_retention(Bucket=bucket, Key=key, Retention=retention)

    enable_lock(s3, versioned, segments)
    for kind in ("static", "dynamic"):
        put_manifest(api, kind, f"/{versioned}/{kind}", segments)
    deny(api, segments, ["s3:PutObjectRetention", "s3:PutObjectLegalHold"], "big/1")
    with refused("InvalidRequest"):
        lock(versioned, "static")
    assert {(one.lock_mode, one.lock_hold) for one in versions(segments)} == {(None, False)}
    s3.delete_bucket_policy(Bucket=segments)
    for days in (2, 3):
        lock(versioned, "static", days)
    with refused("InvalidRequest"):
        lock(versioned, "dynamic")
    locks = ("lock_mode", "lock_until", "lock_hold")
    manifest = versions(versioned).values_list(*locks).get(key="static")
    assert list(versions(segments).values_list(*locks)) == [manifest] * 2

    api.swift("DELETE", f"/{segments}/big/0", expect=204)
    api.swift("PUT", f"/{segments}/big/1", b"other", expect=201)
    assert read(s3, versioned, "static") == CONTENT


@KINDS
def test_a_default_retention_needs_retained_segments(api, s3, versioned, segments, kind):
    put_manifest(api, kind, f"/{versioned}/earlier", segments)
    enable_lock(s3, versioned, days=30)
    kept = {"x-object-manifest": f"{segments}/big/"} if kind == "dynamic" else {}
    api.swift("POST", f"/{versioned}/earlier", headers=kept, expect=400)
    for days, status in ((None, 400), (1, 400), (30, 201)):
        enable_lock(s3, segments, days=days)
        put_manifest(api, kind, f"/{versioned}/big", put_segments(api, segments), expect=status)
    api.swift("POST", f"/{versioned}/big", headers=kept, expect=202)


@KINDS
def test_a_move_under_a_default_retention_takes_the_bytes(api, s3, versioned, bucket, kind):
    put_manifest(api, kind, f"/{bucket}/big", put_segments(api, bucket))
    enable_lock(s3, versioned, days=1)
    batch(api, "move", bucket=bucket, dest_bucket=versioned)
    api.swift("DELETE", f"/{bucket}/big/0", expect=204)
    assert read(s3, versioned, "big") == CONTENT


@KINDS
def test_history_lists_the_assembled_size(api, versioned, segments, kind):
    put_manifest(api, kind, f"/{versioned}/big", segments)
    at = (clock.now() + timedelta(seconds=1)).isoformat()
    for page in (
        api.get(f"buckets/{versioned}/objects", at=at, expect=200),
        api.get(f"buckets/{versioned}/versions", expect=200),
    ):
        assert [one["size"] for one in page.json()["results"]] == [len(CONTENT)]


@KINDS
def test_a_manifest_does_not_leave_the_store_without_its_segments(
    site, api, other, versioned, segments, kind
):
    target, target_segments = other.new_bucket("Enabled"), other.swift("PUT", f"/{segments}")
    held = target_segments["x-objstore-bucket"]
    other.put(f"buckets/{held}/versioning", {"enabled": True}, expect=200)
    with serving(to_site(site.send_s3)) as front:
        remote = f"arn:objstore:s3:{replicating.own_remote(other, front)}::"
        replicating.link(api, versioned, (remote + target, {}))
        put_manifest(api, kind, f"/{versioned}/big", segments)
        replicating.run(versioned)
        assert segments in Transfer.objects.get(link__bucket__name=versioned).last_error
        assert not versions(target)

        replicating.link(api, segments, (remote + held, {"existing_objects": True}))
        replicating.run(versioned, segments)
    Link.objects.all().delete()
    assert other.swift("GET", f"/{target}/big").body == CONTENT


@KINDS
def test_transitions_keep_a_manifest_and_its_expiry(api, s3, tmp_path, kind):
    tiered = Tiered(api, tmp_path / "tier")
    bucket, expiry = tiered.bucket, {"x-delete-after": "100000000"}
    try:
        put_manifest(api, kind, f"/{bucket}/big", put_segments(api, bucket), **expiry)
        tiered.move_all(tiered.warm)
        assert read(s3, bucket, "big") == CONTENT
        tiered.move_all(tiered.cold)
        for key in ("big", "big/0"):
            assert b"InvalidObjectState" in tiered.s3("GET", "big", expect=403).body
            tiered.restore(key)
            finish("restore", "restore")
        tiered.restore("big/1")
        finish("restore", "restore")
        got = api.swift("GET", f"/{bucket}/big")
        assert (got.body, "x-delete-at" in got) == (CONTENT, True)
    finally:
        tiered.forget()
