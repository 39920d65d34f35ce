"""What a multipart upload needs for its completion, and what its answers say."""

from datetime import UTC, datetime, time, timedelta

import pytest

from objstore_core.base.hashing import checksums
from tests.support.in_process.boto import read, refused

CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}


def checksum(algorithm, content):
    return checksums.encode(checksums.digest(algorithm, content))


def start(s3, bucket, create=None, each=None):
    """Begin an upload of one part, and return the arguments that complete it."""
    where = {"Bucket": bucket, "Key": "a/b"}
    where["UploadId"] = s3.create_multipart_upload(**where, **create or {})["UploadId"]
    etag = s3.upload_part(**where, PartNumber=1, Body=b"abc", **each or {})["ETag"]
    return where | {"MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": etag}]}}


def test_answers_say_what_lifecycle_rules_will_do(s3, bucket):
    def rule(name, prefix, days, status="Enabled"):
        actions = {"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": days}}
        actions["Expiration"] = {"Days": 300}
        return {"ID": name, "Status": status, "Filter": {"Prefix": prefix}, **actions}

    rules = [rule("late", "a", 9), rule("tidy up é", "a/", 3), rule("off", "", 1, "Disabled")]
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
    created = s3.create_multipart_upload(Bucket=bucket, Key="a/b")
    [upload] = s3.list_multipart_uploads(Bucket=bucket)["Uploads"]
    listed = s3.list_parts(Bucket=bucket, Key="a/b", UploadId=upload["UploadId"])

    due = datetime.combine(upload["Initiated"].date() + timedelta(days=4), time(), UTC)
    for answer in (created, listed):
        assert (answer["AbortDate"], answer["AbortRuleId"]) == (due, "tidy up %C3%A9")
    assert "AbortDate" not in s3.create_multipart_upload(Bucket=bucket, Key="other")

    completion = start(s3, bucket)
    first, repeated = (s3.complete_multipart_upload(**completion) for _ in range(2))
    expected = s3.head_object(Bucket=bucket, Key="a/b")["Expiration"]
    assert first["Expiration"] == repeated["Expiration"] == expected
    assert "Expiration" in s3.copy_object(Bucket=bucket, Key="a/c", CopySource=f"{bucket}/a/b")


def test_an_upload_with_a_customer_key_completes_without_it(s3, bucket):
    completion = start(s3, bucket, CUSTOMER_KEY, CUSTOMER_KEY)
    with refused("InvalidRequest"):
        s3.complete_multipart_upload(**completion, **CUSTOMER_KEY | {"SSECustomerKey": "x" * 32})

    s3.complete_multipart_upload(**completion)

    assert read(s3, bucket, "a/b", **CUSTOMER_KEY) == b"abc"
    with refused("InvalidRequest"):
        read(s3, bucket, "a/b")


def test_an_announced_checksum_needs_the_customer_key_on_completion(s3, bucket):
    completion = start(s3, bucket, CUSTOMER_KEY | {"ChecksumAlgorithm": "CRC32"}, CUSTOMER_KEY)
    with refused("InvalidRequest"):
        s3.complete_multipart_upload(**completion)

    s3.complete_multipart_upload(**completion, **CUSTOMER_KEY)


def test_an_unannounced_checksum_that_cannot_be_verified_is_not_stored(s3, bucket):
    completion = start(s3, bucket)
    with refused("InvalidRequest"):
        s3.complete_multipart_upload(**completion, ChecksumCRC32="malformed")

    completed = s3.complete_multipart_upload(**completion, ChecksumCRC32=checksum("CRC32", b"abc"))

    assert "ChecksumCRC32" not in completed
    assert "ChecksumCRC32" not in s3.head_object(Bucket=bucket, Key="a/b", ChecksumMode="ENABLED")


@pytest.mark.parametrize(
    ("algorithm", "each"),
    [
        ("CRC64NVME", None),
        ("CRC32", {"ChecksumCRC32": checksum("CRC32", b"abc")}),
        ("SHA256", {"ChecksumSHA256": checksum("SHA256", b"abc")}),
    ],
)
@pytest.mark.parametrize("is_composite", [False, True])
def test_an_unannounced_checksum_must_agree_with_the_parts(
    s3, bucket, algorithm, each, is_composite
):
    def claim(content):
        composite = checksums.composite(algorithm, [checksums.digest(algorithm, content)])
        return {f"Checksum{algorithm}": composite if is_composite else checksum(algorithm, content)}

    completion = start(s3, bucket, each=each)
    with refused("BadDigest"):
        s3.complete_multipart_upload(**completion, **claim(b"abd"))

    s3.complete_multipart_upload(**completion, **claim(b"abc"))


def test_a_checksum_of_another_algorithm_than_the_announced_one_is_refused(s3, bucket):
    completion = start(s3, bucket, {"ChecksumAlgorithm": "SHA256"})
    with refused("BadDigest"):
        s3.complete_multipart_upload(**completion, ChecksumCRC32=checksum("CRC32", b"abc"))
