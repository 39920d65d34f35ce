"""Versions, and a bucket at an earlier time."""

from datetime import UTC, datetime

import pytest

from buckets import control
from objects.access.requester import Requester
from objects.models import Version
from objects.services.batches.batch_prefix import PrefixOperation, run_page
from objects.services.listings import history
from objects.values.client import ClientInfo
from objstore_core.base.io import bridge
from tests.support.in_process.objects import all_keys, allow, backdate, contents, put
from workers.runtime.runner import run_job

THEN = {"changed": "old", "dir/deleted": "old", "same": "old"}


@pytest.fixture
def changed(api, versioned):
    """A bucket that held `THEN` in 2001."""
    for key in (*THEN, "gone"):
        put(api, versioned, key, "old")
    api.s3("DELETE", f"/{versioned}/gone")
    backdate(versioned, 2001)
    api.s3("DELETE", f"/{versioned}/dir/deleted")
    for key in ("changed", "dir/", "later/new"):
        put(api, versioned, key, "newer")
    return versioned


def restore_prefix(api, bucket, at="2001-06-01", **options):
    body = {"operation": "restore", "bucket": bucket, "prefix": "", "at": at, "options": options}
    return api.post("batch", body).json()


def test_versions_are_listed_and_counted(api, changed):
    path = f"buckets/{changed}/versions"
    assert all_keys(api, path, prefix="dir/", limit=1) == ["dir/", "dir/deleted", "dir/deleted"]
    assert all_keys(api, path, key="dir/", limit=1) == ["dir/"]

    counted = api.get(f"{path}/statistics").json()
    assert (counted["current_versions"], counted["current_bytes"]) == (4, 18)
    assert (counted["noncurrent_versions"], counted["noncurrent_bytes"]) == (3, 9)
    assert (counted["delete_markers"], counted["oldest"]) == (2, "2001-01-01T00:00:00Z")
    assert api.get(f"{path}/statistics", key="dir/").json()["delete_markers"] == 0


def test_a_restore_adds_a_version_with_the_old_tags_and_acl(api, versioned):
    path = f"buckets/{versioned}/versions/restore"
    put(api, versioned, "a", tagging="kind=x", acl="public-read")
    api.s3("DELETE", f"/{versioned}/a")
    api.new_user(allow("*"), allow("PutObjectAcl", Effect="Deny")).post(
        path, {"key": "a"}, expect=403
    )

    restored = Version.objects.get(pk=api.post(path, {"key": "a"}).json()["new_version_id"])
    assert (restored.tags, restored.acl) == ({"kind": "x"}, "public-read")
    assert contents(api, versioned) == {"a": "a"}
    assert api.post(path, {"key": "a"}).json()["status"] == "unchanged"
    control.set_versioning(restored.bucket_id, "Suspended")
    api.post(path, {"key": "a"}, expect=409)


def test_a_restore_does_not_expose_an_unreadable_version(api, other, versioned):
    control.put_document(control.get(versioned).id, "acl", "public-read-write")
    hidden = [put(other, versioned, "a"), put(api, versioned, "a", tagging="secret=yes")]
    put(api, versioned, "a", "open")
    secret = {"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}}
    user = api.new_user(allow("*"), allow("GetObjectVersion", Effect="Deny", Condition=secret))

    for version in hidden:
        body = {"key": "a", "version_id": version}
        assert user.post(f"buckets/{versioned}/versions/restore", body).status_code == 403


@pytest.mark.parametrize("budget", [1, 100])
def test_listing_at_an_earlier_time(api, changed, monkeypatch, budget):
    monkeypatch.setattr(history, "MAX_EXAMINED_KEYS", budget)
    path = f"buckets/{changed}/objects"

    assert all_keys(api, path, at="2001-01-01", limit=2) == list(THEN)
    assert all_keys(api, path, at="2001-01-01", delimiter="/", limit=1) == [
        "changed",
        "dir/",
        "same",
    ]
    assert all_keys(api, path, at="2001-01-01T01:59:59 02:00") == []


def test_reading_at_an_earlier_time(api, changed, bucket):
    path, at = f"buckets/{changed}/objects", "2001-06-01"

    assert api.get(f"{path}/dir/deleted", at=at).getvalue() == b"old"
    api.get(f"{path}/gone", at=at, expect=404)
    api.get(f"{path}/same", at=at, versionId="null", expect=400)
    api.delete(f"{path}/same", at=at, expect=400)
    api.get(f"buckets/{bucket}/objects", at=at, expect=409)
    for lacking in ("ListBucketVersions", "GetObjectVersion"):
        user = api.new_user(allow("*"), allow(lacking, Effect="Deny"))
        user.get(f"{path}/changed", at=at, expect=403)


def test_a_prefix_is_restored_as_previewed_and_can_be_restored_back(api, changed):
    backdate(changed, 2002)
    before = contents(api, changed)
    preview = restore_prefix(api, changed, dry_run=True)["results"]
    assert {row["key"]: row["operation"] for row in preview} == {
        "changed": "restore",
        "dir/": "delete",
        "dir/deleted": "restore",
        "later/new": "delete",
    }
    assert contents(api, changed) == before

    run_job(restore_prefix(api, changed)["id"])
    assert contents(api, changed) == THEN
    assert restore_prefix(api, changed, dry_run=True)["total"] == 0
    run_job(restore_prefix(api, changed, "2002-06-01")["id"])
    assert contents(api, changed) == before


def test_an_older_version_does_not_stand_in_for_a_deleted_one(api, versioned):
    put(api, versioned, "a", "first")
    second = put(api, versioned, "a", "second")
    backdate(versioned, 2001)
    put(api, versioned, "a", "third")
    api.s3("DELETE", f"/{versioned}/a?versionId={second}")

    (row,) = restore_prefix(api, versioned, dry_run=True)["results"]
    assert row["error"]["code"] == "NoSuchVersion"


@pytest.mark.parametrize(
    ("old", "new", "limit", "denied"),
    [
        ("a", "z", 10, "PutObject"),
        ("a", "z", 10, "DeleteObject"),
        ("a", "z", 1, "PutObject"),
        ("z", "a", 1, "PutObject"),
    ],
)
def test_a_restore_undoes_both_halves_of_a_rename_or_neither(
    site, api, versioned, old, new, limit, denied
):
    def restore_as(user):
        who, after = Requester(user.key.access_key, ClientInfo()), ""
        work = PrefixOperation("restore", versioned, "", at=datetime(2001, 6, 1, tzinfo=UTC))
        while after is not None:
            after = bridge.run(
                run_page(site.store, who, work, dry_run=False, after=after, limit=limit)
            ).next
        return list(contents(api, versioned))

    put(api, versioned, old, "content")
    backdate(versioned, 2001)
    api.post(f"buckets/{versioned}/rename", {"key": old, "dest_key": new}, expect=200)
    limited = api.new_user({"Effect": "Allow", "NotAction": f"s3:{denied}", "Resource": "*"})
    assert restore_as(limited) == [new]
    assert restore_as(api) == [old]
