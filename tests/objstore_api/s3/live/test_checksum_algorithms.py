"""SHA512, MD5 and the XXHASH checksums in each operation, compared with botocore's digests."""

import base64
import hashlib

import pytest
from botocore import httpchecksum

from objstore_core.base.hashing import checksums
from tests.objstore_api.s3.live.refusals import refused

REFERENCE = {
    "SHA512": hashlib.sha512,
    "MD5": hashlib.md5,
    "XXHASH64": httpchecksum.CrtXxhash64Checksum,
    "XXHASH3": httpchecksum.CrtXxhash3Checksum,
    "XXHASH128": httpchecksum.CrtXxhash128Checksum,
}
each_algorithm = pytest.mark.parametrize("algorithm", REFERENCE)


def checksum(algorithm, content):
    hasher = REFERENCE[algorithm]()
    hasher.update(content)
    return base64.b64encode(hasher.digest()).decode()


def test_every_algorithm_of_botocore_is_supported(s3):
    assert set(s3.meta.service_model.shape_for("ChecksumAlgorithm").enum) == {*checksums.ALGORITHMS}


@each_algorithm
@pytest.mark.parametrize("size", [0, 5, 1_200_000])
def test_a_checksum_is_verified_stored_and_listed(s3, bucket, algorithm, size):
    at, field, body = {"Bucket": bucket, "Key": "a"}, f"Checksum{algorithm}", b"x" * size
    value = checksum(algorithm, body)
    assert s3.put_object(**at, Body=body, **{field: value})[field] == value
    with refused(400, "BadDigest"):
        s3.put_object(**at, Body=body + b"y", **{field: value})

    assert s3.head_object(**at, ChecksumMode="ENABLED")[field] == value
    assert s3.get_object_attributes(**at, ObjectAttributes=["Checksum"])["Checksum"][field] == value
    assert s3.list_objects_v2(Bucket=bucket)["Contents"][0]["ChecksumAlgorithm"] == [algorithm]
    assert s3.list_object_versions(Bucket=bucket)["Versions"][0]["ChecksumAlgorithm"] == [algorithm]


@each_algorithm
def test_a_checksum_may_come_in_a_trailer(raw, bucket, algorithm):
    name, value = f"x-amz-checksum-{algorithm.lower()}", checksum(algorithm, b"x")

    answer = raw(
        "PUT",
        f"/{bucket}/a",
        headers={"x-amz-trailer": name, "x-amz-decoded-content-length": "1"},
        body=f"1\r\nx\r\n0\r\n{name}:{value}\r\n\r\n".encode(),
        payload_hash="STREAMING-UNSIGNED-PAYLOAD-TRAILER",
    )

    assert answer.headers[name] == value


@each_algorithm
def test_copies_and_multipart_uploads_compute_the_checksum(s3, bucket, algorithm):
    at, field = {"Bucket": bucket, "Key": "b"}, f"Checksum{algorithm}"
    value = checksum(algorithm, b"x")
    s3.put_object(Bucket=bucket, Key="a", Body=b"x")
    copied = s3.copy_object(**at, CopySource=f"{bucket}/a", ChecksumAlgorithm=algorithm)
    assert copied["CopyObjectResult"][field] == value
    with refused(400, "InvalidRequest"):
        s3.create_multipart_upload(**at, ChecksumAlgorithm=algorithm, ChecksumType="FULL_OBJECT")

    at["UploadId"] = s3.create_multipart_upload(**at, ChecksumAlgorithm=algorithm)["UploadId"]
    etag = s3.upload_part(**at, PartNumber=1, Body=b"x", **{field: value})["ETag"]
    s3.upload_part_copy(**at, PartNumber=2, CopySource=f"{bucket}/a")
    assert [part[field] for part in s3.list_parts(**at)["Parts"]] == [value, value]
    parts = [{"PartNumber": 1, "ETag": etag, field: value}]
    done = s3.complete_multipart_upload(**at, MultipartUpload={"Parts": parts})
    assert done[field] == checksum(algorithm, base64.b64decode(value)) + "-1"
