"""Inventory reports: their configuration on each API, and the files that the job writes."""

import base64
import csv
import gzip
import hashlib
import io
import json
from datetime import UTC, datetime, timedelta
from urllib.parse import unquote

import pyarrow.parquet
import pytest

from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from objstore_features.inventory import run, scan, schedule
from objstore_features.inventory.configuration import OPTIONAL_FIELDS
from objstore_features.inventory.models import InventoryReport
from tests.objstore_api.operation_cases import UNTIL
from tests.support.commands import run_json
from tests.support.in_process.aws import allow
from tests.support.in_process.boto import boto_client, read, refused, upload_parts
from tests.support.in_process.logins import logged_in
from tests.support.work import Claim, perform
from workers.handlers.versions.inventory import inventory

KEYS = ["=1+1", "a b", "a+b%20", 'q"uote,\nline', "ü/✓"]


@pytest.fixture
def target(api):
    return api.new_bucket()


def configuration(target, report_id="r", destination=None, **more):
    place = {"Bucket": f"arn:aws:s3:::{target}", "Format": "CSV", **(destination or {})}
    return {
        "Id": report_id,
        "IsEnabled": True,
        "IncludedObjectVersions": "Current",
        "Schedule": {"Frequency": "Daily"},
        "Destination": {"S3BucketDestination": place},
        **more,
    }


def configure(s3, bucket, wanted):
    s3.put_bucket_inventory_configuration(
        Bucket=bucket, Id=wanted["Id"], InventoryConfiguration=wanted
    )


def statement(target, **more):
    return {
        "Effect": "Allow",
        "Principal": {"Service": "s3.amazonaws.com"},
        "Action": "s3:PutObject",
        "Resource": f"arn:aws:s3:::{target}/*",
        **more,
    }


def set_policy(api, target, *statements):
    api.put(f"buckets/{target}/policy", {"Statement": list(statements)}, expect=200)


def row_of(bucket):
    return InventoryReport.objects.get(bucket__name=bucket)


def write_report(bucket):
    perform(inventory, row_of(bucket).id)


def manifest_and_files(s3, bucket, target):
    key = row_of(bucket).last_manifest
    text = read(s3, target, key)
    assert (
        read(s3, target, key.replace(".json", ".checksum")).decode()
        == hashlib.md5(text).hexdigest()
    )
    manifest = json.loads(text)
    files = [read(s3, target, one["key"]) for one in manifest["files"]]
    assert [(len(one), hashlib.md5(one).hexdigest()) for one in files] == [
        (one["size"], one["MD5checksum"]) for one in manifest["files"]
    ]
    return manifest, files


def csv_rows(s3, bucket, target):
    manifest, files = manifest_and_files(s3, bucket, target)
    lines = b"".join(map(gzip.decompress, files)).decode().splitlines()
    return list(csv.DictReader(lines, manifest["fileSchema"].split(", ")))


def test_a_configuration_is_returned_as_it_was_sent(api, s3, bucket, target):
    place = {"AccountId": api.tenant.account_id, "Prefix": "p/", "Encryption": {"SSES3": {}}}
    full = configuration(
        target, "full", place, Filter={"Prefix": "a&b"}, OptionalFields=["ETag", "Size"]
    )
    for wanted in (full, configuration(target, "bare")):
        configure(s3, bucket, wanted)
        stored = s3.get_bucket_inventory_configuration(Bucket=bucket, Id=wanted["Id"])
        assert stored["InventoryConfiguration"] == wanted

    s3.delete_bucket_inventory_configuration(Bucket=bucket, Id="bare")

    listed = s3.list_bucket_inventory_configurations(Bucket=bucket)
    assert (listed["InventoryConfigurationList"], listed["IsTruncated"]) == ([full], False)
    through_rest = api.get(f"buckets/{bucket}/inventory").json()
    before = row_of(bucket).id
    assert api.put(f"buckets/{bucket}/inventory", through_rest).json() == through_rest
    assert row_of(bucket).id == before
    s3.delete_bucket(Bucket=bucket)
    perform(inventory, before)
    assert not InventoryReport.objects.filter(pk=before).exists()


def test_configurations_are_listed_in_pages_of_100(api, s3, bucket, target):
    reports = [
        {"id": f"{n:03}", "destination_bucket": target, "enabled": False} for n in range(101)
    ]
    api.put(f"buckets/{bucket}/inventory", {"reports": reports}, expect=200)

    first = s3.list_bucket_inventory_configurations(Bucket=bucket)
    last = s3.list_bucket_inventory_configurations(
        Bucket=bucket, ContinuationToken=first["NextContinuationToken"]
    )

    assert (len(first["InventoryConfigurationList"]), last["IsTruncated"]) == (100, False)
    assert [one["Id"] for one in last["InventoryConfigurationList"]] == ["100"]


@pytest.mark.parametrize(
    ("wrong", "code"),
    [
        ({"report_id": "a/b"}, "InvalidArgument"),
        ({"OptionalFields": ["Colour"]}, "InvalidArgument"),
        ({"Schedule": {"Frequency": "Hourly"}}, "InvalidArgument"),
        ({"destination": {"Format": "ORC"}}, "NotImplemented"),
        ({"destination": {"Bucket": "arn:aws:s3:::absent"}}, "InvalidS3DestinationBucket"),
        ({"destination": {"AccountId": "123456789012"}}, "InvalidS3DestinationBucket"),
        ({"destination": {"Encryption": {"SSEKMS": {"KeyId": "no"}}}}, "KMS.NotFoundException"),
    ],
)
def test_a_wrong_configuration_changes_nothing(s3, bucket, target, wrong, code):
    with refused(code):
        configure(s3, bucket, configuration(target, **wrong))
    assert not InventoryReport.objects.filter(bucket__name=bucket).exists()


def test_a_policy_can_restrict_the_fields(api, bucket, target):
    only_size = {"ForAllValues:StringEquals": {"s3:InventoryAccessibleOptionalFields": "Size"}}
    s3 = boto_client(api.new_user(allow("s3:PutInventoryConfiguration", Condition=only_size)))

    configure(s3, bucket, configuration(target, OptionalFields=["Size"]))
    with refused("AccessDenied"):
        configure(s3, bucket, configuration(target, OptionalFields=["Size", "ObjectOwner"]))


def test_a_csv_report_lists_the_current_objects_below_its_prefix(api, s3, versioned, target):
    for key in [*(f"in/{key}" for key in KEYS), "in/deleted", "in", "out/side", "in/a b"]:
        s3.put_object(Bucket=versioned, Key=key, Body=key.encode())
    s3.delete_object(Bucket=versioned, Key="in/deleted")
    run_json("inventory", "add", versioned, "r", f"s3://{target}/inv/", "--prefix", "in/")

    write_report(versioned)

    rows = csv_rows(s3, versioned, target)
    listed = s3.list_objects_v2(Bucket=versioned, Prefix="in/")["Contents"]
    assert [
        (unquote(row["Key"]), int(row["Size"]), f'"{row["ETag"]}"', row["StorageClass"])
        for row in rows
    ] == [(one["Key"], one["Size"], one["ETag"], "STANDARD") for one in listed]
    assert datetime.fromisoformat(rows[0]["LastModifiedDate"]) == listed[0]["LastModified"]
    [status] = run_json("inventory", "list", versioned)
    assert status["last_rows"] == len(KEYS)
    assert status["last_manifest"].startswith(f"inv/{versioned}/r/20")
    [link] = s3.list_objects_v2(Bucket=target, Prefix=f"inv/{versioned}/r/hive/")["Contents"]
    assert read(s3, target, link["Key"]).startswith(
        f"s3://{target}/inv/{versioned}/r/data/".encode()
    )


def test_a_parquet_report_has_every_field_of_every_version(api, s3, bucket, target, small_parts):
    s3.put_object(Bucket=bucket, Key="k", Body=b"old", ACL="public-read")
    api.put(f"buckets/{bucket}/versioning", {"enabled": True}, expect=200)
    api.put(f"buckets/{bucket}/object-lock", {"enabled": True}, expect=200)
    api.put(f"buckets/{bucket}/lifecycle", {"rules": [{"expiration_days": 1}]}, expect=200)
    s3.delete_object(Bucket=bucket, Key="k")
    locked = s3.put_object(
        Bucket=bucket,
        Key="l",
        ServerSideEncryption="AES256",
        ChecksumAlgorithm="SHA256",
        ObjectLockMode="GOVERNANCE",
        ObjectLockRetainUntilDate=UNTIL,
        ObjectLockLegalHoldStatus="ON",
    )
    upload_parts(s3, bucket, "m", [b"1", b"2"])
    run_json("inventory", "add", bucket, "r", target, "--all-versions", "--parquet", "--fields=all")

    write_report(bucket)

    manifest, [file] = manifest_and_files(s3, bucket, target)
    marker, old, held, parts = pyarrow.parquet.read_table(io.BytesIO(file)).to_pylist()
    assert len(old) == 5 + len(OPTIONAL_FIELDS)
    assert all(f" {name}" in manifest["fileSchema"] for name in old)
    assert (marker["is_delete_marker"], marker["is_latest"], marker["size"]) == (True, True, None)
    assert (old["version_id"], old["size"], old["encryption_status"]) == (None, 3, "NOT-SSE")
    assert (old["object_owner"], old["lifecycle_expiration_date"]) == (
        api.tenant.canonical_id,
        None,
    )
    grants = json.loads(base64.b64decode(old["object_access_control_list"]))["grants"]
    assert {(one["type"], one["permission"]) for one in grants} == {
        ("CanonicalUser", "FULL_CONTROL"),
        ("Group", "READ"),
    }
    assert held.items() >= {
        "version_id": locked["VersionId"],
        "e_tag": locked["ETag"].strip('"'),
        "encryption_status": "SSE-S3",
        "checksum_algorithm": "SHA256",
        "object_lock_mode": "GOVERNANCE",
        "object_lock_retain_until_date": datetime.fromisoformat(UNTIL),
        "object_lock_legal_hold_status": "ON",
        "is_multipart_uploaded": False,
    }.items()  # fmt: skip
    assert held["lifecycle_expiration_date"] > held["last_modified_date"] + timedelta(hours=23)
    assert parts["is_multipart_uploaded"]


@pytest.mark.parametrize("versions", ["Current", "All"])
def test_a_run_resumes_after_any_file(api, s3, versioned, target, monkeypatch, versions):
    monkeypatch.setattr(scan, "PAGE_ROWS", 2)
    monkeypatch.setattr(run, "FILE_ROWS", 2)
    written = [(key, s3.put_object(Bucket=versioned, Key=key)["VersionId"]) for key in "aaabcdde"]
    set_policy(api, target, statement(target))
    configure(s3, versioned, configuration(target, IncludedObjectVersions=versions))
    subject, cursor = str(row_of(versioned).id), None

    while step := next(inventory(subject, cursor, Claim()), None):
        # This attempt writes a file too, but its step is lost.
        next(inventory(subject, cursor, Claim()))
        cursor = json.loads(json.dumps(step.cursor))

    rows = csv_rows(s3, versioned, target)
    if versions == "All":
        assert sorted((row["Key"], row["VersionId"]) for row in rows) == sorted(written)
    else:
        assert [row["Key"] for row in rows] == list("abcde")


def test_the_destinations_policy_decides(api, other, s3, bucket):
    target = other.new_bucket()
    configure(s3, bucket, configuration(target, destination={"Encryption": {"SSES3": {}}}))
    from_source = {
        "ArnLike": {"aws:SourceArn": f"arn:aws:s3:::{bucket}"},
        "StringEquals": {"s3:x-amz-acl": "bucket-owner-full-control"},
    }
    accepting = statement(target, Condition=from_source)
    denying = statement(
        target, Effect="Deny", Principal="*", Resource=f"arn:aws:s3:::{target}/*.gz"
    )
    for statements in ([statement(target)], [accepting, denying]):
        set_policy(other, target, *statements)
        with pytest.raises(NotYet):
            write_report(bucket)
        [status] = api.get(f"buckets/{bucket}/inventory/status").json()["results"]
        assert "must allow s3:PutObject" in status["last_error"]
    assert other.get(f"buckets/{target}/objects").json()["results"] == []

    set_policy(other, target, accepting)
    write_report(bucket)

    head = boto_client(other).head_object(Bucket=target, Key=row_of(bucket).last_manifest)
    assert (head["ServerSideEncryption"], row_of(bucket).last_error) == ("AES256", "")


def test_a_stranger_who_takes_the_destinations_name_gets_nothing(api, other, s3, bucket, target):
    configure(s3, bucket, configuration(target))
    api.delete(f"buckets/{target}", expect=204)
    other.put(f"buckets/{target}", expect=201)
    source = {"StringEquals": {"aws:SourceAccount": api.tenant.account_id}}
    set_policy(other, target, statement(target, Condition=source))

    with pytest.raises(NotYet, match="was deleted"):
        write_report(bucket)


def test_a_report_waits_for_room_in_the_destinations_quota(api, s3, bucket, target):
    s3.put_object(Bucket=bucket, Key="k")
    run_json("inventory", "add", bucket, "r", target)
    limits = f"buckets/{target}/limits"
    api.new_token(role="operator").patch(limits, {"quota_bytes": 1}, expect=200)

    with pytest.raises(NotYet, match="quota"):
        write_report(bucket)

    assert row_of(bucket).last_started is None


def test_reports_are_due_daily_or_on_sundays(api, bucket, target):
    reports = [
        {"id": "daily", "destination_bucket": target},
        {"id": "weekly", "destination_bucket": target, "frequency": "weekly"},
        {"id": "off", "destination_bucket": target, "enabled": False},
    ]
    api.put(f"buckets/{bucket}/inventory", {"reports": reports}, expect=200)
    rows, friday = (
        InventoryReport.objects.filter(bucket__name=bucket),
        datetime(2026, 3, 6, 23, tzinfo=UTC),
    )
    jobs = Job.objects.filter(family="inventory", subject__in=[str(row.id) for row in rows])
    assert jobs.count() == 2
    rows.update(last_started=friday)

    def due(hours):
        found = schedule.due(friday + timedelta(hours=hours)).filter(bucket__name=bucket)
        return sorted(found.values_list("name", flat=True))

    assert (due(0.5), due(24), due(25)) == ([], ["daily"], ["daily", "weekly"])
    jobs.filter(subject=str(rows.get(name="daily").id)).delete()
    jobs.update(cursor={"started_ms": 0})
    perform(inventory)
    assert [job.owed_again for job in jobs.all()] == [False, False]


def test_the_dashboard_adds_a_report_and_shows_its_last_run(api, bucket, target):
    browser, url = logged_in(api), f"/ui/buckets/{bucket}/inventory/"
    form = {"id": "r", "enabled": "on", "frequency": "Weekly", "versions": "All", "format": "CSV"}
    assert browser.get(f"{url}?rule=new").status_code == 200

    assert browser.post(f"{url}?rule=new", form | {"destination_bucket": target}).status_code == 302
    write_report(bucket)

    assert "0 rows" in browser.get(url).text
    etag = api.get(f"buckets/{bucket}/inventory")["ETag"]
    assert browser.post(url, {"remove": "0", "etag": etag}).status_code == 302
    api.get(f"buckets/{bucket}/inventory", expect=404)


@pytest.mark.parametrize("key", ["aws:ResourceAccount", "s3:ResourceAccount"])
def test_a_deny_can_name_the_destinations_account(api, s3, bucket, target, key):
    def deny(operator):
        condition = {operator: {key: api.tenant.account_id}}
        return statement(target, Effect="Deny", Condition=condition)

    configure(s3, bucket, configuration(target))
    set_policy(api, target, statement(target), deny("StringEquals"))
    with pytest.raises(NotYet):
        write_report(bucket)

    set_policy(api, target, statement(target), deny("StringNotEquals"))
    write_report(bucket)
    assert row_of(bucket).last_manifest


def test_accepting_a_source_ends_the_wait_of_its_report(api, s3, bucket, target):
    configure(s3, bucket, configuration(target))
    job = Job.objects.filter(family="inventory", subject=str(row_of(bucket).id))
    later = datetime.now(UTC) + timedelta(days=1)
    job.update(run_at=later)

    api.post(
        f"buckets/{target}/inventory-sources", {"source_bucket": bucket, "id": "r"}, expect=204
    )

    assert job.get().run_at < later


def test_no_manifest_is_written_while_one_of_them_is_denied(api, s3, bucket, target):
    configure(s3, bucket, configuration(target))
    deny = statement(target, Effect="Deny", Resource=f"arn:aws:s3:::{target}/*.checksum")
    set_policy(api, target, statement(target), deny)

    with pytest.raises(NotYet):
        write_report(bucket)

    assert s3.list_objects_v2(Bucket=target)["KeyCount"] == 0
