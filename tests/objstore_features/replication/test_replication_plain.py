"""Replication to real MinIO, through a front that loses answers and refuses requests."""

import base64
import hashlib
import random
import re
from functools import partial

import pytest

from objstore_core.base.errors import DataLost
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import FeedCursor
from objstore_features.replication.models import Link, PlainReplica, Selection, Transfer
from objstore_features.replication.transfers import backlog, changes, links
from tests.support.front import error
from tests.support.in_process.new_cell import EARLIER, PLACES, change_home, pass_a_minute
from tests.support.in_process.replicating import (
    DELETES,
    apply_lifecycle,
    link,
    minio_behind_front,
    run,
    run_until,
    shrink_pieces,
    versions,
)
from tests.support.regions import create_versioned
from workers.handlers.replicas.replicate import replicate

pytestmark = pytest.mark.cluster

PART = 5 << 20  # the least that S3 allows
LARGE = random.Random(0).randbytes(2 * PART + 1000)
KEY = "odd/é +%2F?&<.txt"


@pytest.fixture(scope="module")
def far(site):
    with minio_behind_front() as parts:
        yield parts


class Pair:
    """A bucket here and the one of the same name in MinIO."""

    def __init__(self, api, s3, bucket, far):
        self.api, self.s3, self.bucket = api, s3, bucket
        self.minio, self.front, self.remote = far
        self.where = {"Bucket": bucket, "Key": KEY}

    def link(self, **rule):
        link(
            self.api, self.bucket, (f"arn:objstore:s3:{self.remote}::{self.bucket}", DELETES | rule)
        )

    def put(self, body, **options):
        return self.s3.put_object(**self.where, Body=body, **options)["VersionId"]

    def delete(self, **version):
        return self.s3.delete_object(**self.where, **version)["VersionId"]

    def run(self, rounds=1):
        for _ in range(rounds):
            run(self.bucket)

    def listed(self):
        found = self.minio.list_object_versions(Bucket=self.bucket)
        rows = found.get("Versions", []) + found.get("DeleteMarkers", [])
        return sorted(rows, key=lambda row: (row["LastModified"], row["IsLatest"]))

    def there(self):
        """The bodies in MinIO, oldest first; None for a delete marker."""
        return [
            self.minio.get_object(**self.where, VersionId=row["VersionId"])["Body"].read()
            if "ETag" in row
            else None
            for row in self.listed()
        ]

    def statuses(self):
        return [one.replication for one in versions(self.bucket).reverse()]


def creates_version(call):
    return not call.query if call.method in ("PUT", "DELETE") else is_complete(call)


def is_complete(call):
    return call.method == "POST" and "uploadId" in call.query


@pytest.fixture
def pair(api, s3, versioned, far, monkeypatch):
    shrink_pieces(monkeypatch, PART)
    create_versioned(versioned, far[0])
    far[1].behave()
    far[1].calls.clear()
    yield Pair(api, s3, versioned, far)
    Link.objects.all().delete()


def test_a_request_whose_answer_is_lost_creates_one_version(pair):
    pair.link()
    bodies = [b"same", b"same", None, LARGE, None, b""]
    ids = [pair.delete() if body is None else pair.put(body) for body in bodies]
    pair.front.misbehave(creates_version, pair.front.lose_answer)
    pair.run(len(bodies) + 1)
    assert pair.there() == bodies
    assert pair.statuses() == ["COMPLETED"] * len(bodies)

    pair.front.misbehave(lambda call: call.method == "DELETE", pair.front.lose_answer)
    for one in ids:
        pair.delete(VersionId=one)
    pair.run()
    pair.front.behave()
    pair.run()
    assert (pair.there(), Transfer.objects.count()) == ([], 0)


def test_an_earlier_copy_of_the_same_bytes_is_not_mistaken_for_a_lost_request(pair):
    pair.link()
    pair.put(b"same")
    pair.run()
    pair.put(b"same")
    pair.front.misbehave(creates_version, lambda _: None)
    pair.run()
    pair.minio.put_object(**pair.where, Body=b"else")
    pair.front.behave()
    pair.run()
    assert pair.there() == [b"same", b"else", b"same"]


def test_two_markers_hide_the_object_until_both_are_deleted(pair):
    pair.link()
    pair.put(b"x")
    first, second = pair.delete(), pair.delete()
    pair.run()
    pair.delete(VersionId=second)
    pair.run()
    assert pair.there() == [b"x", None]
    pair.delete(VersionId=first)
    pair.run()
    assert pair.there() == [b"x"]


def test_a_marker_that_expired_there_hides_a_version_that_comes_later(pair):
    pair.put(b"old")
    pair.link()
    pair.put(b"new")
    pair.delete()
    pair.run()
    for row in pair.listed():
        pair.minio.delete_object(**pair.where, VersionId=row["VersionId"])
    pair.link(existing_objects=True)
    pair.run()
    assert pair.there() == [b"old", None]


def test_a_key_that_may_not_list_versions_finds_the_current_one(pair):
    pair.link()
    pair.put(b"once")
    pair.front.misbehave(creates_version, pair.front.lose_answer)
    pair.run()
    pair.front.misbehave(lambda call: "versions" in call.query, lambda _: error(403))
    pair.run()
    assert (pair.there(), pair.statuses()) == ([b"once"], ["COMPLETED"])


@pytest.mark.parametrize("is_deleted", [False, True])
def test_what_happens_after_a_lost_answer_reaches_the_copy(pair, is_deleted):
    pair.link()
    version = pair.put(b"x")
    pair.front.misbehave(creates_version, pair.front.lose_answer)
    pair.run()
    tags = [{"Key": "a", "Value": "b"}]
    pair.s3.put_object_tagging(**pair.where, Tagging={"TagSet": tags})
    if is_deleted:
        pair.delete(VersionId=version)
    pair.run()
    assert pair.there() == ([] if is_deleted else [b"x"])
    assert is_deleted or pair.minio.get_object_tagging(**pair.where)["TagSet"] == tags


def test_what_was_sent_just_before_a_rebuild_is_not_sent_twice(pair):
    pair.link()
    pair.put(b"x")
    queued = Transfer.objects.get()
    pair.run()
    PlainReplica.objects.all().delete()
    queued.save()
    FeedCursor.objects.filter(name=backlog.CONSUMER).delete()
    pair.run()
    assert (pair.there(), Transfer.objects.count()) == ([b"x"], 0)


def test_a_refused_version_holds_its_key_and_is_kept_from_lifecycle(pair):
    pair.link()
    for body in (b"first", b"second"):
        pair.put(body)
    pair.front.misbehave(lambda call: call.body == b"first", lambda _: error(500))
    pair.run(4)
    apply_lifecycle(pair.bucket, noncurrent_days=1)
    assert (pair.there(), pair.statuses()) == ([], ["FAILED", "PENDING"])
    pair.front.behave()
    pair.run()
    assert (pair.there(), pair.statuses()) == ([b"first", b"second"], ["COMPLETED"] * 2)


def test_a_delete_that_is_refused_holds_back_no_new_version(pair):
    pair.link()
    version = pair.put(b"locked there")
    pair.run()
    pair.front.misbehave(lambda call: call.method == "DELETE", lambda _: error(403))
    pair.delete(VersionId=version)
    pair.run(backlog.FAILED_AFTER)
    pair.put(b"new")
    pair.run()
    assert pair.there() == [b"locked there", b"new"]


@pytest.mark.parametrize("cause", ["existing objects", "skipped by an earlier release"])
def test_an_older_version_is_sent_and_the_order_restored(pair, cause):
    if cause == "existing objects":
        pair.put(b"old")
        pair.link()
    else:
        pair.link()
        pair.put(b"old")
        Transfer.objects.all().delete()
        versions(pair.bucket).update(replication="COMPLETED")
    erased, newer, marker = pair.put(b"erased there"), pair.put(b"newer"), pair.delete()
    pair.run()
    pair.minio.delete_object(**pair.where, VersionId=pair.listed()[0]["VersionId"])
    if cause == "existing objects":
        pair.link(existing_objects=True)
    else:
        Selection.objects.all().delete()
        Link.objects.update(is_tracked=False, history="")
    pair.run()
    assert pair.there() == [b"newer", None, b"old", b"newer", None]
    assert pair.statuses() == ["COMPLETED"] * 4

    for version in (marker, newer, erased):
        pair.delete(VersionId=version)
    pair.run()
    assert pair.there() == [b"old"]


@pytest.mark.parametrize("place", PLACES)
def test_a_new_home_knows_the_servers_ids(pair, place):
    pair.link()
    before, after, _ = map(pair.put, (b"deleted before", b"deleted after", b"tagged"))
    pair.run()
    pair.delete(VersionId=before)
    pair.s3.put_object_tagging(
        **pair.where, Tagging={"TagSet": (tags := [{"Key": "t", "Value": "1"}])}
    )
    change_home(pair.bucket, place)

    pair.delete(VersionId=after)
    pair.run()

    assert pair.there() == [b"tagged"]
    assert pair.minio.get_object_tagging(**pair.where)["TagSet"] == tags
    assert PlainReplica.objects.count() == 1


def test_a_new_home_finds_the_copy_that_its_former_home_had_just_sent(pair):
    pair.link()
    version = pair.put(b"once")
    waiting = list(Transfer.objects.all())
    pair.run()
    PlainReplica.objects.all().delete()  # as the standby last heard of it
    Transfer.objects.bulk_create(waiting)
    change_home(pair.bucket)

    pair.run()
    assert pair.there() == [b"once"]
    pair.delete(VersionId=version)
    pair.run()
    assert pair.there() == []


def test_a_new_home_does_not_take_somebody_elses_marker_for_its_own(pair):
    pair.link()
    pair.put(b"deleted")
    pair.delete()
    pair.minio.put_object(**pair.where, Body=b"theirs")
    pair.minio.delete_object(**pair.where)
    change_home(pair.bucket)

    pair.run(2)

    assert pair.there() == [b"theirs", None, b"deleted", None]


def test_only_a_repair_brings_back_what_was_deleted_there(pair):
    pair.link(existing_objects=True)
    pair.put(b"x")
    pair.run()
    pair.minio.delete_object(**pair.where, VersionId=pair.listed()[0]["VersionId"])
    pair.s3.put_object_tagging(**pair.where, Tagging={"TagSet": []})
    statements.changed("DELETE FROM feed_cursor")
    pair.run()
    assert (pair.there(), Transfer.objects.count()) == ([], 0)
    links.verify(Link.objects.get(), repair=True, actor="test")
    pair.run()
    assert pair.there() == [b"x"]


@pytest.mark.parametrize("is_aborted", [False, True])
def test_a_large_version_resumes_and_every_put_has_a_checksum(pair, is_aborted):
    pair.link()
    pair.put(LARGE)
    pair.put(LARGE[:PART])
    run_until(replicate, Link.objects.get().id, Transfer.objects.filter(sent_bytes=PART).exists)
    if is_aborted:
        upload_id = Transfer.objects.exclude(upload_id="").get().upload_id
        pair.minio.abort_multipart_upload(**pair.where, UploadId=upload_id)
    pair.run(2)

    assert pair.there() == [LARGE, LARGE[:PART]]
    puts = [call for call in pair.front.calls if call.method == "PUT"]
    numbers = [call.query.get("partNumber") for call in puts]
    assert numbers[-4:] == ["1", "2", "3", None]
    assert is_aborted or len(numbers) == 4
    for call in puts:
        assert base64.b64decode(call.headers["content-md5"]) == hashlib.md5(call.body).digest()


def test_the_parts_of_a_deleted_version_are_dropped(pair):
    pair.link()
    version = pair.put(LARGE)
    run_until(replicate, Link.objects.get().id, Transfer.objects.filter(sent_bytes=PART).exists)
    assert pair.minio.list_multipart_uploads(Bucket=pair.bucket, Prefix=KEY)["Uploads"]
    pair.delete(VersionId=version)
    pair.run()
    assert "Uploads" not in pair.minio.list_multipart_uploads(Bucket=pair.bucket, Prefix=KEY)


def with_opaque_etags(front, call):
    """Answer as a server does whose ETags are no MD5, because a KMS key encrypts its objects."""
    status, headers, body = front.forward(call)
    if "versions" in call.query:
        body = re.sub(rb"[0-9a-f]{4}(?=[0-9a-f]{28}(-\d+)?(&#34;|&quot;|\")</ETag>)", b"0000", body)
    return status, headers | {"x-amz-server-side-encryption": "aws:kms"}, body


@pytest.mark.parametrize("body", [b"ours", LARGE], ids=["small", "large"])
@pytest.mark.parametrize("has_arrived", [False, True])
def test_only_the_same_bytes_count_as_a_lost_request_at_a_server_that_encrypts(
    pair, body, has_arrived
):
    pair.link()
    pair.put(body)
    pair.front.misbehave(creates_version, pair.front.lose_answer if has_arrived else lambda _: None)
    pair.run()
    if not has_arrived:
        pair.minio.put_object(**pair.where, Body=bytes(len(body)))
    pair.front.answer = partial(with_opaque_etags, pair.front)
    pair.run()
    assert [one == body for one in pair.there()] == ([True] if has_arrived else [False, True])
    assert pair.statuses() == ["COMPLETED"]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_after_a_rebuild_another_object_of_the_same_size_is_not_taken_for_ours(pair, is_deleted):
    pair.link()
    version = pair.put(LARGE)
    pair.minio.put_object(**pair.where, Body=bytes(len(LARGE)))
    if is_deleted:
        pair.delete(VersionId=version)
    FeedCursor.objects.filter(name=backlog.CONSUMER).delete()
    pair.run()
    assert [one == LARGE for one in pair.there()] == ([False] if is_deleted else [False, True])


def test_a_swift_manifest_is_refused_instead_of_sent_as_the_objects_bytes(pair):
    pair.link()
    manifest = {"x-object-manifest": f"{pair.bucket}/segments/"}
    pair.api.swift("PUT", f"/{pair.bucket}/big", headers=manifest, expect=201)
    pair.api.swift("PUT", f"/{pair.bucket}/small", b"data", {"x-delete-after": "1000"}, expect=201)
    pair.run()
    assert [row["Key"] for row in pair.listed()] == ["small"]
    assert "Swift large object" in Transfer.objects.get(key="big").last_error


def test_a_lost_version_holds_back_no_later_one_and_never_replaces_it(pair, monkeypatch):
    async def fail(*_):
        raise DataLost

    pair.link()
    pair.put(b"lost")
    with monkeypatch.context() as patched:
        patched.setattr(changes, "open_version", fail)
        pair.run(3)
    pair.put(b"again")

    pair.run(2)

    assert pair.there() == [b"again"]
    assert pair.statuses() == ["FAILED", "COMPLETED"]

    Transfer.objects.update(last_error="", attempts=0, retry_at=None)  # as after a rebuild
    pair.run(3)
    assert pair.there()[-2:] == [b"lost", b"again"]


def test_verify_lists_an_undecided_version_that_is_not_current(pair):
    pair.link()
    older = pair.put(b"older")
    pair.link(prefix="odd/")
    pass_a_minute(pair.bucket)
    pair.put(b"newer")
    change_home(pair.bucket, EARLIER)
    pair.run()

    links.verify(Link.objects.get(), actor="test")
    pair.run()

    assert pair.there() == [b"newer"]
    assert [one["version"] for one in Link.objects.get().report["findings"]] == [older]
    links.verify(Link.objects.get(), actor="test", repair=True)
    pair.run(2)
    assert pair.there()[-2:] == [b"older", b"newer"]
    assert pair.statuses() == ["COMPLETED"] * 2
