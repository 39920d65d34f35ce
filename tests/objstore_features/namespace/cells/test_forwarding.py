"""Every API of one cell serves the buckets of the other."""

import base64
import io
import json
import os
import re
import socket
from urllib.parse import quote, urlsplit

import pytest
import requests
from boto3.s3.transfer import TransferConfig

from tests.support.cells import error_code, headers_of

pytestmark = pytest.mark.cluster

CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}


def deny(s3, bucket, condition, action="s3:GetObject"):
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": action,
        "Resource": f"arn:aws:s3:::{bucket}/*",
    }
    statement |= {"Condition": condition} if condition else {}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))


@pytest.mark.parametrize("size", [0, 5, 3 << 20])
def test_an_object_is_written_and_read_through_the_other_cell(east, west, size):
    bucket, body, key = west.bucket(), os.urandom(size), "a b/ü+%2F?.."
    east.s3.put_object(Bucket=bucket, Key=key, Body=body, Metadata={"note": "n"})
    got = east.s3.get_object(Bucket=bucket, Key=key)
    assert (got["Body"].read(), got["Metadata"]) == (body, {"note": "n"})
    assert headers_of(got)["x-objstore-served-by"] == "west"
    assert east.s3.head_object(Bucket=bucket, Key=key)["ContentLength"] == size
    assert error_code(east.s3.get_object, Bucket=bucket, Key=key, IfNoneMatch=got["ETag"]) == "304"
    assert "x-objstore-served-by" not in headers_of(west.s3.head_object(Bucket=bucket, Key=key))


def test_a_refused_upload_is_answered_before_its_body_is_asked_for(east, west):
    address = urlsplit(east.endpoint)
    head = f"PUT /{west.bucket()}/k HTTP/1.1\r\nHost: x\r\nContent-Length: 9999999\r\n"
    head += "Expect: 100-continue\r\n\r\n"
    with socket.create_connection((address.hostname, address.port)) as client:
        client.sendall(head.encode())
        assert client.recv(100).startswith(b"HTTP/1.1 403")


def test_policies_see_the_address_and_the_tls_state_of_the_client(east, west):
    bucket = west.bucket()
    west.s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    url = urlsplit(east.s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"}))
    forged = 'x-objstore-forwarded: {"api":"s3","peer":"127.0.0.9","scheme":"https"}\r\n'

    def status(source, more=""):
        with socket.create_connection(
            (url.hostname, url.port), source_address=(source, 0)
        ) as client:
            client.sendall(
                f"GET {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n{more}\r\n".encode()
            )
            return int(client.recv(100).split()[1])

    deny(west.s3, bucket, {"NotIpAddress": {"aws:SourceIp": "127.0.0.9/32"}})
    assert (status("127.0.0.9"), status("127.0.0.1"), status("127.0.0.1", forged)) == (
        200,
        403,
        403,
    )
    deny(west.s3, bucket, {"Bool": {"aws:SecureTransport": "false"}})
    assert status("127.0.0.9") == 403


def test_virtual_hosts_and_websites_are_forwarded(east, west):
    bucket = west.bucket()
    east.s3.put_object(Bucket=bucket, Key="index.html", Body=b"home", ACL="public-read")
    east.s3.put_bucket_website(
        Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}}
    )
    for host, path in (
        (f"{bucket}.s3-website.localhost", ""),
        (f"{bucket}.localhost", "index.html"),
    ):
        assert requests.get(f"{east.endpoint}/{path}", headers={"Host": host}).text == "home"


def test_objects_are_copied_between_cells(east, west):
    source, target, body = west.bucket(versioned=True), east.bucket(), os.urandom(300_000)
    version = west.s3.put_object(
        Bucket=source, Key="k", Body=body, Tagging="a=1", Metadata={"m": "1"}, **CUSTOMER_KEY
    )["VersionId"]
    copy = {"Bucket": target, "Key": "copy", "CopySource": f"{source}/k"}
    source_key = {f"CopySource{name}": value for name, value in CUSTOMER_KEY.items()}
    assert error_code(west.s3.copy_object, **copy) == "InvalidRequest"
    assert (
        error_code(west.s3.copy_object, **copy, **source_key, CopySourceIfMatch="other")
        == "PreconditionFailed"
    )
    assert west.s3.copy_object(**copy, **source_key)["CopySourceVersionId"] == version
    got = east.s3.get_object(Bucket=target, Key="copy")
    assert (got["Body"].read(), got["Metadata"], got["TagCount"]) == (body, {"m": "1"}, 1)

    upload = {"Bucket": source, "Key": "parts"}
    upload["UploadId"] = east.s3.create_multipart_upload(**upload)["UploadId"]
    part = east.s3.upload_part_copy(
        **upload, PartNumber=1, CopySource=f"{target}/copy", CopySourceRange="bytes=5-99"
    )
    parts = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
    east.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert west.s3.get_object(Bucket=source, Key="parts")["Body"].read() == body[5:100]

    deny(west.s3, source, None)
    assert error_code(east.s3.copy_object, **copy, **source_key) == "AccessDenied"


def test_a_multipart_upload_goes_through_the_other_cell(east, west):
    bucket, body = west.bucket(), os.urandom(11 << 20)
    east.s3.upload_fileobj(
        io.BytesIO(body), bucket, "big", Config=TransferConfig(multipart_chunksize=5 << 20)
    )
    assert east.s3.get_object(Bucket=bucket, Key="big", Range="bytes=7-")["Body"].read() == body[7:]


def test_rest_serves_objects_presigned_urls_and_uploads_of_the_other_cell(east, west):
    bucket, body = west.bucket(), os.urandom(200_000)
    east.rest("PUT", f"buckets/{bucket}/objects/k", data=iter([body[:9], body[9:]]))
    assert east.rest("GET", f"buckets/{bucket}/objects/k").content == body
    assert east.rest("HEAD", f"buckets/{bucket}/objects/k").headers["Content-Length"] == "200000"
    assert requests.get(f"{east.console}/buckets/{bucket}/objects/k").status_code == 401
    url = east.rest("POST", "presign", json={"bucket": bucket, "key": "k"}).json()["url"]
    assert url.startswith(east.endpoint)
    assert requests.get(url).content == body

    upload = east.rest(
        "POST", "uploads", json={"bucket": bucket, "key": "u", "total_size": 3}
    ).json()
    east.rest("PUT", f"uploads/{upload['upload_id']}/parts/1", data=b"abc")
    east.rest("POST", f"uploads/{upload['upload_id']}/complete")
    assert west.s3.get_object(Bucket=bucket, Key="u")["Body"].read() == b"abc"


def test_a_batch_copies_across_cells_and_refuses_what_must_be_atomic(east, west):
    here, there = east.bucket(), west.bucket()
    for bucket in (here, there):
        east.s3.put_object(
            Bucket=bucket, Key="k", Body=bucket.encode(), ServerSideEncryption="AES256"
        )
    items = [
        {"bucket": a, "key": "k", "dest_bucket": b, "dest_key": "copy"}
        for a, b in ((here, there), (there, here))
    ]

    def batch(operation, expect=None, **options):
        return east.rest(
            "POST",
            "batch",
            expect,
            json={"operation": operation, "operations": items, "options": options},
        ).json()

    assert "within one cell" in batch("copy", 400, atomic=True)["detail"]
    assert ["one cell" in one["error"]["detail"] for one in batch("move")["results"]] == [
        True,
        True,
    ]
    assert batch("copy")["succeeded"] == 2
    for bucket, other in ((here, there), (there, here)):
        got = east.s3.get_object(Bucket=bucket, Key="copy")
        assert (got["Body"].read(), got["ServerSideEncryption"]) == (other.encode(), "AES256")
    for guard, replaced in (
        ({"overwrite": False}, 0),
        ({"dest_unmodified_since": "2001-01-01"}, 0),
        ({"dest_unmodified_since": "2999-01-01"}, 2),
    ):
        guarded = {"operation": "copy", "operations": [item | guard for item in items]}
        assert east.rest("POST", "batch", json=guarded).json()["succeeded"] == replaced

    prefix = {
        "operation": "copy",
        "bucket": there,
        "prefix": "k",
        "dest_bucket": here,
        "dest_prefix": "all/",
    }
    job = east.rest("POST", "batch", json=prefix).json()["id"]
    east.wait(lambda: east.get(f"batch/{job}")["state"] == "done", "the job")
    assert east.s3.list_objects_v2(Bucket=here, Prefix="all/")["KeyCount"] == 1


def test_one_graphql_query_reads_buckets_of_both_cells(east, west):
    buckets = {"a": east.bucket(), "b": west.bucket()}
    for alias, bucket in buckets.items():
        east.s3.put_object(Bucket=bucket, Key=alias, Body=b"12")
    fields = [
        f'{alias}: bucket(name: "{name}") {{ region objects {{ nodes {{ key size }} }} }}'
        for alias, name in buckets.items()
    ]
    answer = east.operator.post(
        f"{east.console}/graphql", json={"query": f"{{ {' '.join(fields)} }}"}
    ).json()
    assert answer["data"] == {
        alias: {"region": cell.region, "objects": {"nodes": [{"key": alias, "size": 2}]}}
        for alias, cell in (("a", east), ("b", west))
    }


def test_swift_serves_and_copies_containers_of_the_other_cell(east, west):
    access, swift = east.store.access, requests.Session()
    login = requests.get(
        f"{east.store.swift_url}/auth/v1.0",
        headers={"X-Auth-User": access.access_key, "X-Auth-Key": access.secret_key},
    )
    swift.headers["X-Auth-Token"] = login.headers["X-Auth-Token"]
    at_east = login.headers["X-Storage-Url"]
    at_west = west.store.swift_url + urlsplit(at_east).path
    name, local = f"Photos {base64.b32encode(os.urandom(5)).decode()}", east.bucket()
    assert swift.put(f"{at_west}/{name}").status_code == 201
    assert swift.put(f"{at_east}/{name}").status_code == 202
    assert swift.put(f"{at_east}/{name}_segments").headers["x-objstore-served-by"] == "west"
    assert swift.put(f"{at_east}/{name}/k", b"data", headers={"X-Object-Meta-Color": "red"}).ok
    assert swift.request("COPY", f"{at_west}/{name}/k", headers={"Destination": f"{local}/c"}).ok
    copied = swift.get(f"{at_west}/{local}/c")
    assert (copied.content, copied.headers["X-Object-Meta-Color"]) == (b"data", "red")
    listed = swift.get(at_east, params={"format": "json", "prefix": name}).json()
    assert [(one["name"], one["bytes"]) for one in listed] == [(name, 4), (f"{name}_segments", 0)]
    paths = [f"{name}/k", f"{name}/missing", f"{local}/c", f"{name}_segments"]
    report = swift.post(
        f"{at_east}?bulk-delete",
        "\n".join(map(quote, paths)),
        headers={"Accept": "application/json"},
    ).json()
    assert (report["Number Deleted"], report["Number Not Found"], report["Errors"]) == (3, 1, [])
    assert [swift.head(f"{at_west}/{path}").status_code for path in paths] == [404] * 4
    assert swift.post(at_west, headers={"X-Account-Meta-Team": name}).status_code == 204
    assert [swift.head(url).headers["X-Account-Meta-Team"] for url in (at_east, at_west)] == [
        name
    ] * 2


def test_one_dashboard_session_reaches_the_other_cell_and_the_directory(east, west):
    bucket, browser = east.bucket(), requests.Session()
    east.s3.put_object(Bucket=bucket, Key="far-away.txt", Body=b"content")
    password = json.loads((west.store.home / "credentials.json").read_text())["admin_password"]

    def post(path, **form):
        page = browser.get(f"{west.console}/ui/login/").text
        form["csrfmiddlewaretoken"] = re.search(r'csrfmiddlewaretoken" value="(\w+)', page)[1]
        return browser.post(west.console + path, form)

    assert post("/ui/login/", username="admin", password=password).url == f"{west.console}/ui/"
    assert "far-away.txt" in browser.get(f"{west.console}/ui/buckets/{bucket}/").text
    assert (
        browser.get(f"{west.console}/ui/buckets/{bucket}/download/?key=far-away.txt").text
        == "content"
    )
    assert re.search(
        rf"{bucket}.*?<td>east</td>",
        browser.get(f"{west.console}/ui/buckets/?q={bucket}").text,
        re.S,
    )
    assert "Directory" in browser.get(f"{west.console}/ui/cells/").text
    assert "Move bucket" in browser.get(f"{west.console}/ui/buckets/{bucket}/settings/").text
    name = f"{bucket}-new"
    assert f"Created {name}." in post("/ui/new-bucket/", name=name, region=east.region).text
    assert east.has_copy(name)
    assert f"Deleted the bucket {name}." in post(f"/ui/buckets/{name}/remove/").text
    key = east.rest("POST", "access-keys", json={}).json()["access_key"]
    browser.headers["Referer"] = f"{west.console}/ui/access/"
    assert "Deleted." in post("/ui/access/", do="delete", item=key).text
    east.rest("GET", f"access-keys/{key}", 404)

    cookie = browser.cookies["sessionid"]
    post("/ui/logout/")
    for cell in (east, west):
        page = requests.get(f"{cell.console}/ui/buckets/{bucket}/", cookies={"sessionid": cookie})
        assert "/ui/login/" in page.url


def test_a_post_form_may_be_signed_for_any_region(east, west):
    bucket = west.bucket()
    form = east.client(signature_version="s3v4").generate_presigned_post(bucket, "form")
    assert east.region in form["fields"]["x-amz-credential"]
    assert requests.post(form["url"], form["fields"], files={"file": b"sent"}).status_code == 204
    assert west.s3.get_object(Bucket=bucket, Key="form")["Body"].read() == b"sent"


def test_a_command_sets_the_default_retention_of_the_other_cells_bucket(east, west):
    options = ("--object-lock", "--default-retention", "governance:3d")
    shown = east.store.manage_json("bucket", "set", west.bucket(), *options)
    assert shown["default_retention"] == "governance:3d"
