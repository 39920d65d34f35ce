"""A PUT that asks for its tar archive to be unpacked."""

import gzip
import io
import os
import tarfile

import pytest
import requests
from botocore.exceptions import ClientError
from minio.commonconfig import SnowballObject

from tests.objstore_api.s3.minio.bucket_policies import allow
from tests.support.archives import archive

UNPACK = {"snowball-auto-extract": "true"}


def contents(s3, bucket):
    keys = [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def upload(s3, bucket, body, options=None, **more):
    metadata = UNPACK | (options or {})
    return s3.put_object(Bucket=bucket, Key="batch.tar", Body=body, Metadata=metadata, **more)


@pytest.mark.parametrize("compression", [False, True])
def test_minio_py_stores_each_file(minio_py, s3, bucket, compression):
    files = {f"in/{n}.txt": b"%d" % n for n in range(40)} | {"é": b"", "big": os.urandom(3 << 20)}
    objects = [SnowballObject(k, data=io.BytesIO(v), length=len(v)) for k, v in files.items()]

    minio_py.upload_snowball_objects(bucket, objects, compression=compression)

    assert contents(s3, bucket) == files
    assert s3.head_object(Bucket=bucket, Key="in/1.txt")["ContentType"] == "text/plain"


def test_the_request_and_the_entry_describe_each_object(s3, bucket):
    own = {"pax_headers": {"minio.metadata.X-Amz-Meta-Own": "1"}}
    body = archive(("./d", b"", {"type": tarfile.DIRTYPE}), ("/d/a", b"old"), ("d//a", b"new", own))
    options = {"minio-snowball-prefix": "under/", "shared": "2"}

    upload(s3, bucket, body, options, Tagging="a=b", ServerSideEncryption="AES256")

    assert contents(s3, bucket) == {"under/d/": b"", "under/d/a": b"new"}
    head = s3.head_object(Bucket=bucket, Key="under/d/a")
    assert head["Metadata"] == {"own": "1", "shared": "2"}
    assert (head["TagCount"], head["ServerSideEncryption"]) == (1, "AES256")


GOOD = ("good", b"x")
TWO = archive(GOOD, ("second", b"y" * 600))
REFUSED = {
    "parent directory": (archive(GOOD, ("a/../../b", b"x")), 400),
    "link": (archive(GOOD, ("l", b"", {"type": tarfile.SYMTYPE, "linkname": "good"})), 400),
    "not UTF-8": (archive(GOOD, ("\udcff", b"x")), 400),
    "long name": (archive(GOOD, ("n" * 1025, b"x")), 400),
    "huge header": (archive(GOOD, ("h", b"", {"pax_headers": {"a": "b" * 100_000}})), 400),
    "version id": (archive(GOOD, ("v", b"", {"pax_headers": {"minio.versionId": "1"}})), 501),
    "cut in a header": (TWO[:1100], 400),
    "cut in a file": (TWO[:1700], 400),
    "damaged header": (TWO[:1030] + b"damage" + TWO[1036:], 400),
    "two archives": (TWO + TWO, 400),
    "wrong CRC": (gzip.compress(TWO, mtime=0)[:-8] + bytes(8), 400),
    "no archive": (b"hello", 400),
    "empty": (b"", 400),
    "xz": (archive(GOOD, mode="w:xz"), 501),
}


@pytest.mark.parametrize("fault", REFUSED)
def test_a_bad_archive_stores_nothing(s3, bucket, fault):
    body, status = REFUSED[fault]

    with pytest.raises(ClientError) as refused:
        upload(s3, bucket, body)

    assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == status
    assert contents(s3, bucket) == {}


def test_a_wrong_digest_stores_nothing(s3, bucket):
    with pytest.raises(ClientError, match="BadDigest"):
        upload(s3, bucket, TWO, ContentMD5="A" * 22 + "==")
    assert contents(s3, bucket) == {}


def test_each_entry_is_authorized(s3, bucket):
    allow(s3, bucket, "s3:PutObject", effect="Deny", keys="second")

    with pytest.raises(ClientError, match=r"AccessDenied.*second"):
        upload(s3, bucket, TWO)
    assert contents(s3, bucket) == {}

    upload(s3, bucket, TWO, {"minio-snowball-ignore-errors": "true"})
    assert contents(s3, bucket) == {"good": b"x"}


def test_a_presigned_url_writes_no_other_key(s3, bucket):
    url = s3.generate_presigned_url(
        "put_object", {"Bucket": bucket, "Key": "one", "Metadata": UNPACK}
    )
    headers = {"x-amz-meta-snowball-auto-extract": "true"}

    assert requests.put(url, TWO, headers=headers, timeout=30).status_code == 501
    assert contents(s3, bucket) == {}
