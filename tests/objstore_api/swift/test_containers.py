"""Accounts, the name map, listings and the objects that S3 and Swift share."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote
from xml.etree import ElementTree

import pytest

from buckets import control
from objstore_core.base.io import bridge
from objstore_core.base.names import random_hex
from tests.objstore_api.swift.steps import listing, names, temp_url, versions
from tests.support.commands import run_json
from tests.support.in_process.aws import allow
from tests.support.in_process.boto import read


def test_a_free_bucket_name_maps_to_itself_and_each_api_reads_the_other(api, s3):
    name = f"free-{random_hex(8)}"
    assert api.swift("PUT", f"/{name}", expect=201)["x-objstore-bucket"] == name
    api.swift("PUT", f"/{name}", expect=202)
    api.swift("PUT", f"/{name}/a.txt", b"swift", {"x-object-meta-color": "red"}, expect=201)
    s3.put_object(Bucket=name, Key="b", Body=b"s3", Metadata={"color": "blue"})

    stored = s3.get_object(Bucket=name, Key="a.txt")
    assert (stored["Body"].read(), stored["Metadata"]) == (b"swift", {"color": "red"})
    assert stored["ContentType"] == "text/plain"
    got = api.swift("GET", f"/{name}/b")
    assert (got.body, got["x-object-meta-color"]) == (b"s3", "blue")
    assert api.swift("HEAD", f"/{name}")["x-container-bytes-used"] == "7"


@pytest.mark.parametrize("name", ["My Photos_segments", "ü☃", "a", "health", "xn--a_", "é" * 128])
def test_any_name_gets_a_bucket(api, s3, name):
    bucket = api.swift("PUT", f"/{quote(name)}", expect=201)["x-objstore-bucket"]
    api.swift("PUT", f"/{quote(name)}/k", b"data", expect=201)
    assert (names(api), read(s3, bucket, "k")) == ([name], b"data")
    api.swift("HEAD", f"/{bucket}", expect=404)


def test_two_tenants_have_containers_of_one_name(api, other, bucket):
    theirs = other.swift("PUT", f"/{bucket}", expect=201)["x-objstore-bucket"]
    other.swift("PUT", f"/{bucket}/k", b"theirs", expect=201)
    assert theirs.startswith(f"{bucket}-")
    api.swift("GET", f"/{bucket}/k", expect=404)
    other.swift("GET", f"/{bucket}/k", owner=api, expect=403)

    # The name becomes free, and the other tenant takes it through S3 as well.
    api.swift("DELETE", f"/{bucket}", expect=204)
    assert other.s3("PUT", f"/{bucket}").status == 200
    assert other.swift("GET", f"/{bucket}/k").body == b"theirs"
    assert len(names(other)) == 2


@pytest.mark.parametrize("stem", ["Mapped_", "free-"])
def test_simultaneous_puts_make_one_container(api, stem):
    name = stem + random_hex(8)
    api.swift("HEAD")
    with ThreadPoolExecutor(6) as pool:
        statuses = list(pool.map(lambda _: api.swift("PUT", f"/{name}").status, range(6)))
    assert set(statuses) <= {201, 202}
    assert (names(api), len(control.list_for(api.tenant.id, "", "", 10))) == ([name], 1)


def test_a_bucket_that_s3_deletes_takes_its_name_metadata_acl_and_keys_along(site, api, s3):
    headers = {"x-container-meta-a": "1", "x-container-meta-temp-url-key": "secret"}
    bucket = api.swift("PUT", "/Old_One", headers=headers | {"x-container-read": ".r:*"})
    bucket = bucket["x-objstore-bucket"]
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="k", Body=b"new")

    assert names(api) == [bucket]
    assert "x-container-meta-a" not in api.swift("HEAD", f"/{bucket}", expect=204)
    site.swift("GET", f"{api.swift_account}/{bucket}/k", expect=401)
    site.swift("GET", temp_url(api, "GET", f"/{bucket}/k", "secret"), expect=401)


@pytest.mark.parametrize(
    "headers",
    [
        {"x-container-read": "nobody-at-all"},
        {"x-container-write": ".r:*"},
        {"x-container-meta-a": "v" * 257},
        {"x-versions-location": "old"},
        {"x-container-sync-to": "//realm/cluster/a/c"},
        {"x-storage-policy": "gold"},
    ],
)
def test_a_refused_header_creates_nothing(api, headers):
    api.swift("PUT", "/Refused", headers=headers, expect=400)
    assert names(api) == []


def test_info_names_what_is_missing(site):
    info = json.loads(site.swift("GET", "/info", expect=200).body)
    missing = {"keystone", "symlink", "container_sync", "versioned_writes", "object_versioning"}
    assert missing <= set(info["objstore"]["unsupported"])
    assert missing.isdisjoint(info)


def test_metadata_is_merged_and_removed(api, bucket):
    for path, kind in (("", "account"), (f"/{bucket}", "container")):
        api.swift("POST", path, headers={f"x-{kind}-meta-{n}": n for n in "abc"}, expect=204)
        changes = {f"x-{kind}-meta-a": "", f"x-remove-{kind}-meta-b": "x", f"x-{kind}-meta-d": "d"}
        api.swift("POST", path, headers=changes, expect=204)
        shown = api.swift("HEAD", path)
        assert [n for n in "abcd" if f"x-{kind}-meta-{n}" in shown] == ["c", "d"]


KEYS = ["a", "b/", "b/1", "b/2/x", "b0", "c<&>\r"]


def test_listings(api, bucket):
    for key in KEYS:
        api.swift("PUT", f"/{bucket}/{quote(key)}", b"x", expect=201)
    expected = {
        "": KEYS,
        "reverse=on&limit=2": [KEYS[5], "b0"],
        "delimiter=/": ["a", "b/", "b0", KEYS[5]],
        "delimiter=/&marker=b/": ["b0", KEYS[5]],
        "delimiter=/&reverse=on&marker=b0": ["b/", "a"],
        "delimiter=/&reverse=on&marker=b/": ["a"],
        "delimiter=/&prefix=b/": ["b/", "b/1", "b/2/"],
        "marker=a&end_marker=b0": ["b/", "b/1", "b/2/x"],
        "path=b": ["b/1"],
        "path=&reverse=on": [KEYS[5], "b0", "b/", "a"],
        "limit=0": [],
    }
    assert {query: names(api, f"/{bucket}?{query}") for query in expected} == expected
    document = api.swift("GET", f"/{bucket}", headers={"accept": "application/xml"}).body
    assert [one.text for one in ElementTree.fromstring(document).iter("name")] == KEYS
    assert api.swift("GET", f"/{bucket}?prefix=b/2").body == b"b/2/x\n"
    api.swift("GET", f"/{bucket}?limit=10001", expect=412)


def test_post_makes_a_version_that_keeps_what_swift_cannot_set(api, s3, versioned):
    first = s3.put_object(
        Bucket=versioned, Key="k", Body=b"data", Tagging="team=red", ContentType="text/csv",
        Metadata={"old": "1"}, ServerSideEncryption="AES256", StorageClass="STANDARD_IA",
    )  # fmt: skip
    api.swift("POST", f"/{versioned}/k", headers={"x-object-meta-new": "2"}, expect=202)

    new, old = versions(versioned)
    assert (new.metadata, old.metadata, old.id.hex) == (
        {"new": "2"},
        {"old": "1"},
        first["VersionId"],
    )
    for column in ("etag", "tags", "headers", "storage_class"):
        assert getattr(new, column) == getattr(old, column)
    assert (new.encryption["mode"], read(s3, versioned, "k")) == ("AES256", b"data")


def test_deleting_what_is_absent_adds_no_marker(api, versioned):
    api.swift("DELETE", f"/{versioned}/absent", expect=404)
    api.swift("POST", f"/{versioned}/absent", expect=404)
    assert not versions(versioned)


def test_ranges_conditions_and_digests(api, bucket):
    path = f"/{bucket}/k"
    api.swift("PUT", path, b"0123456789", {"etag": "0" * 32}, expect=422)
    etag = api.swift("PUT", path, b"0123456789", expect=201)["etag"]
    api.swift("PUT", path, b"other", {"if-none-match": "*"}, expect=412)
    api.swift("GET", path, headers={"if-none-match": etag}, expect=304)
    api.swift("GET", path, headers={"range": "bytes=10-"}, expect=416)
    several = api.swift("GET", path, headers={"range": "bytes=0-1,-2"}, expect=206)
    assert b"bytes 8-9/10\r\n\r\n89\r\n" in several.body
    assert len(several.body) == int(several["content-length"])
    api.swift("COPY", path, headers={"destination": f"{bucket}/part", "range": "bytes=2-4"})
    assert api.swift("GET", f"/{bucket}/part").body == b"234"


def test_bulk_delete_authorizes_each_path(api, bucket):
    for key in ("a b", "kept"):
        api.swift("PUT", f"/{bucket}/{quote(key)}", expect=201)
    user = api.new_user(
        allow("s3:ListBucket"), allow("s3:DeleteObject", f"arn:aws:s3:::{bucket}/a*")
    )
    body = f"\ufeff/{bucket}/a%20b\r\n{bucket}/absent\r\n\r\n{bucket}/kept\r\n".encode()
    report = user.swift("POST", "?bulk-delete", body, {"accept": "application/json"}, expect=200)
    assert json.loads(report.body) == {
        "Number Deleted": 1,
        "Number Not Found": 1,
        "Response Status": "400 Bad Request",
        "Response Body": "",
        "Errors": [[f"{bucket}/kept", "403 Forbidden"]],
    }
    api.swift("POST", "?bulk-delete", f"{bucket}\n{bucket}/kept".encode(), expect=200)
    assert listing(api) == []


def test_quotas_and_rate_limits_apply(api, bucket):
    control.set_limits(control.get(bucket).id, {"quota_bytes": 5})
    api.swift("PUT", f"/{bucket}/k", b"123456", expect=413)
    control.set_limits(control.get(bucket).id, {"rate_limit": 1})
    assert any(api.swift("HEAD", f"/{bucket}").status == 429 for _ in range(200))


def test_requests_reach_the_access_log_without_their_signature(site, api, s3, bucket):
    logs = api.new_bucket()
    run_json("access_log", "enable", bucket, f"{logs}/log/")
    api.swift("POST", headers={"x-account-meta-temp-url-key": "secret"}, expect=204)
    site.swift("PUT", temp_url(api, "PUT", f"/{bucket}/k", "secret"), b"data", expect=201)
    bridge.run(site.store.access_logs.flush(30))
    [key] = [one["Key"] for one in s3.list_objects_v2(Bucket=logs)["Contents"]]
    fields = shlex.split(read(s3, logs, key).decode())
    assert {"SWIFT.PUT.OBJECT", api.user.arn, "201"} <= set(fields)
    assert "temp_url_sig=XXXX&" in " ".join(fields)


def test_cors_follows_the_containers_metadata(site, api, bucket):
    origin = {"origin": "https://app.example", "access-control-request-method": "PUT"}
    site.swift("OPTIONS", f"{api.swift_account}/{bucket}/k", headers=origin, expect=401)
    allowed = {"x-container-meta-access-control-allow-origin": origin["origin"]}
    api.swift("POST", f"/{bucket}", headers=allowed, expect=204)
    for response in (
        site.swift("OPTIONS", f"{api.swift_account}/{bucket}/k", headers=origin, expect=200),
        api.swift("GET", f"/{bucket}", headers=origin),
    ):
        assert response["access-control-allow-origin"] == origin["origin"]
