"""Unusual requests that S3 accepts, and details of its answers that clients depend on."""

import base64
import hashlib
from urllib.request import urlopen

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from objstore_core.base.signing.sigv4_client import Signer


def presigned(raw, method, target, **request):
    url = raw.signer.presign(method, raw.endpoint + target, expires_s=300)
    return raw.unsigned(method, url.removeprefix(raw.endpoint), **request)


@pytest.mark.parametrize("query", ["customer=7", "Content-Type=a%2Fb", "id=7&session=1", "t=a&t=b"])
def test_unknown_query_parameters_are_ignored(raw, bucket, query):
    assert presigned(raw, "PUT", f"/{bucket}/a?{query}", body=b"x").status == 200
    assert raw("GET", f"/{bucket}/a?{query}").body == b"x"


def test_headers_in_a_presigned_query_apply(s3, raw, bucket):
    presigned(raw, "PUT", f"/{bucket}/a?x-amz-tagging=k%3Dv&Cache-Control=no-cache", body=b"x")
    presigned(raw, "PUT", f"/{bucket}/b?x-amz-copy-source={bucket}%2Fa")

    got = s3.get_object(Bucket=bucket, Key="b")
    assert (got["Body"].read(), got["TagCount"], got["CacheControl"]) == (b"x", 1, "no-cache")


@pytest.mark.parametrize(
    ("query", "status"),
    [
        ("x-amz-server-side-encryption=DES", 400),
        ("x-amz-expected-bucket-owner=1", 403),
        ("x-amz-checksum-crc32=AAAAAQ%3D%3D", 400),
        (f"Content-MD5={'A' * 22}%3D%3D", 400),
        ("x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-sdk-checksum-algorithm=CRC32", 200),
        ("x-amz-acl=", 200),
    ],
)
def test_headers_in_a_presigned_query_are_checked(raw, bucket, query, status):
    assert presigned(raw, "PUT", f"/{bucket}/a?{query}", body=b"x").status == status


def test_empty_optional_headers_are_absent(raw, name):
    amz = (
        "acl", "storage-class", "grant-read", "server-side-encryption", "expected-bucket-owner",
        "security-token", "object-ownership", "checksum-algorithm", "checksum-crc32", "trailer",
        "metadata-directive", "object-lock-mode",
    )  # fmt: skip
    empty = {f"x-amz-{header}": "" for header in amz} | {"range": "", "if-match": " "}
    for method, path in (("PUT", ""), ("PUT", "/a"), ("GET", "/a"), ("POST", "/a?uploads")):
        assert raw(method, f"/{name}{path}", headers=empty).status == 200
    assert (
        raw("PUT", f"/{name}/b", headers=empty | {"x-amz-copy-source": f"{name}/a"}).status == 200
    )


def test_an_empty_copy_source_does_not_empty_the_target(raw, bucket):
    raw("PUT", f"/{bucket}/a", body=b"x")

    assert raw("PUT", f"/{bucket}/a", headers={"x-amz-copy-source": ""}).status == 400
    assert raw("GET", f"/{bucket}/a").body == b"x"


def test_header_values_are_trimmed(raw, bucket):
    headers = {"x-amz-storage-class": " GLACIER \t", "content-length": "1 "}

    assert raw("PUT", f"/{bucket}/a", headers=headers, body=b"x").status == 200
    assert raw("HEAD", f"/{bucket}/a").headers["x-amz-storage-class"] == "GLACIER"


class UnlistedHashAuth(S3SigV4Auth):
    def headers_to_sign(self, request):
        return super().headers_to_sign(
            AWSRequest(url=request.url, headers={"x-amz-date": request.headers["x-amz-date"]})
        )


@pytest.mark.parametrize(("body", "status"), [(b"x", 200), (b"y", 400)])
def test_an_unlisted_payload_hash_is_accepted_and_checked(raw, account, bucket, body, status):
    path = f"/{bucket}/a"
    request = AWSRequest("PUT", raw.endpoint + path, data=b"x")
    credentials = Credentials(account.access_key, account.secret_key)
    UnlistedHashAuth(credentials, "s3", "us-east-1").add_auth(request)
    only_hash = {"x-amz-content-sha256": hashlib.sha256(b"x").hexdigest()}

    assert raw.unsigned("PUT", path, headers=dict(request.headers), body=body).status == status
    assert presigned(raw, "PUT", path, headers=only_hash, body=body).status == status


@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_reads_do_not_compare_the_payload_hash(raw, bucket, method):
    assert raw(method, f"/{bucket}", payload_hash="a" * 64).status == 200


def test_clients_can_discover_the_region(raw, account, bucket):
    signer = Signer(account.access_key, account.secret_key, "eu-west-1")
    for headers, status in ((signer.headers("HEAD", f"{raw.endpoint}/{bucket}"), 400), ({}, 403)):
        answer = raw.unsigned("HEAD", f"/{bucket}", headers=headers)
        assert (answer.status, answer.headers["x-amz-bucket-region"]) == (status, "us-east-1")


def test_a_copy_onto_itself_may_name_its_present_storage_class(s3, raw, bucket):
    s3.put_object(Bucket=bucket, Key="a", Body=b"x")
    s3.copy_object(Bucket=bucket, Key="a", CopySource=f"{bucket}/a", StorageClass="STANDARD")

    assert raw("GET", f"/{bucket}/a").body == b"x"


def test_complete_accepts_the_root_completed_multipart_upload(s3, raw, bucket):
    path = f"/{bucket}/a?uploadId={s3.create_multipart_upload(Bucket=bucket, Key='a')['UploadId']}"
    etag = raw("PUT", f"{path}&partNumber=1", body=b"x").headers["etag"]
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    raw("POST", path, body=f"<CompletedMultipartUpload>{part}</CompletedMultipartUpload>".encode())

    assert raw("GET", f"/{bucket}/a").body == b"x"


def test_response_headers_are_spelled_as_in_s3(s3, bucket):
    s3.put_object(Bucket=bucket, Key="a", CacheControl="no-cache")

    with urlopen(s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "a"})) as answer:
        names = {name for name in answer.headers if not name.startswith("x-")}

    assert names == {
        "Accept-Ranges", "Cache-Control", "Connection", "Content-Length", "Content-Type", "Date",
        "ETag", "Last-Modified", "Server", "cdn-cache-control", "surrogate-control",
    }  # fmt: skip


def test_last_pages_of_uploads_and_parts_have_next_markers(s3, bucket):
    page = s3.list_multipart_uploads(Bucket=bucket)
    assert (page["NextKeyMarker"], page["NextUploadIdMarker"]) == ("", "")
    at = {"Bucket": bucket, "Key": "a"}
    at["UploadId"] = s3.create_multipart_upload(**at)["UploadId"]
    assert s3.list_multipart_uploads(Bucket=bucket)["NextUploadIdMarker"] == at["UploadId"]
    assert s3.list_parts(**at)["NextPartNumberMarker"] == 0
    s3.upload_part(**at, PartNumber=3, Body=b"x")
    assert s3.list_parts(**at)["NextPartNumberMarker"] == 3


MALFORMED = {
    "is empty": b"",
    "limit is 8 MiB": b" " * ((8 << 20) + 1),
    "limit is 10 levels": b"<a>" * 11,
    "limit is 100000": b"<Delete>" + b"<a/>" * 100_000,
    "1001 keys; 1 to 1000": b"<Delete>" + b"<Object><Key>k</Key></Object>" * 1001 + b"</Delete>",
    "line 1": b"<Delete>",
    "expected <Delete>": b"<Remove/>",
}


@pytest.mark.parametrize("cause", MALFORMED)
def test_malformed_xml_names_its_cause(raw, bucket, cause):
    body = MALFORMED[cause]
    md5 = base64.b64encode(hashlib.md5(body).digest()).decode()

    answer = raw("POST", f"/{bucket}?delete", body=body, headers={"content-md5": md5})

    assert answer.code == "MalformedXML"
    assert cause in answer.xml.findtext("Message")
