"""Object lock, and every path that could remove a locked version."""

import json
from datetime import timedelta

import pytest
from django.core.management.base import CommandError
from django.db import DatabaseError, transaction

from buckets.configuration.object_lock import DefaultRetention
from objects.metadata.commits import Row
from objects.metadata.found import Question
from objects.models import Version
from objects.values.lock_state import BYPASS, parse_date
from objstore_core.base import clock
from objstore_core.base.io import bridge
from objstore_core.base.names import random_hex
from objstore_features.replication.models import Link, Transfer
from tests.support.commands import run_json
from tests.support.in_process.boto import boto_client, read, refused, upload_parts
from tests.support.in_process.logins import logged_in
from tests.support.in_process.replicating import DELETES, link, run
from tests.support.work import perform
from workers.handlers.versions.lifecycle import lifecycle


def in_days(days):
    return clock.now().replace(microsecond=0) + timedelta(days=days)


def retained(mode, days=2):
    return {"ObjectLockMode": mode, "ObjectLockRetainUntilDate": in_days(days)}


RETENTION = "<Mode>{}</Mode><RetainUntilDate>{}</RetainUntilDate>"
HELD = {"ObjectLockLegalHoldStatus": "ON"}
LOCKS = {
    "governance": lambda: retained("GOVERNANCE"),
    "compliance": lambda: retained("COMPLIANCE"),
    "legal hold": lambda: HELD,
}


def new_locked_bucket(s3):
    name = f"locked-{random_hex(12)}"
    s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    return name


@pytest.fixture
def locked(s3):
    return new_locked_bucket(s3)


def put(s3, bucket, key="k", **lock):
    version = s3.put_object(Bucket=bucket, Key=key, Body=b"kept", **lock)["VersionId"]
    return {"Bucket": bucket, "Key": key, "VersionId": version}


def retain(s3, where, mode, days, **bypass):
    retention = {"Mode": mode, "RetainUntilDate": in_days(days)} if mode else {}
    s3.put_object_retention(**where, Retention=retention, **bypass)


def set_default(s3, bucket, **retention):
    configuration = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": retention}}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=configuration)
    return configuration


def versions(bucket):
    return Version.objects.filter(bucket__name=bucket).order_by("key", "rank")


@pytest.mark.parametrize("kind", LOCKS)
def test_no_path_removes_a_locked_version(api, operator, s3, locked, kind):
    where, free = put(s3, locked, **LOCKS[kind]()), put(s3, locked, "free")
    version_id = where["VersionId"]
    with refused("AccessDenied", "object lock"):
        s3.delete_object(**where)
    listed = [{"Key": one["Key"], "VersionId": one["VersionId"]} for one in (where, free)]
    report = s3.delete_objects(Bucket=locked, Delete={"Objects": listed})
    assert [one["Key"] for one in report["Errors"] + report["Deleted"]] == ["k", "free"]
    api.delete(f"buckets/{locked}/objects/k", versionId=version_id, expect=403)
    for dry_run in (True, False):
        item = {"bucket": locked, "key": "k", "version_id": version_id}
        body = {"operation": "delete", "operations": [item], "options": {"dry_run": dry_run}}
        assert api.post("batch", body).json()["results"][0]["status"] == "failed"
    body = {
        "operation": "move",
        "operations": [{"bucket": locked, "key": "k", "dest_key": "moved"}],
    }
    assert api.post("batch", body).json()["results"][0]["status"] == "succeeded"

    rule = {"expiration_days": 1, "noncurrent_days": 1}
    api.put(f"buckets/{locked}/lifecycle", {"rules": [rule]}, expect=200)
    versions(locked).update(last_modified=in_days(-9))
    for _ in range(3):
        versions(locked).filter(is_latest=False).update(superseded_at=in_days(-9))
        perform(lifecycle)
    assert not versions(locked).filter(key="moved", is_marker=False).exists()

    with refused("BucketNotEmpty"):
        s3.delete_bucket(Bucket=locked)
    with refused("InvalidBucketState"):
        s3.put_bucket_versioning(Bucket=locked, VersioningConfiguration={"Status": "Suspended"})
    operator.delete(f"tenants/{api.tenant.name}", expect=409)
    with pytest.raises(DatabaseError, match="locked"), transaction.atomic():
        versions(locked).delete()
    assert read(s3, locked, "k", VersionId=version_id) == b"kept"


def test_only_governance_yields_to_the_bypass_and_only_with_the_right(api, s3, locked):
    bypass = {"BypassGovernanceRetention": True}
    deny = {"Effect": "Allow", "NotAction": "s3:BypassGovernanceRetention", "Resource": "*"}
    unprivileged = boto_client(api.new_user(deny))
    for lock in (retained("COMPLIANCE"), retained("GOVERNANCE") | HELD):
        with refused("AccessDenied"):
            s3.delete_object(**put(s3, locked, **lock), **bypass)
    governed = [put(s3, locked, "g", **retained("GOVERNANCE")) for _ in range(3)]
    many = {"Objects": [{"Key": "g", "VersionId": governed[1]["VersionId"]}]}
    with refused("AccessDenied"):
        unprivileged.delete_object(**governed[0], **bypass)
    assert unprivileged.delete_objects(Bucket=locked, Delete=many, **bypass)["Errors"]

    s3.delete_object(**governed[0], **bypass)
    s3.delete_objects(Bucket=locked, Delete=many, **bypass)
    path, version_id = f"buckets/{locked}/objects/g", governed[2]["VersionId"]
    api.delete(path, versionId=version_id, headers={BYPASS: "true"}, expect=204)
    assert not versions(locked).filter(key="g").exists()


@pytest.mark.parametrize("mode", ["GOVERNANCE", "COMPLIANCE"])
def test_a_retention_can_be_extended_but_weakened_only_under_governance(s3, locked, mode):
    other = "COMPLIANCE" if mode == "GOVERNANCE" else "GOVERNANCE"
    for change in ((mode, 1), (other, 9), (None, 0)):
        where = put(s3, locked, **retained(mode))
        retain(s3, where, mode, 5)
        s3.put_object_retention(**where, Retention=s3.get_object_retention(**where)["Retention"])
        with refused("AccessDenied"):
            retain(s3, where, *change)
        if mode == "COMPLIANCE":
            with refused("AccessDenied"):
                retain(s3, where, *change, BypassGovernanceRetention=True)
        else:
            retain(s3, where, *change, BypassGovernanceRetention=True)
        expected = mode if mode == "COMPLIANCE" else change[0]
        assert s3.head_object(**where).get("ObjectLockMode") == expected


def test_a_refusal_leaves_the_rest_of_its_commit_batch_alone(site, s3, locked):
    names = ("governed", "bypassed", "after bypass", "free")
    ids = [put(s3, locked, name, **retained("GOVERNANCE"))["VersionId"] for name in names[:3]]
    ids.append(put(s3, locked, "free")["VersionId"])
    found = bridge.run(site.store.look(Question(None, locked)))

    def row(kind, index, **body):
        where = {"bucket_id": found.bucket.id, "key": names[index], "version_id": ids[index]}
        return Row(kind, found, names[index], where | body)

    remove = {"set": {"lock_mode": None, "lock_until": None}}
    rows = [row("amend", 0, **remove), row("amend", 1, **remove, bypass=True)]
    rows += [row("delete_version", 2), row("delete_version", 3)]
    outcomes = bridge.run(site.store.commits._transact("commit", rows))
    assert [one.outcome for one in outcomes] == ["locked", "done", "locked", "done"]


def test_the_default_retention_covers_every_new_version_but_no_marker(api, s3, locked):
    configuration = set_default(s3, locked, Mode="GOVERNANCE", Days=3)
    assert (
        s3.get_object_lock_configuration(Bucket=locked)["ObjectLockConfiguration"] == configuration
    )
    first = put(s3, locked, "put")
    s3.copy_object(Bucket=locked, Key="copy", CopySource=f"{locked}/put")
    upload_parts(s3, locked, "parts", [b"x"], HELD)
    api.put(f"buckets/{locked}/objects/rest", b"x", expect=200)
    marker = s3.delete_object(Bucket=locked, Key="put")["VersionId"]
    s3.delete_object(Bucket=locked, Key="put", VersionId=marker)
    put(s3, locked, "put")
    api.post(f"buckets/{locked}/versions/restore", {"key": "put", "version_id": first["VersionId"]})

    assert versions(locked).count() == 6
    for version in versions(locked):
        assert (version.lock_mode, version.lock_hold) == ("GOVERNANCE", version.key == "parts")
        assert abs(version.lock_until - in_days(3)) < timedelta(minutes=5)
    own = retained("COMPLIANCE", 1)
    assert own.items() <= s3.head_object(**put(s3, locked, **own)).items()


def test_years_are_calendar_years():
    until = DefaultRetention("GOVERNANCE", years=1).until(parse_date("2028-02-29T12:00:00"))
    assert until == parse_date("2029-03-01T12:00:00Z")


def test_an_expired_retention_and_a_removed_hold_free_the_version(s3, locked):
    where = put(s3, locked, **HELD)
    versions(locked).update(lock_mode="COMPLIANCE", lock_until=in_days(-1))
    s3.put_object_legal_hold(**where, LegalHold={"Status": "OFF"})
    assert s3.get_object_legal_hold(**where)["LegalHold"] == {"Status": "OFF"}
    s3.delete_object(**where)
    assert not versions(locked).exists()


@pytest.mark.parametrize(
    ("target", "body", "code"),
    [
        ("?object-lock", "<ObjectLockEnabled>Disabled</ObjectLockEnabled>", "MalformedXML"),
        ("?object-lock", "<Days>1</Days><Years>1</Years>", "MalformedXML"),
        ("?object-lock", "<Days>0</Days>", "InvalidRetentionPeriod"),
        ("?object-lock", "<Years>101</Years>", "InvalidRetentionPeriod"),
        ("/k?retention", "<Mode>GOVERNANCE</Mode>", "MalformedXML"),
        ("/k?retention", RETENTION.format("governance", "2140-01-01"), "MalformedXML"),
        ("/k?retention", RETENTION.format("GOVERNANCE", "2001-01-01"), "InvalidArgument"),
        (
            "/k?retention",
            RETENTION.format("GOVERNANCE", "9999-12-31T23:00-09:00"),
            "InvalidArgument",
        ),
        ("/k?legal-hold", "<Status>on</Status>", "MalformedXML"),
        ("/absent?legal-hold", "<Status>ON</Status>", "NoSuchKey"),
    ],
)
def test_bad_documents_change_nothing(api, s3, locked, target, body, code):
    put(s3, locked)
    if body.startswith(("<Days", "<Years")):
        rule = f"<DefaultRetention><Mode>GOVERNANCE</Mode>{body}</DefaultRetention>"
        body = f"<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>{rule}</Rule>"
    roots = {"object-lock": "ObjectLockConfiguration", "retention": "Retention"}
    root = roots.get(target.partition("?")[2], "LegalHold")
    answer = api.s3("PUT", f"/{locked}{target}", f"<{root}>{body}</{root}>".encode())
    assert f"<Code>{code}<".encode() in answer.body
    assert list(versions(locked).values_list("lock_mode", "lock_hold")) == [(None, False)]
    assert api.get(f"buckets/{locked}/object-lock").json()["mode"] is None


def test_xml_without_a_namespace_and_dates_with_an_offset_are_accepted(api, s3, locked):
    put(s3, locked)
    until = "<RetainUntilDate>2140-01-01T02:00:00.123456+02:00</RetainUntilDate>"
    body = f"<Retention><Mode>GOVERNANCE</Mode>{until}</Retention>"
    assert api.s3("PUT", f"/{locked}/k?retention", body.encode()).status == 200
    shown = api.s3("HEAD", f"/{locked}/k")["x-amz-object-lock-retain-until-date"]
    assert shown == "2140-01-01T00:00:00.123Z"


def test_locks_need_a_bucket_with_object_lock(api, s3, bucket):
    with refused("InvalidRequest"):
        put(s3, bucket, **HELD)
    with refused("InvalidBucketState"):
        set_default(s3, bucket, Mode="GOVERNANCE", Days=1)
    with pytest.raises(CommandError, match="needs --object-lock"):
        run_json("bucket", "set", bucket, "--ack=strict", "--default-retention=governance:1d")
    shown = run_json(
        "bucket", "set", bucket, "--object-lock", "--default-retention=Governance:2 days"
    )
    assert (shown["default_retention"], shown["ack"]) == ("governance:2d", "fast")
    assert s3.head_object(**put(s3, bucket))["ObjectLockMode"] == "GOVERNANCE"
    api.put(f"buckets/{bucket}/object-lock", {"enabled": False}, expect=409)


def test_setting_and_reading_locks_are_rights_of_their_own(api, s3, locked):
    allow = {"Effect": "Allow", "Action": ["s3:PutObject", "s3:GetObject"], "Resource": "*"}
    writer = boto_client(api.new_user(allow))
    for lock in (HELD, retained("COMPLIANCE")):
        with refused("AccessDenied"):
            put(writer, locked, **lock)
    put(s3, locked, **HELD, **retained("GOVERNANCE"))
    assert not [n for n in writer.head_object(Bucket=locked, Key="k") if "ObjectLock" in n]


def test_a_policy_can_limit_the_retention_period(s3, locked):
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObjectRetention"}
    deny["Resource"] = f"arn:aws:s3:::{locked}/*"
    deny["Condition"] = {"NumericGreaterThan": {"s3:object-lock-remaining-retention-days": 10}}
    s3.put_bucket_policy(Bucket=locked, Policy=json.dumps({"Statement": [deny]}))
    where = put(s3, locked, **retained("GOVERNANCE", 5))
    retain(s3, where, "GOVERNANCE", 10)
    with refused("AccessDenied"):
        retain(s3, where, "GOVERNANCE", 11)
    with refused("AccessDenied"):
        put(s3, locked, **retained("GOVERNANCE", 11))


def test_replication_carries_locks_and_never_weakens_them(api, s3, locked, versioned):
    target = new_locked_bucket(s3)
    link(api, locked, (versioned, {}), expect=400)
    link(api, locked, (target, DELETES))
    where = put(s3, locked, **retained("GOVERNANCE"), **HELD)

    def replica():
        run(locked)
        version = versions(target).get()
        return (
            version.lock_mode,
            round((version.lock_until - clock.now()) / timedelta(1)),
            version.lock_hold,
        )

    assert replica() == ("GOVERNANCE", 2, True)
    retain(s3, where, "GOVERNANCE", 5)
    s3.put_object_legal_hold(**where, LegalHold={"Status": "OFF"})
    assert replica() == ("GOVERNANCE", 5, False)

    s3.put_object_legal_hold(Bucket=target, Key="k", LegalHold={"Status": "ON"})
    retain(s3, where, "GOVERNANCE", 1, BypassGovernanceRetention=True)
    assert replica() == ("GOVERNANCE", 5, True)
    s3.delete_object(**where, BypassGovernanceRetention=True)
    assert replica() == ("GOVERNANCE", 5, True)
    assert "object lock" in Transfer.objects.get().last_error
    Link.objects.all().delete()


@pytest.mark.parametrize(
    ("own", "sent", "expected"),
    [
        (("GOVERNANCE", 9), ("COMPLIANCE", 1), ("GOVERNANCE", 9)),
        (("COMPLIANCE", 1), ("GOVERNANCE", 9), ("COMPLIANCE", 1)),
        (("GOVERNANCE", 1), ("COMPLIANCE", 9), ("COMPLIANCE", 9)),
    ],
)
def test_a_replica_never_gets_a_retention_that_nobody_set(api, s3, locked, own, sent, expected):
    target = new_locked_bucket(s3)
    link(api, locked, (target, {}))
    where = put(s3, locked)
    run(locked)
    retain(s3, {"Bucket": target, "Key": "k"}, *own)
    retain(s3, where, *sent)
    run(locked)
    Link.objects.all().delete()
    version = versions(target).get()
    assert (version.lock_mode, round((version.lock_until - clock.now()) / timedelta(1))) == expected


def test_a_resumable_upload_takes_the_lock_headers(api, s3, locked, bucket):
    hold, new = {"x-amz-object-lock-legal-hold": "ON"}, {"key": "k", "total_size": 1}
    api.post("uploads", new | {"bucket": bucket}, headers=hold, expect=400)
    upload = api.post("uploads", new | {"bucket": locked}, headers=hold).json()["upload_id"]
    api.put(f"uploads/{upload}/parts/1", b"x", expect=204)
    api.post(f"uploads/{upload}/complete", {}, expect=200)
    assert versions(locked).get().lock_hold


def test_rest_the_dashboard_and_the_command_show_the_same_lock(api, s3, locked):
    put(s3, locked)
    ui, page = logged_in(api), f"/ui/buckets/{locked}/object/"
    ui.post(f"{page}lock/?key=k", {"mode": "GOVERNANCE", "until": "2140-01-01"})
    assert run_json("lock", "hold", locked, "k")["retain_until"] == "2140-01-01T23:59:59+00:00"
    assert api.get(f"buckets/{locked}/object-legal-hold/k").json() == {"legal_hold": True}
    assert "before 2140-01-01 23:59 UTC" in ui.get(page, {"key": "k"}).text

    path, none = f"buckets/{locked}/object-retention/k", {"mode": None, "retain_until": None}
    api.put(path, none, expect=403)
    with pytest.raises(CommandError, match="object lock"):
        run_json("lock", "release", locked, "k")
    run_json("lock", "release", locked, "k", "--bypass-governance")
    api.put(f"buckets/{locked}/object-legal-hold/k", {"legal_hold": False}, expect=200)
    assert api.get(path).json() == none
    assert not run_json("lock", "show", locked, "k")["legal_hold"]
