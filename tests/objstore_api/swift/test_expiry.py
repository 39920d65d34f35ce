"""X-Delete-At removes the version that it was set on, and never a locked or newer one."""

from unittest.mock import patch

import pytest
from django.db import transaction

from objects.services.lifecycle import delete_at as service
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from tests.objstore_api.swift.steps import make_due, names, versions
from tests.support.holds import held
from tests.support.in_process.boto import read
from tests.support.work import perform
from workers.handlers.versions.delete_at import delete_at

SOON = {"x-delete-after": "1000"}


def test_a_due_object_is_hidden_at_once_and_deleted_by_the_job(api, bucket, monkeypatch):
    for key in "abc":
        api.swift("PUT", f"/{bucket}/{key}", b"data", SOON, expect=201)
    make_due(bucket)
    api.swift("PUT", f"/{bucket}/later", b"data", SOON, expect=201)
    for method in ("GET", "POST"):
        api.swift(method, f"/{bucket}/a", expect=404)
    monkeypatch.setattr(service, "_DUE", service._DUE.replace("LIMIT 256", "LIMIT 2"))
    perform(delete_at)
    assert names(api, f"/{bucket}") == ["later"]


def test_a_pass_does_not_visit_objects_that_are_not_due(api, bucket):
    api.swift("PUT", f"/{bucket}/k", b"data", SOON, expect=201)
    with transaction.atomic():
        statements.changed("SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off")
        plan = statements.rows(f"EXPLAIN {service._DUE}", *service.START)
    assert [line for (line,) in plan if "Index Cond" in line and "<=" in line]


def test_in_a_versioned_bucket_it_adds_one_marker(api, versioned):
    api.swift("PUT", f"/{versioned}/k", b"data", SOON, expect=201)
    make_due(versioned)
    perform(delete_at)
    perform(delete_at)
    assert [version.is_marker for version in versions(versioned)] == [True, False]


@pytest.mark.parametrize("versioning", ["", "Enabled"])
def test_an_object_that_is_replaced_during_a_pass_survives(api, s3, versioning):
    bucket, rows = api.new_bucket(versioning), service.statements.rows
    api.swift("PUT", f"/{bucket}/k", b"old", SOON, expect=201)
    make_due(bucket)

    def overwrite_after_selecting(statement, *parameters):
        found = rows(statement, *parameters)
        if statement is service._DUE and found:
            s3.put_object(Bucket=bucket, Key="k", Body=b"new")
        return found

    with patch.object(service.statements, "rows", overwrite_after_selecting):
        perform(delete_at)
    assert read(s3, bucket, "k") == b"new"


def test_a_locked_object_stays_until_its_lock_ends(api, s3, versioned):
    api.put(f"buckets/{versioned}/object-lock", {"enabled": True}, expect=200)
    s3.put_object(Bucket=versioned, Key="k", Body=b"data", ObjectLockLegalHoldStatus="ON")
    api.swift("POST", f"/{versioned}/k", headers=SOON, expect=202)
    make_due(versioned)
    perform(delete_at)
    assert api.swift("GET", f"/{versioned}/k").body == read(s3, versioned, "k") == b"data"

    s3.put_object_legal_hold(Bucket=versioned, Key="k", LegalHold={"Status": "OFF"})
    perform(delete_at)
    states = [(version.is_marker, version.lock_hold) for version in versions(versioned)]
    assert states == [(True, False), (False, False), (False, True)]


def test_a_post_or_an_s3_copy_has_no_expiry(api, s3, bucket):
    api.swift("PUT", f"/{bucket}/k", b"data", SOON, expect=201)
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/k")
    api.swift("POST", f"/{bucket}/k", expect=202)
    assert not versions(bucket).filter(headers__has_key="x-delete-at")


@pytest.mark.parametrize("value", ["1", "soon", "1.5e10", "-5"])
def test_a_bad_time_stores_nothing(api, bucket, value):
    api.swift("PUT", f"/{bucket}/k", headers={"x-delete-at": value}, expect=400)
    assert not versions(bucket)


def test_a_time_that_a_newer_history_may_have_removed_deletes_nothing(api, bucket):
    api.swift("PUT", f"/{bucket}/k", b"data", SOON, expect=201)
    make_due(bucket)
    with held(), pytest.raises(NotYet):
        perform(delete_at)
    assert len(versions(bucket)) == 1
    perform(delete_at)


def test_nothing_expires_while_the_bucket_may_have_failed_over(api, bucket, monkeypatch):
    api.swift("PUT", f"/{bucket}/k", b"data", SOON, expect=201)
    make_due(bucket)
    waiting = [versions(bucket)[0].bucket_id]
    monkeypatch.setattr("buckets.directory.unconfirmed_ids", lambda: waiting)

    perform(delete_at)
    assert len(versions(bucket)) == 1
    waiting.clear()
    perform(delete_at)
    assert not versions(bucket)
