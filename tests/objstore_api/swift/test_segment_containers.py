"""What a container demands also holds for the segments of its large objects."""

import pytest

from buckets import control
from objstore_core.base.observability import metrics
from tests.objstore_api.swift.steps import CONTENT, deny, put_manifest, put_segments, versions
from tests.objstore_api.swift.test_large_object_protection import KINDS, batch, enable_lock
from tests.support.in_process.aws import allow
from tests.support.in_process.boto import read, refused
from workers.runtime import gauges


def set_quota(bucket, size_bytes):
    control.set_limits(control.get(bucket).id, {"quota_bytes": size_bytes})


@pytest.mark.parametrize("suffix", ["_segments", "+segments"])
def test_segments_count_against_the_quota_of_their_container(api, s3, bucket, suffix):
    held = put_segments(api, bucket + suffix)
    set_quota(bucket, len(CONTENT) + 10)

    s3.put_object(Bucket=bucket, Key="small", Body=b"12345")
    api.swift("PUT", f"/{bucket}{suffix}/big/2", b"123456", expect=413)
    api.swift("PUT", f"/{bucket}{suffix}/big/2", b"12345", expect=201)
    for name in (bucket, held):
        with refused("QuotaExceeded"):
            s3.put_object(Bucket=name, Key="more", Body=b"1")

    s3.delete_object(Bucket=held, Key="big/0")
    s3.put_object(Bucket=bucket, Key="more", Body=b"1")
    set_quota(bucket, None)
    s3.put_object(Bucket=held, Key="more", Body=CONTENT)


def test_the_quota_metric_includes_segments(api, s3, bucket):
    held = put_segments(api, f"{bucket}_segments")
    upload = s3.create_multipart_upload(Bucket=held, Key="part")["UploadId"]
    s3.upload_part(Bucket=held, Key="part", UploadId=upload, PartNumber=1, Body=b"x" * 500)
    set_quota(bucket, 1000)
    gauges.measure()
    assert metrics.quota_used.values["bucket", bucket, "bytes"] >= 0.5


def test_a_stranger_to_a_container_cannot_use_up_its_quota(api, bucket):
    set_quota(bucket, 100)
    api.new_user(allow("s3:CreateBucket")).swift("PUT", f"/{bucket}_segments", expect=403)


@pytest.mark.parametrize("key", ["*", "big", "b*g"])
def test_a_deny_covers_the_segments_until_it_is_lifted(api, s3, bucket, key):
    held = put_segments(api, f"{bucket}_segments")
    s3.put_object(Bucket=held, Key="other/0")
    deny(api, bucket, ["s3:GetObject", "s3:DeleteObject"], key)

    api.swift("DELETE", f"/{bucket}_segments/big/0", expect=403)
    assert api.s3("GET", f"/{held}/big/0").status == 403
    assert api.s3("GET", f"/{held}/other/0").status == (403 if key == "*" else 200)

    s3.delete_bucket_policy(Bucket=bucket)
    api.swift("DELETE", f"/{bucket}_segments/big/0", expect=204)


def test_exemptions_are_inherited_and_grants_are_not(site, api, s3, bucket):
    held, arn = put_segments(api, f"{bucket}_segments"), f"arn:aws:s3:::{bucket}"
    s3.put_object(Bucket=held, Key="other/0")
    reading = {"Principal": "*", "Action": "s3:GetObject"}
    statements = [
        reading | {"Effect": "Allow", "Resource": f"{arn}/*"},
        reading | {"Effect": "Deny", "NotResource": f"{arn}/big"},
    ]
    api.put(f"buckets/{bucket}/policy", {"Statement": statements}, expect=200)

    assert [api.s3("GET", f"/{held}/{key}/0").status for key in ("big", "other")] == [200, 403]
    site.swift("GET", f"{api.swift_account}/{bucket}_segments/big/0", expect=401)


def test_another_tenants_container_binds_nothing(api, other, bucket):
    deny(api, bucket, "s3:PutObject")
    set_quota(bucket, 0)
    put_segments(other, f"{bucket}_segments")


@KINDS
@pytest.mark.parametrize("demand", ["quota", "policy", "encryption"])
def test_segments_cannot_escape_into_another_container(api, s3, bucket, kind, demand):
    elsewhere = put_segments(api, api.new_bucket())
    put_manifest(api, kind, f"/{elsewhere}/big", elsewhere)
    if demand == "quota":
        set_quota(bucket, 10_000)
    elif demand == "policy":
        deny(api, bucket, "s3:DeleteObject")
    else:
        api.put(f"buckets/{bucket}/encryption", {"algorithm": "AES256"}, expect=200)

    assert demand.encode() in put_manifest(api, kind, f"/{bucket}/new", elsewhere, expect=400).body
    if kind == "dynamic":
        put_manifest(api, kind, f"/{bucket}/early", f"{bucket}_segments")
    for container in (bucket, f"{bucket}_segments"):
        put_segments(api, container)
        put_manifest(api, kind, f"/{bucket}/new", container)
    put_manifest(api, kind, f"/{bucket}_segments/nested", elsewhere, expect=400)

    batch(api, "move", bucket=elsewhere, dest_bucket=bucket)
    s3.delete_object(Bucket=elsewhere, Key="big/0")
    assert read(s3, bucket, "big") == CONTENT


@KINDS
def test_a_copy_onto_itself_brings_the_bytes_of_an_earlier_manifest_in(api, s3, bucket, kind):
    elsewhere = put_segments(api, api.new_bucket())
    put_manifest(api, kind, f"/{bucket}/big", elsewhere)
    set_quota(bucket, 10_000)
    api.swift("PUT", f"/{bucket}/big", headers={"x-copy-from": f"{bucket}/big"}, expect=201)
    assert versions(bucket).get().size == len(CONTENT)


def test_later_changes_reach_the_segment_container(api, s3, bucket):
    held = api.swift("PUT", f"/{bucket}_segments")["x-objstore-bucket"]
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    api.put(f"buckets/{bucket}/encryption", {"algorithm": "AES256"}, expect=200)
    control.set_durability(control.get(bucket).id, storage_policy="rep-3", ack="strict")
    for days in (1, 30):
        enable_lock(s3, bucket, days=days)

    put_segments(api, f"{bucket}_segments")
    writer = api.new_user(allow("s3:GetObject"), allow("s3:PutObject"))
    put_manifest(writer, "static", f"/{bucket}/big", f"{bucket}_segments")

    manifest = versions(bucket).get()
    for one in versions(held):
        assert (one.encryption["mode"], one.storage_policy) == ("AES256", "rep-3")
        assert one.lock_until > manifest.lock_until
    enable_lock(s3, held, days=90)
    enable_lock(s3, bucket, days=2)
    kept = s3.get_object_lock_configuration(Bucket=held)["ObjectLockConfiguration"]
    assert kept["Rule"]["DefaultRetention"]["Days"] == 90


def test_retaining_segments_elsewhere_needs_the_right_to(api, s3, versioned):
    elsewhere = api.new_bucket("Enabled")
    enable_lock(s3, versioned, elsewhere, days=30)
    put_segments(api, elsewhere)
    writer = api.new_user(allow("s3:GetObject"), allow("s3:PutObject"))

    put_manifest(writer, "static", f"/{versioned}/big", elsewhere, expect=403)
    put_manifest(api, "static", f"/{versioned}/big", elsewhere)

    assert min(one.lock_until for one in versions(elsewhere)) > versions(versioned).get().lock_until
