"""Dry runs and follow mode, against real MinIO."""

from contextlib import suppress
from datetime import UTC, datetime

import pytest

from buckets.models import Bucket
from objstore_core.base.names import random_hex
from objstore_core.jobs.step import NotYet
from objstore_features.importing import starting
from objstore_features.importing.description import describe
from objstore_features.replication.sending.report_text import report_text
from tests.objstore_features.importing.test_import_identities import EMPTY, archive
from tests.support.in_process.boto import read
from tests.support.in_process.replicating import minio_behind_front, versions
from workers.handlers.replicas.import_passes import import_passes

pytestmark = pytest.mark.cluster

UNTIL = datetime(2140, 1, 1, tzinfo=UTC)


@pytest.fixture(scope="module")
def far(site):
    with minio_behind_front() as parts:
        yield parts


@pytest.fixture
def name():
    return f"follow-{random_hex(12)}"


@pytest.fixture
def one_pass(api, far, name):
    def one_pass(**mode):
        run, _ = starting.start(far[2], [name], api.tenant.name, "test", **mode)
        with suppress(NotYet):
            list(import_passes(str(run.id), None, None))
        run.refresh_from_db()
        return describe(run)

    return one_pass


def test_a_dry_run_counts_and_creates_nothing(far, name, one_pass):
    far[0].create_bucket(Bucket=name)
    far[0].put_object(Bucket=name, Key="k", Body=b"four")
    far[0].put_bucket_tagging(Bucket=name, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    result = one_pass(dry_run=True)
    assert result["plan"] == [{"bucket": name, "is_new": True, "versions": 1, "bytes": 4}]
    assert (bool(result["finished"]), result["findings"]) == (True, [])
    assert report_text(result) == "Listed 1 version; no problems found."
    assert not Bucket.objects.filter(name=name).exists()


def test_following_carries_overwrites_and_deletes_but_spares_own_writes(s3, far, name, one_pass):
    minio = far[0]
    minio.create_bucket(Bucket=name)
    for key in ("changed", "gone", "ours", "ours-gone", "removed"):
        minio.put_object(Bucket=name, Key=key, Body=b"1")
    first = one_pass(follow=True)
    assert (first["finished"], first["behind_s"] > 0, first["findings"]) == (None, True, [])
    for key in ("ours", "ours-gone"):
        s3.put_object(Bucket=name, Key=key, Body=b"own")
    s3.delete_object(Bucket=name, Key="removed")
    for key in ("changed", "new", "ours"):
        minio.put_object(Bucket=name, Key=key, Body=b"2")
    for key in ("gone", "ours-gone"):
        minio.delete_object(Bucket=name, Key=key)

    last = one_pass(finish=True)

    assert (last["id"], bool(last["finished"])) == (first["id"], True)
    found = {one.key: read(s3, name, one.key) for one in versions(name)}
    assert found == {"changed": b"2", "new": b"2", "ours": b"own", "ours-gone": b"own"}
    failed = [one["key"] for one in last["findings"] if one["problem"] == "failed"]
    assert failed == ["ours", "removed"]


def test_following_carries_locks_tags_and_deleted_versions(far, name, one_pass):
    minio = far[0]
    minio.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": UNTIL}
    old = minio.put_object(Bucket=name, Key="k", Body=b"1", **lock)["VersionId"]
    where = {"Bucket": name, "Key": "k"}
    kept = where | {"VersionId": minio.put_object(**where, Body=b"22")["VersionId"]}
    marker = minio.delete_object(**where)["VersionId"]
    assert one_pass(follow=True)["copied_versions"] == 3
    for version in (old, marker):
        minio.delete_object(**where, VersionId=version, BypassGovernanceRetention=True)
    minio.put_object_tagging(**kept, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    minio.put_object_legal_hold(**kept, LegalHold={"Status": "ON"})
    minio.put_object_retention(**kept, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": UNTIL})

    assert one_pass(finish=True)["findings"] == []

    one = versions(name).get()
    assert (one.size, one.tags, one.lock_hold, one.lock_until) == (2, {"a": "b"}, True, UNTIL)


def test_a_repeated_finish_keeps_the_scope_and_says_that_a_file_is_old(api, far, name, one_pass):
    for bucket in (name, f"{name}-other"):
        far[0].create_bucket(Bucket=bucket)
    one_pass(follow=True, identities_file=archive(EMPTY))
    first = one_pass(finish=True)
    assert (first["problems"], "earlier file" in str(first["findings"])) == ({"note": 1}, True)

    again, _ = starting.start(far[2], [], None, "test", finish=True)
    list(import_passes(str(again.id), None, None))

    again.refresh_from_db()
    assert (again.buckets, again.tenant) == ([name], api.tenant)
    assert describe(again)["findings"] == first["findings"]
    assert one_pass(finish=True, identities_file=archive(EMPTY))["findings"] == []
