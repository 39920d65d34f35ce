"""MinIO's routes, headers and parameters are served or refused with 501."""

import pytest
import requests

from tests.objstore_api.s3.minio.bucket_policies import allow

PROBES = ["live", "ready", "cluster", "cluster/read"]


def keys(s3, bucket):
    return [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


def test_probes_answer_without_a_signature(account, mc):
    for probe in PROBES:
        url = f"{account.endpoint}/minio/health/{probe}"
        assert requests.get(url, timeout=30).status_code == 200
        assert requests.head(url, timeout=30).status_code == 200
    assert mc.json("ready", "ours")[0]["healthy"]
    assert mc.attempt("ping", "-c", "1", "ours").returncode == 0


def test_the_only_host_may_not_be_taken_down(account):
    url = f"{account.endpoint}/minio/health/cluster?maintenance=true"
    assert requests.get(url, timeout=30).status_code == 412


def test_a_bucket_named_minio_keeps_its_other_keys(account, s3):
    s3.create_bucket(Bucket="minio")
    names = ["admin/notes", "health/live", "health/other", "v2/metrics/cluster"]
    for name in names:
        s3.put_object(Bucket="minio", Key=name, Body=name)
        assert s3.get_object(Bucket="minio", Key=name)["Body"].read() == name.encode()
    url = s3.generate_presigned_url("get_object", {"Bucket": "minio", "Key": "health/live"})
    assert requests.get(url, timeout=30).text == "health/live"

    assert account.raw()("PUT", "/minio/admin/v3/no-such-call", body=b"x").status == 501
    assert requests.get(f"{account.endpoint}/minio/v2/metrics/node", timeout=30).status_code == 501
    assert keys(s3, "minio") == names
    for name in names:
        s3.delete_object(Bucket="minio", Key=name)
    s3.delete_bucket(Bucket="minio")


@pytest.mark.parametrize(
    ("method", "path", "headers"),
    [
        ("GET", "?replication-metrics=2", {}),
        ("GET", "?replication-reset-status=", {}),
        ("PUT", "?replication-reset=", {}),
        ("GET", "/kept?lambdaArn=arn%3Aminio", {}),
        ("GET", "/kept?X-Minio-Extract=true", {}),
        ("GET", "?list-type=2&prefix=kept%2F", {"x-minio-extract": "true"}),
        ("DELETE", "/kept", {"x-minio-force-delete": "true"}),
        ("PUT", "/new", {"x-minio-source-mtime": "2020-01-01T00:00:00Z"}),
        ("POST", "/new?uploads=", {"x-amz-meta-snowball-auto-extract": "true"}),
        ("GET", "?events=s3%3AReplication%3A%2A", {}),
    ],
)
def test_what_is_not_served_is_refused(account, s3, bucket, method, path, headers):
    s3.put_object(Bucket=bucket, Key="kept", Body=b"x")

    assert account.raw()(method, f"/{bucket}{path}", headers=headers).status == 501
    assert keys(s3, bucket) == ["kept"]


@pytest.mark.parametrize(
    "command",
    [
        "version enable --excluded-prefixes tmp/",
        "version enable --exclude-folders",
        "ilm rule add --expire-days 3 --expire-all-object-versions",
    ],
)
def test_settings_that_only_minio_has_are_refused(mc, s3, bucket, command):
    done = mc.attempt(*command.split(), f"ours/{bucket}")

    assert "not implemented" in done.stdout + done.stderr
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)


def test_a_fan_out_form_is_refused(account, s3, bucket):
    form = s3.generate_presigned_post(bucket, "a")
    fields = form["fields"] | {"x-minio-fanout-list": '{"key": "b"}'}

    assert requests.post(form["url"], fields, files={"file": b"x"}, timeout=30).status_code == 501
    assert keys(s3, bucket) == []


def test_find_matches_tags_and_metadata(account, mc, minio_py, s3, bucket):
    s3.put_object(Bucket=bucket, Key="plain", Body=b"")
    metadata = {"colour": "<red>&", "not$xml": "left out"}
    s3.put_object(Bucket=bucket, Key="a b", Body=b"", Metadata=metadata, Tagging="kind=in%20voice")

    for option in (["--tags", "kind=in voice"], ["--metadata", "X-Amz-Meta-Colour=red"]):
        assert mc.run("find", f"ours/{bucket}", *option).splitlines() == [f"ours/{bucket}/a b"]
    listed = minio_py.list_objects(bucket, include_user_meta=True)
    assert next(listed).metadata["X-Amz-Meta-Colour"] == "<red>&"
    assert b"kind=in+voice" in account.raw()("GET", f"/{bucket}?versions=&metadata=true").body


def test_a_listing_shows_no_metadata_that_may_not_be_read(account, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"", Metadata={"a": "hidden"}, Tagging="b=hidden")
    allow(s3, bucket, "s3:ListBucket")

    listing = requests.get(f"{account.endpoint}/{bucket}?list-type=2&metadata=true", timeout=30)

    assert "<Key>k</Key>" in listing.text
    assert "hidden" not in listing.text


FORCE = {"x-minio-force-delete": "true"}


def test_a_forced_delete_removes_versions_markers_and_uploads(account, mc, s3, bucket):
    s3.put_object(Bucket=bucket, Key="null", Body=b"x")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    s3.delete_object(Bucket=bucket, Key="k")
    s3.create_multipart_upload(Bucket=bucket, Key="open")

    assert account.raw()("DELETE", f"/{bucket}", headers=FORCE).status == 204

    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="k", Body=b"x")
    mc.run("rb", "--force", f"ours/{bucket}")
    assert account.raw()("HEAD", f"/{bucket}").status == 404


@pytest.mark.parametrize("denied", ["s3:DeleteBucket", "s3:ForceDeleteBucket", "s3:DeleteObject"])
def test_a_forced_delete_obeys_a_deny(account, s3, bucket, denied):
    s3.put_object(Bucket=bucket, Key="kept", Body=b"x")
    allow(s3, bucket, denied, effect="Deny")

    assert account.raw()("DELETE", f"/{bucket}", headers=FORCE).status == 403
    assert keys(s3, bucket) == ["kept"]


def test_a_bucket_with_object_lock_is_not_deleted_by_force(account, s3, bucket):
    locked = f"{bucket}-locked"
    s3.create_bucket(Bucket=locked, ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket=locked, Key="kept", Body=b"x")

    assert account.raw()("DELETE", f"/{locked}", headers=FORCE).status == 409
    assert keys(s3, locked) == ["kept"]
