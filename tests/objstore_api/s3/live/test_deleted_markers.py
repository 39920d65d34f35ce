"""Paged listings continue from their marker's position after the marked entry is deleted."""

import pytest


def entries(s3, operation, field, size, **params):
    for page in s3.get_paginator(operation).paginate(**params, PaginationConfig={"PageSize": size}):
        yield from page.get(field, [])


def set_versioning(s3, bucket, status):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def write_history(s3, bucket):
    """Write versions of 1 to 6 bytes; that of 4 bytes is the null version."""
    for size in range(1, 7):
        set_versioning(s3, bucket, "Suspended" if size == 4 else "Enabled")
        s3.put_object(Bucket=bucket, Key="a", Body=bytes(size))


@pytest.mark.parametrize("status", ["Enabled", "Suspended"])
@pytest.mark.parametrize(("size", "delimiter"), [(1, ""), (3, ""), (2, "/")])
def test_keeping_the_newest_two_versions_keeps_them(s3, bucket, status, size, delimiter):
    write_history(s3, bucket)
    set_versioning(s3, bucket, status)
    seen = []

    for row in entries(
        s3, "list_object_versions", "Versions", size, Bucket=bucket, Delimiter=delimiter
    ):
        seen.append(row["Size"])
        if len(seen) > 2:
            s3.delete_object(Bucket=bucket, Key="a", VersionId=row["VersionId"])

    assert seen == [6, 5, 4, 3, 2, 1]
    assert [row["Size"] for row in s3.list_object_versions(Bucket=bucket)["Versions"]] == [6, 5]


def test_overwriting_the_null_marker_does_not_restart_its_key(s3, bucket):
    write_history(s3, bucket)
    set_versioning(s3, bucket, "Suspended")
    seen = []

    for row in entries(s3, "list_object_versions", "Versions", 3, Bucket=bucket):
        seen.append(row["Size"])
        s3.put_object(Bucket=bucket, Key="a")

    assert seen == [6, 5, 4, 3, 2, 1]


def test_uploads_continue_after_an_aborted_marker(s3, bucket):
    ids = [s3.create_multipart_upload(Bucket=bucket, Key="a")["UploadId"] for _ in range(6)]
    seen = []

    for row in entries(s3, "list_multipart_uploads", "Uploads", 3, Bucket=bucket):
        seen.append(row["UploadId"])
        if len(seen) > 2:
            s3.abort_multipart_upload(Bucket=bucket, Key="a", UploadId=row["UploadId"])

    assert seen == ids


@pytest.mark.parametrize(
    ("operation", "field"),
    [
        ("list_objects", "Contents"),
        ("list_objects_v2", "Contents"),
        ("list_object_versions", "Versions"),
    ],
)
def test_objects_continue_after_a_deleted_marker(s3, bucket, operation, field):
    for key in "abcd":
        s3.put_object(Bucket=bucket, Key=key)
    seen = ""

    for row in entries(s3, operation, field, 2, Bucket=bucket):
        seen += row["Key"]
        s3.delete_object(Bucket=bucket, Key="b")

    assert seen == "abcd"


def test_buckets_continue_after_a_deleted_marker(s3, name):
    for suffix in "abc":
        s3.create_bucket(Bucket=f"{name}-{suffix}")
    token = s3.list_buckets(Prefix=f"{name}-", MaxBuckets=2)["ContinuationToken"]
    s3.delete_bucket(Bucket=f"{name}-b")

    rest = s3.list_buckets(Prefix=f"{name}-", ContinuationToken=token)["Buckets"]

    assert [row["Name"] for row in rest] == [f"{name}-c"]


def test_parts_continue_after_a_number_without_a_part(s3, bucket):
    at = {"Bucket": bucket, "Key": "a"}
    at["UploadId"] = s3.create_multipart_upload(**at)["UploadId"]
    for number in (1, 3):
        s3.upload_part(**at, PartNumber=number, Body=b"x")

    assert [row["PartNumber"] for row in s3.list_parts(**at, PartNumberMarker=2)["Parts"]] == [3]
