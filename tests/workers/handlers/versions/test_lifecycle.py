"""What lifecycle rules expire, and what survives them."""

import json
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from uuid import UUID

import pytest
from django.db import DatabaseError, transaction
from django.db.models import F

from benchmarks.lifecycle import FILL
from buckets import control
from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule, VersionRetention
from buckets.configuration.mfa_delete import MfaDelete
from objects.maintenance.stale_uploads import stale_uploads
from objects.models import Upload, Version
from objects.services.lifecycle import selection
from objects.services.lifecycle.actions import plan
from objects.services.lifecycle.expiry import expire
from objects.services.lifecycle.preview import preview
from objstore_core.base import clock
from objstore_core.base.errors import StaleRevision
from objstore_core.base.names import random_hex
from objstore_core.django_helpers import statements
from objstore_core.jobs import trusted_clock
from objstore_core.jobs.models import ClockState
from objstore_core.jobs.step import NotYet
from tests.support.commands import run_json
from tests.support.holds import held
from tests.support.house import House
from workers.handlers.versions.lifecycle import lifecycle


class Bucket:
    def __init__(self, house):
        self.house, self.name = house, f"b-{random_hex(8)}"
        self.ask("PUT", "")
        self.id = self.view.id
        self.versions = Version.objects.filter(bucket_id=self.id).order_by("key", "rank")

    @property
    def view(self):
        return control.get(self.name)

    def ask(self, method, key, size=0, tags=None):
        answer = self.house.ask(
            self.house.owner,
            method,
            f"/{self.name}/{key}",
            b"x" * size,
            tags and {"x-amz-tagging": tags},
        )
        assert answer.status < 300, answer.body

    def age(self, days):
        by = timedelta(days=days)
        self.versions.update(
            last_modified=F("last_modified") - by, superseded_at=F("superseded_at") - by
        )
        Upload.objects.filter(bucket_id=self.id).update(initiated=F("initiated") - by)

    def apply(self, document):
        """Run a pass that is restarted after every step; the keys and sizes that are left."""
        control.configure(self.id, document)
        cursor = None
        while (step := next(lifecycle("", cursor, None))).cursor != cursor:
            cursor = json.loads(json.dumps(step.cursor))
        control.delete_document(self.id, document.KIND)
        return [(v.key, "marker" if v.is_marker else v.size) for v in self.versions.all()]


@pytest.fixture(scope="module")
def house(module_database):
    house = House()
    yield house
    house.close()


@pytest.fixture
def bucket(house, monkeypatch):
    monkeypatch.setattr(selection, "PAGE_ROWS", 2)
    return Bucket(house)


def rules(**rule):
    return LifecycleConfiguration([LifecycleRule(**rule)])


@pytest.mark.parametrize(
    ("rule", "expired"),
    [
        ({}, [1, 2, 3, 4]),
        ({"enabled": False}, []),
        ({"prefix": "a_"}, [1, 2]),
        ({"tags": {"t": "1", "u": "1"}}, [2]),
        ({"size_greater_than": 1, "size_less_than": 4}, [2, 3]),
    ],
)
def test_a_pass_expires_what_the_dry_run_showed(bucket, rule, expired):
    bucket.ask("PUT", "a_1", 1, "t=1")
    bucket.age(3)
    bucket.ask("PUT", "a_2", 2, "t=1&u=1")
    bucket.ask("PUT", "ab", 3)
    bucket.ask("PUT", "b", 4)
    bucket.versions.filter(key="b").update(storage_class="GLACIER")
    bucket.age(4)
    bucket.ask("PUT", "a_new", 5, "t=1&u=1")
    document = rules(expiration_days=2, **rule)

    shown = preview(bucket.view, document)

    assert (shown.objects, shown.bytes, shown.complete) == (len(expired), sum(expired), True)
    assert {size for _, size in bucket.apply(document)} == {1, 2, 3, 4, 5} - set(expired)


def test_an_object_is_due_at_the_announced_midnight(bucket):
    bucket.ask("PUT", "key")
    bucket.versions.update(last_modified=datetime(2020, 1, 15, 10, 30, tzinfo=UTC))
    midnight = datetime(2020, 1, 19, tzinfo=UTC)

    due = [
        preview(bucket.view, rules(expiration_days=3), at=midnight - timedelta(seconds=s)).objects
        for s in (1, 0)
    ]

    assert due == [0, 1]


def test_a_versioned_object_is_hidden_first_and_its_marker_goes_last(bucket):
    bucket.ask("PUT", "key", 1)
    control.set_versioning(bucket.id, "Enabled")
    bucket.age(5)
    document = rules(expiration_days=2, noncurrent_days=10)

    assert bucket.apply(document) == [("key", "marker"), ("key", 1)]
    bucket.age(5)
    assert bucket.apply(document) == [("key", "marker"), ("key", 1)]
    bucket.age(7)
    assert bucket.apply(document) == []


@pytest.mark.parametrize(
    ("document", "left"),
    [
        (rules(noncurrent_days=2), [6, 5, 4]),
        (rules(noncurrent_days=2, noncurrent_keep_newer=3), [6, 5, 4, 3]),
        (VersionRetention(max_versions=2), [6, 5]),
        (VersionRetention(max_versions=1), [6]),
        (VersionRetention(max_versions=1, retention_days=2), [6, 5, 4]),
    ],
)
def test_noncurrent_versions_expire_by_age_and_count(bucket, document, left):
    control.set_versioning(bucket.id, "Enabled")
    for size in range(1, 7):
        bucket.ask("PUT", "key", size)
        bucket.age(4 if size == 4 else 0)

    assert [size for _, size in bucket.apply(document)] == left


def test_old_uploads_are_aborted(bucket):
    for key in ("a/old", "b/old"):
        bucket.ask("POST", f"{key}?uploads=")
    bucket.age(4)
    bucket.ask("POST", "a/new?uploads=")

    bucket.apply(rules(prefix="a/", abort_uploads_days=2))

    assert {upload.key for upload in Upload.objects.filter(bucket_id=bucket.id)} == {
        "a/new",
        "b/old",
    }


MEANWHILE = {
    "nothing": lambda bucket: None,
    "overwritten": lambda bucket: bucket.ask("PUT", "key", 1, "t=1"),
    "retagged": lambda bucket: bucket.ask("DELETE", "key?tagging="),
    "locked": lambda bucket: bucket.versions.update(lock_hold=True),
    "rule removed": lambda bucket: control.delete_document(bucket.id, "lifecycle"),
}


@pytest.mark.parametrize("change", MEANWHILE)
def test_an_object_that_changed_after_it_was_selected_survives(bucket, change):
    bucket.ask("PUT", "key", 1, "t=1")
    bucket.age(4)
    document = rules(expiration_days=2, tags={"t": "1"})
    control.configure(bucket.id, document)
    view, [action] = bucket.view, plan(document, None, clock.now())
    selected = [one for due, _ in selection.pages(bucket.id, action) for one in due]

    MEANWHILE[change](bucket)
    with suppress(StaleRevision):
        expire(view, action, selected)

    assert bucket.versions.exists() == (change != "nothing")


def test_the_command_looks_ahead_with_the_saved_rules(bucket):
    bucket.ask("PUT", "key", 7)
    control.configure(bucket.id, rules(expiration_days=2))

    shown = [run_json("lifecycle", "preview", bucket.name, "--in-days", days) for days in "14"]

    assert [one["bytes"] for one in shown] == [0, 7]


@pytest.mark.parametrize(("rows", "days"), [(7, 128), (50, 3), (10, 1)])
def test_pages_span_days_and_resume_anywhere(bucket, monkeypatch, rows, days):
    monkeypatch.setattr(selection, "PAGE_ROWS", rows)
    monkeypatch.setattr(selection, "PAGE_DAYS", days)
    statements.changed(FILL, 1, 360, bucket.name)
    bucket.versions.filter(key__endswith="4").update(storage_class="GLACIER")
    action = plan(rules(expiration_days=1, prefix="logs/"), None, clock.now(), {})[0]

    keys = [one.key for due, _ in selection.pages(bucket.id, action) for one in due]
    resumed, position = [], None
    while page := next(selection.pages(bucket.id, action, position), None):
        resumed += [one.key for one in page[0]]
        position = page[1]

    assert sorted(keys) == [one.key for one in bucket.versions.filter(key__startswith="logs/")]
    assert resumed == keys
    assert sum(selection.counts(bucket.id, action)) == 180


def test_a_page_reads_only_its_own_versions(bucket, monkeypatch):
    monkeypatch.setattr(selection, "PAGE_ROWS", 100)
    statements.changed(FILL, 1, 3000, bucket.name)
    statements.changed("ANALYZE version")
    action = plan(rules(expiration_days=1), None, clock.now(), {})[0]
    read = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = %s"

    with transaction.atomic():
        before = statements.one(read, "version")
        due, _ = next(selection.pages(bucket.id, action))
        assert len(due) == 100
        assert statements.one(read, "version") - before < 400


def test_a_database_that_is_behind_its_drives_applies_no_rule(bucket):
    bucket.ask("PUT", "kept", 1)
    bucket.age(3)

    with held(), pytest.raises(NotYet, match="objstore reconcile"):
        bucket.apply(rules(expiration_days=1))

    assert bucket.versions.count() == 1
    assert bucket.apply(rules(expiration_days=1)) == []


def test_a_rule_that_a_merge_left_spares_segments_under_mfa_delete(bucket, house, monkeypatch):
    parent, name = Bucket(house), "UPDATE bucket SET container_name = %s WHERE id = %s"
    statements.changed(name, f"{parent.name}_segments", bucket.id)
    control.set_versioning(parent.id, "Enabled")
    control.configure(parent.id, MfaDelete(1))
    for size in (1, 2):
        bucket.ask("PUT", "a", size)
    bucket.age(5)
    monkeypatch.setattr("buckets.configuration.bucket.refuse_deleting", lambda document: None)
    assert bucket.apply(rules(noncurrent_days=1)) == [("a", 2), ("a", 1)]


@pytest.fixture(params=["unnoticed", "recorded"])
def skipped_year(house, request):
    ClockState.objects.create(id=1, seen=clock.now() - timedelta(days=365))
    if request.param == "recorded":
        trusted_clock.observe()
    yield
    ClockState.objects.all().delete()


def test_only_what_was_due_before_a_jump_of_the_clock_expires(bucket, skipped_year):
    bucket.ask("PUT", "due", 1)
    bucket.age(40)
    bucket.ask("PUT", "recent", 2)
    bucket.ask("POST", "upload?uploads")
    bucket.age(365)
    upload = Upload.objects.get(bucket_id=bucket.id).id

    assert bucket.apply(rules(expiration_days=30)) == [("recent", 2)]
    assert upload not in stale_uploads(86_400, UUID(int=0), 100)

    run_json("jobs", "trust-clock")
    assert bucket.apply(rules(expiration_days=30)) == []
    assert upload in stale_uploads(86_400, UUID(int=0), 100)


def test_a_jump_of_the_clock_ends_no_retention(house, bucket, skipped_year):
    bucket.ask("PUT", "locked", 1)
    bucket.versions.update(lock_mode="COMPLIANCE", lock_until=clock.now() - timedelta(days=300))
    delete = (house.owner, "DELETE", f"/{bucket.name}/locked?versionId=null")

    assert house.ask(*delete).status == 403
    with pytest.raises(DatabaseError, match="version is locked"):
        bucket.versions.update(lock_mode=None, lock_until=None)

    trusted_clock.trust()
    assert house.ask(*delete).status == 204


def test_a_marker_stays_while_the_row_that_it_hides_may_be_lost(bucket):
    control.set_versioning(bucket.id, "Enabled")
    bucket.ask("DELETE", "key")
    bucket.age(5)
    document, count = rules(expiration_days=2), "INSERT INTO usage_delta VALUES (%s, 0, 0, %s)"
    statements.changed(count, bucket.id, 1)

    with pytest.raises(NotYet, match="fewer versions"):
        bucket.apply(document)

    assert bucket.versions.get().is_marker
    statements.changed(count, bucket.id, -1)
    assert bucket.apply(document) == []


def test_no_rule_applies_while_the_bucket_may_have_failed_over(bucket, monkeypatch):
    waiting = [bucket.id]
    monkeypatch.setattr("buckets.directory.unconfirmed_ids", lambda: waiting)
    bucket.ask("PUT", "kept", 1)
    bucket.age(3)

    assert len(bucket.apply(rules(expiration_days=1))) == 1
    waiting.clear()
    assert bucket.apply(rules(expiration_days=1)) == []
