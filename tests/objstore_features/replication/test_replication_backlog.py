"""What is sent and what is not: rule edits, resyncs, deletes at the destination, and upgrades."""

from contextlib import closing
from datetime import timedelta

import pytest
from django.db import connection, transaction

from buckets import control
from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import REPLICATION_RESYNC, REPLICATION_VERIFY
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FeedCursor
from objstore_features.replication.errors import Refused
from objstore_features.replication.models import Link, Selection, Tombstone, Transfer
from objstore_features.replication.targets.local import LocalTarget
from objstore_features.replication.transfers import backlog, links
from tests.support.in_process.boto import read
from tests.support.in_process.replicating import DELETES, apply_lifecycle, link, run, versions
from workers.handlers.replicas.replication_resync import replication_resync

TAGGED = {"tags": {"t": "1"}}


@pytest.fixture
def target(api):
    yield api.new_bucket("Enabled")
    Link.objects.all().delete()


@pytest.fixture
def refused(monkeypatch):
    """The version ids that the destination refuses."""
    send, ids = LocalTarget.send, set()

    async def refusing(self, key, manifest, content):
        if manifest.identity.hex in ids:
            raise Refused("not this one")
        await send(self, key, manifest, content)

    monkeypatch.setattr(LocalTarget, "send", refusing)
    return ids


def put(s3, bucket, key="k", **options):
    return s3.put_object(Bucket=bucket, Key=key, Body=key.encode(), **options)["VersionId"]


def retag(s3, bucket, value, key="k"):
    s3.put_object_tagging(
        Bucket=bucket, Key=key, Tagging={"TagSet": [{"Key": "t", "Value": value}]}
    )


def column(bucket, name):
    return list(versions(bucket).values_list(name, flat=True))


def fail(bucket):
    for _ in range(backlog.FAILED_AFTER):
        run(bucket)


def lose_cursor():
    FeedCursor.objects.filter(name=backlog.CONSUMER).delete()


def verify(bucket, **options):
    one = Link.objects.get(bucket__name=bucket)
    links.verify(one, actor="test", **options)
    run(bucket)
    one.refresh_from_db()
    return one.report["problems"]


def test_a_marker_waits_for_a_refused_version_and_newer_data_does_not(
    api, s3, versioned, target, refused
):
    link(api, versioned, (target, DELETES))
    refused.add(put(s3, versioned))
    s3.delete_object(Bucket=versioned, Key="k")
    fail(versioned)
    assert (column(versioned, "replication"), column(target, "id")) == (["PENDING", "FAILED"], [])

    put(s3, versioned)
    run(versioned)
    assert column(target, "is_marker") == [False]
    refused.clear()
    run(versioned)
    assert column(target, "is_marker") == [False, True, False]


def test_a_retried_change_is_not_overtaken_by_later_ones_of_its_key(
    api, s3, versioned, target, refused
):
    link(api, versioned, (target, {}))
    refused.add(put(s3, versioned))
    put(s3, versioned)
    put(s3, versioned, "other")
    run(versioned)
    assert column(target, "key") == ["other"]

    refused.clear()
    run(versioned)
    assert column(target, "source_id") == column(versioned, "id")


def test_an_amendment_waits_for_its_version_however_often_that_fails(
    api, s3, versioned, target, refused
):
    link(api, versioned, (target, {}))
    refused.add(put(s3, versioned))
    fail(versioned)
    retag(s3, versioned, "1")
    run(versioned)
    assert Transfer.objects.get(action="amend").attempts == 0


def test_deleting_a_refused_version_releases_its_key(api, s3, versioned, target, refused):
    link(api, versioned, (target, {"delete_markers": True}))
    refused.add(version := put(s3, versioned))
    s3.delete_object(Bucket=versioned, Key="k")
    fail(versioned)
    s3.delete_object(Bucket=versioned, Key="k", VersionId=version)
    assert not Transfer.objects.exclude(retry_at=None).exists()


def test_a_marker_is_not_removed_before_the_version_that_it_hides(
    api, s3, versioned, target, refused
):
    link(api, versioned, (target, DELETES))
    version = put(s3, versioned)
    marker = s3.delete_object(Bucket=versioned, Key="k")["VersionId"]
    run(versioned)
    refused.add(version)
    for one in (version, marker):
        s3.delete_object(Bucket=versioned, Key="k", VersionId=one)
    fail(versioned)
    assert column(target, "is_marker") == [True, False]


@pytest.mark.parametrize("is_undeleted", [False, True])
def test_an_expired_marker_returns_when_its_version_arrives_late(
    api, s3, versioned, target, is_undeleted
):
    """As from an earlier release, or from a rule that gets `existing_objects` afterwards."""
    put(s3, versioned)
    link(api, versioned, (target, DELETES))
    marker = s3.delete_object(Bucket=versioned, Key="k")["VersionId"]
    run(versioned)
    apply_lifecycle(target, expire_delete_markers=True)
    assert column(target, "id") == []
    if is_undeleted:
        s3.delete_object(Bucket=versioned, Key="k", VersionId=marker)

    link(api, versioned, (target, DELETES | {"existing_objects": True}))
    run(versioned)
    assert column(target, "is_marker") == ([False] if is_undeleted else [True, False])


@pytest.mark.parametrize("cause", ["gap", "new link", "retag", "repeated put"])
def test_a_deleted_replica_stays_deleted_until_a_repair(api, s3, versioned, target, cause):
    rule = (target, {"existing_objects": True})
    link(api, versioned, rule)
    put(s3, versioned)
    queued = Transfer.objects.get()
    run(versioned)
    s3.delete_object(Bucket=target, Key="k", VersionId=column(target, "id")[0].hex)
    statements.changed("DELETE FROM listing_position")  # a week passes

    if cause == "gap":
        lose_cursor()
    elif cause == "new link":
        api.delete(f"buckets/{versioned}/replication", expect=204)
        link(api, versioned, rule)
    elif cause == "retag":
        retag(s3, versioned, "1")
    else:
        queued.save()
    run(versioned)
    assert (column(target, "id"), Transfer.objects.count()) == ([], 0)

    assert verify(versioned, repair=True) == {"missing": 1}
    assert read(s3, target, "k") == b"k"


def test_tombstones_go_with_their_bucket(api, s3, versioned, target):
    link(api, versioned, (target, DELETES))
    version = put(s3, versioned)
    run(versioned)
    s3.delete_object(Bucket=versioned, Key="k", VersionId=version)
    run(versioned)
    tombstones = Tombstone.objects.filter(bucket_id=control.get(target).id)
    assert tombstones.count() == 1
    assert not Selection.objects.filter(version_id=version).exists()

    s3.delete_bucket(Bucket=target)
    run()
    assert tombstones.count() == 0


def test_markers_of_lifecycle_are_never_sent(api, s3, versioned, target):
    for key in ("expired", "deleted"):
        put(s3, versioned, key)
    s3.delete_object(Bucket=versioned, Key="deleted")
    apply_lifecycle(versioned, expiration_days=1)
    link(api, versioned, (target, DELETES | {"existing_objects": True}))
    run(versioned)

    assert verify(versioned, repair=True, everything=True) == {}
    assert list(versions(target).values_list("key", "is_marker")) == [
        ("deleted", True),
        ("deleted", False),
        ("expired", False),
    ]


def test_the_rules_at_the_time_of_a_change_decide(api, s3, versioned, target):
    rule = {"storage_class": "STANDARD_IA", **DELETES}
    link(api, versioned, (target, rule))
    doomed = put(s3, versioned, "doomed")
    run(versioned)
    put(s3, versioned, "before")
    s3.delete_object(Bucket=versioned, Key="doomed", VersionId=doomed)
    link(api, versioned, (target, rule | {"enabled": False}))
    put(s3, versioned, "during")
    run(versioned)
    link(api, versioned, (target, rule))
    lose_cursor()

    assert verify(versioned, repair=True) == {}
    assert list(versions(target).values_list("key", "storage_class")) == [("before", "STANDARD_IA")]
    assert column(versioned, "replication") == ["COMPLETED", None]


def test_a_new_destination_gets_nothing_old_unless_its_rule_says_so(api, s3, versioned, target):
    second = api.new_bucket("Enabled")
    link(api, versioned, (target, {}))
    put(s3, versioned)
    link(api, versioned, (target, {}), (second, {}))
    retag(s3, versioned, "1")
    lose_cursor()
    run(versioned)
    assert (column(target, "key"), column(second, "key")) == (["k"], [])


def test_removing_one_destination_leaves_the_status_of_the_other(api, s3, versioned, target):
    second = api.new_bucket("Enabled")
    link(api, versioned, (target, {"prefix": "both"}), (second, {}))
    control.set_versioning(control.get(second).id, "Suspended")
    for key in ("both", "second only"):
        put(s3, versioned, key)
    run(versioned)
    link(api, versioned, (target, {"prefix": "both"}))
    run(versioned)
    assert column(versioned, "replication") == ["COMPLETED", None]


def test_changes_follow_a_version_that_no_longer_has_the_rules_tag(api, s3):
    source, target = (f"{api.new_bucket()}-locked" for _ in range(2))
    for name in (source, target):
        s3.create_bucket(
            Bucket=name, ObjectLockEnabledForBucket=True, ObjectOwnership="ObjectWriter"
        )
    link(api, source, (target, TAGGED))
    link(api, target, (source, TAGGED))
    put(s3, source, Tagging="t=1")
    retag(s3, source, "2")
    run(source)
    assert column(target, "tags") == [{"t": "2"}]

    retag(s3, source, "1")
    run(source)
    retag(s3, source, "3")
    until = clock.now().replace(microsecond=0) + timedelta(days=1)
    where = {"Bucket": source, "Key": "k"}
    s3.put_object_retention(**where, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": until})
    s3.put_object_legal_hold(**where, LegalHold={"Status": "ON"})
    s3.put_object_acl(**where, ACL="bucket-owner-read")
    run(source)
    replica = versions(target).get()
    assert (replica.tags, replica.lock_until, replica.lock_hold) == ({"t": "3"}, until, True)
    assert replica.acl == versions(source).get().acl is not None

    s3.put_object_legal_hold(Bucket=target, Key="k", LegalHold={"Status": "OFF"})
    run(target)
    assert column(source, "lock_hold") == [False]
    Link.objects.all().delete()


@pytest.mark.parametrize("is_rebuilt", [False, True])
def test_a_link_of_an_earlier_release_is_adopted(api, s3, versioned, target, is_rebuilt):
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 99}}
    s3.put_bucket_lifecycle_configuration(
        Bucket=versioned, LifecycleConfiguration={"Rules": [rule]}
    )
    link(api, versioned, (target, DELETES | {"existing_objects": True}))
    ids = {key: put(s3, versioned, key) for key in ("doomed", "erased", "expired", "retagged")}
    run(versioned)
    erased = versions(target).get(key="erased")
    s3.delete_object(Bucket=target, Key="erased", VersionId=erased.id.hex)
    apply_lifecycle(versioned, prefix="expired", expiration_days=1)
    # That release has no triggers, selections or tombstones, and does not label markers.
    versions(versioned).filter(is_marker=True).update(headers={})
    with connection.cursor() as cursor:
        cursor.execute("ALTER TABLE version DISABLE TRIGGER USER")
        put(s3, versioned, "unread")
        retag(s3, versioned, "1", "retagged")
        s3.delete_object(Bucket=versioned, Key="doomed", VersionId=ids["doomed"])
        cursor.execute("ALTER TABLE version ENABLE TRIGGER USER")
    for table in ("replication_selection", "replication_tombstone", "listing_position"):
        statements.changed(f"DELETE FROM {table}")
    one = Link.objects.get()
    Link.objects.update(is_tracked=False, history="")
    enqueue(REPLICATION_VERIFY, f"{one.id}:resync")
    enqueue(REPLICATION_RESYNC, one.bucket_id)
    list(replication_resync(str(one.bucket_id), [3, "zzz"], None))
    if is_rebuilt:
        lose_cursor()
    for _ in range(2):
        run(versioned)

    assert list(versions(target).values_list("key", "is_marker", "tags")) == [
        ("expired", False, {}),
        ("retagged", False, {"t": "1"}),
        ("unread", False, {}),
    ]
    assert Link.objects.get().is_tracked
    assert verify(versioned) == {"missing": 1}


def test_changes_follow_a_replica_after_the_rules_were_removed_and_set_again(
    api, s3, versioned, target
):
    link(api, versioned, (target, {}))
    put(s3, versioned, "sent")
    run(versioned)
    api.delete(f"buckets/{versioned}/replication", expect=204)
    put(s3, versioned, "unsent")
    link(api, versioned, (target, {}))
    run(versioned)
    for key in ("sent", "unsent"):
        retag(s3, versioned, "1", key)
    run(versioned)
    assert list(versions(target).values_list("key", "tags")) == [("sent", {"t": "1"})]
    assert column(versioned, "replication") == ["COMPLETED", None]


@pytest.mark.parametrize("text", ["\0", "\ud800"])
def test_rules_that_the_triggers_could_not_read_are_refused(api, versioned, target, text):
    for rule in ({"id": text}, {"prefix": text}, {"tags": {"t": text}}, {"tags": {text: "1"}}):
        link(api, versioned, (target, rule), expect=400)


def test_the_sender_keeps_out_a_batch_that_locks_the_whole_bucket(api, s3, versioned, target):
    """A batch of more than 256 rows takes no key's lock, and its triggers update the backlog."""
    bucket_id = control.get(versioned).id
    with transaction.atomic(), closing(connection.copy()) as other, other.cursor() as cursor:
        backlog.lock_keys((), bucket_id, ["k"])
        cursor.execute(
            "SELECT pg_try_advisory_xact_lock(high, low) FROM lock_bucket(%s)", [bucket_id]
        )
        assert cursor.fetchone() == (False,)
