"""Importing from real MinIO through a front: failing objects, outages, large objects, and order."""

import json
import random
import re
import threading
from datetime import timedelta

import pytest

from buckets import control
from objects.models import Upload
from objstore_core.base import clock
from objstore_core.base.names import random_hex
from objstore_core.jobs.step import NotYet
from objstore_features.importing import copying, starting
from objstore_features.replication.models import ImportItem
from objstore_features.replication.peers import remote_client
from tests.support.front import dripping, endless, error
from tests.support.in_process.boto import read
from tests.support.in_process.replicating import (
    DELETES,
    link,
    minio_behind_front,
    run,
    run_until,
    shrink_pieces,
    versions,
)
from tests.support.regions import create_versioned
from workers.handlers.replicas.imports import imports

pytestmark = pytest.mark.cluster

PIECE = 128 << 10
LARGE = random.Random(0).randbytes(3 * PIECE + 1000)


@pytest.fixture(scope="module")
def far(site):
    with minio_behind_front() as parts:
        yield parts


class Source:
    def __init__(self, api, far):
        self.minio, self.front, self._remote = far
        self._tenant, self.bucket = api.tenant.name, f"import-{random_hex(12)}"
        create_versioned(self.bucket, self.minio)

    def put(self, key, body=b"body", bucket=None):
        self.minio.put_object(Bucket=bucket or self.bucket, Key=key, Body=body)

    def start(self, *others):
        self.run, _ = starting.start(self._remote, [self.bucket, *others], self._tenant, "test")
        return str(self.run.id)

    def finish(self):
        """The findings of the import."""
        ImportItem.objects.update(retry_at=None)
        list(imports(str(self.run.id), None, None))
        self.run.refresh_from_db()
        assert self.run.finished
        assert not self.run.items.exists()
        return [(one["problem"], one.get("key")) for one in self.run.report["findings"]]

    def keys(self, bucket=None):
        return [one.key for one in versions(bucket or self.bucket)]

    def ranges(self):
        found = (call.headers.get("range") for call in self.front.calls)
        return [int(one[6:].partition("-")[0]) // PIECE for one in found if one]

    def staged(self):
        return Upload.objects.filter(bucket__name=self.bucket, state="open")

    def run_to_piece(self, number):
        has_piece = self.staged().filter(sent_parts__number=number).exists
        run_until(imports, self.start(), has_piece)


@pytest.fixture
def source(api, far, monkeypatch):
    shrink_pieces(monkeypatch, PIECE)
    monkeypatch.setattr(copying, "backoff_s", lambda _: 0)
    monkeypatch.setattr(copying, "ATTEMPTS", 2)
    far[1].behave()
    far[1].calls.clear()
    return Source(api, far)


def is_get(call, key):
    return call.key == key and "tagging" not in call.query


FAULTS = {
    "unavailable": lambda front, call: error(503, "SlowDownRead"),
    "denied": lambda front, call: error(403, "AccessDenied"),
    "hung up": lambda front, call: None,
    "cut": lambda front, call: (*front.forward(call)[:2], b"bo"),
    "damaged": lambda front, call: (*front.forward(call)[:2], b"bodY"),
    "endless": lambda front, call: endless(front),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_an_unreadable_object_is_named_and_stops_no_other(source, fault):
    for key in ("a", "bad", "c"):
        source.put(key)
    source.front.misbehave(
        lambda call: is_get(call, "bad"), lambda call: FAULTS[fault](source.front, call)
    )
    source.start()
    assert source.finish() == [("failed", "bad"), ("missing", "bad")]
    assert source.keys() == ["a", "c"]


def test_a_dripping_body_meets_its_deadline(source, monkeypatch):
    read_piece = remote_client.RemoteClient.read

    async def impatient(self, stream):
        with monkeypatch.context() as patch:
            patch.setattr(remote_client, "ANSWER_S", 0.3)
            return await read_piece(self, stream)

    monkeypatch.setattr(remote_client.RemoteClient, "read", impatient)
    source.put("bad")
    source.front.misbehave(lambda call: is_get(call, "bad"), lambda _: dripping(source.front))
    source.start()
    source.finish()
    assert "did not answer" in source.run.report["findings"][0]["detail"]


def test_an_outage_of_the_source_fails_no_object(source):
    source.put("a")
    subject = source.start()

    def go_down(call):
        source.front.answer = lambda _: error(503)
        return error(503)

    source.front.misbehave(lambda call: call.key, go_down)
    with pytest.raises(NotYet, match="on purpose"):
        list(imports(subject, None, None))
    assert ImportItem.objects.get(run=source.run).attempts == 0
    source.front.behave()
    assert (source.finish(), source.keys()) == ([], ["a"])


@pytest.mark.parametrize("fault", ["unavailable", "circular"])
def test_a_bucket_that_cannot_be_listed_stops_no_other(source, fault):
    second = f"{source.bucket}-2"
    source.minio.create_bucket(Bucket=second)
    source.put("a", bucket=second)
    source.start(second)
    circle = b"<R><IsTruncated>true</IsTruncated><NextKeyMarker>a</NextKeyMarker></R>"
    source.front.misbehave(
        lambda call: "versions" in call.query,
        lambda _: error(503) if fault == "unavailable" else (200, {}, circle),
    )
    assert (source.finish(), source.keys(second)) == ([("bucket", None)], ["a"])


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_large_object_resumes(s3, source, is_encrypted):
    if is_encrypted:
        s3.create_bucket(Bucket=source.bucket)
        default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        s3.put_bucket_encryption(
            Bucket=source.bucket, ServerSideEncryptionConfiguration={"Rules": [default]}
        )
    source.put("k", LARGE)
    source.run_to_piece(2)
    assert source.finish() == []
    assert (source.ranges(), read(s3, source.bucket, "k")) == ([0, 1, 2, 3], LARGE)
    assert bool(versions(source.bucket).get().encryption) == is_encrypted
    assert (source.run.copied_bytes, source.staged().count()) == (len(LARGE), 0)


def test_a_large_object_replaces_an_earlier_import_in_a_bucket_without_versions(s3, source):
    source.bucket += "-flat"
    source.minio.create_bucket(Bucket=source.bucket)
    for body in (b"small", LARGE):
        source.put("k", body)
        source.start()
        assert (source.finish(), read(s3, source.bucket, "k")) == ([], body)


def test_a_large_object_is_checked_against_its_etag(source):
    source.put("k", LARGE)
    source.front.misbehave(
        lambda call: call.headers.get("range", "").startswith(f"bytes={PIECE}-"),
        lambda call: (*source.front.forward(call)[:2], bytes(PIECE)),
    )
    source.start()
    assert source.finish() == [("failed", "k"), ("missing", "k")]
    assert not source.staged().exists()


def test_the_ranges_of_two_objects_are_not_mixed(source):
    """An encrypted object is not checked against its ETag, and a source may ignore If-Match."""

    def replaced_after_two_pieces(call):
        status, headers, body = source.front.forward(call)
        headers["x-amz-server-side-encryption"] = "AES256"
        if source.ranges()[-1] >= 2:
            headers["etag"], body = '"another"', bytes(len(body))
        return status, headers, body

    source.put("k", LARGE)
    source.front.misbehave(lambda call: "range" in call.headers, replaced_after_two_pieces)
    source.start()
    assert source.finish() == [("failed", "k"), ("missing", "k")]
    assert not source.staged().exists()


def test_a_stalled_large_object_blocks_no_other_key_or_bucket(source):
    second, released = f"{source.bucket}-2", threading.Event()
    source.minio.create_bucket(Bucket=second)
    for number in range(4):
        source.put(f"large{number}", LARGE)
    source.put("small")
    source.put("other", LARGE[:PIECE], second)
    source.front.misbehave(
        lambda call: "range" in call.headers,
        lambda call: released.wait(120) and source.front.forward(call),
    )
    run_until(imports, source.start(second), lambda: source.keys() and source.keys(second))
    released.set()
    assert source.finish() == []


def test_a_version_that_is_imported_again_is_replicated_again(api, s3, source):
    target = api.new_bucket("Enabled")
    create_versioned(source.bucket, s3)
    link(api, source.bucket, (target, DELETES))
    source.put("k")
    for _ in range(2):
        source.start()
        source.finish()
        run(source.bucket)
        assert source.keys(target) == ["k"]
        s3.delete_object(Bucket=source.bucket, Key="k", VersionId=versions(source.bucket)[0].id.hex)
        run(source.bucket)
        assert source.keys(target) == []
    api.delete(f"buckets/{source.bucket}/replication", expect=204)


@pytest.mark.parametrize("position", [[0, "copy", "a"], [0, "compare", "a"]])
def test_a_run_of_an_earlier_release_goes_on(source, position):
    for key in ("a", "b"):
        source.put(key)
    source.start()
    source.run.position = position
    source.run.save()
    missing = "a" if position[1] == "copy" else "b"
    assert source.finish() == [("missing", missing)]


@pytest.mark.parametrize(
    "history",
    [
        [("Version", 1), ("DeleteMarker", 0), ("Version", 0)],
        [("Version", 0), ("Version", 0), ("DeleteMarker", 0), ("Version", 0), ("DeleteMarker", 0)],
        [("DeleteMarker", 0), ("Version", 0), ("DeleteMarker", 0), ("Version", 0)],
        [("Version", 0), ("DeleteMarker", 5)],  # a multipart upload that began before the delete
    ],
)
def test_versions_and_markers_keep_the_order_of_the_listing(source, history):
    rows = "".join(
        f"<{kind}><Key>k</Key><VersionId>{number}</VersionId><Size>{int(kind == 'Version')}</Size>"
        f"<IsLatest>{str(not number).lower()}</IsLatest><ETag>e{number}</ETag>"
        f"<LastModified>2024-05-01T10:00:0{second}.000Z</LastModified></{kind}>"
        for number, (kind, second) in enumerate(history)
    )

    def answer(call):
        if "versions" in call.query:
            return 200, {}, f"<ListVersionsResult>{rows}</ListVersionsResult>".encode()
        if call.key == "k":
            return 200, {}, b"<Tagging/>" if "tagging" in call.query else b"x"
        return source.front.forward(call)

    source.front.answer = answer
    source.start()
    assert source.finish() == []
    expected = [f"e{n}" if kind == "Version" else "" for n, (kind, _) in enumerate(history)]
    assert [one.etag for one in versions(source.bucket)] == expected


def test_listings_show_the_times_of_the_source_to_the_millisecond(s3, source):
    for key in ("a", "a", "b", "c"):
        source.put(key)
    source.minio.delete_object(Bucket=source.bucket, Key="c")
    source.start()
    assert source.finish() == []

    def times(client):
        listed = client.list_object_versions(Bucket=source.bucket)
        current = client.list_objects_v2(Bucket=source.bucket)["Contents"]
        return [
            row["LastModified"] for row in listed["Versions"] + listed["DeleteMarkers"] + current
        ]

    assert times(s3) == times(source.minio)


def test_an_older_object_that_was_written_here_is_not_replaced(s3, source):
    source.bucket += "-flat"
    for client in (s3, source.minio):
        client.create_bucket(Bucket=source.bucket)
    s3.put_object(Bucket=source.bucket, Key="k", Body=b"own")
    later = b"<LastModified>" + (clock.now() + timedelta(seconds=5)).isoformat().encode()

    def dated_later(call):
        status, headers, body = source.front.forward(call)
        body = re.sub(rb"<LastModified>[^<]*", later, body)
        return status, headers | {"content-length": str(len(body))}, body

    source.put("k")
    source.front.misbehave(lambda call: "list-type" in call.query, dated_later)
    source.start()
    assert ("failed", "k") in source.finish()
    assert read(s3, source.bucket, "k") == b"own"


def test_each_dropped_lifecycle_element_is_reported_and_no_rule_is_widened(source):
    days = "<Expiration><Days>9</Days></Expiration>"
    rules = {
        "all": days.replace("</Days>", "</Days><ExpiredObjectAllVersions>true"
                            "</ExpiredObjectAllVersions>"),
        "markers": "<DelMarkerExpiration><Days>3</Days></DelMarkerExpiration>",
        "narrow": f"<Filter><Suffix>.tmp</Suffix></Filter>{days}",
        "tier": f"<Transition><Days>1</Days><StorageClass>WARM</StorageClass></Transition>{days}",
        "plain": f"<Filter><And><Tag><Key>a</Key><Value>b</Value></Tag></And></Filter>{days}",
    }  # fmt: skip
    listed = "".join(
        f"<Rule><ID>{name}</ID><Status>Enabled</Status>{rule}</Rule>"
        for name, rule in rules.items()
    )
    document = f"<LifecycleConfiguration>{listed}</LifecycleConfiguration>".encode()
    source.front.misbehave(lambda call: "lifecycle" in call.query, lambda _: (200, {}, document))
    source.start()
    source.finish()
    details = [one["detail"] for one in source.run.report["findings"]]
    named = ("ExpiredObjectAllVersions", "DelMarkerExpiration", "Filter/Suffix", "WARM")
    assert all(name in detail for name, detail in zip(named, details, strict=True))
    carried = json.loads(control.get(source.bucket).documents["lifecycle"])
    assert [(one["id"], one["tags"]) for one in carried] == [
        ("all", {}),
        ("tier", {}),
        ("plain", {"a": "b"}),
    ]


def test_a_deny_in_minios_bucket_policy_binds_only_anonymous_requests(s3, source):
    statements = [
        {"Effect": effect, "Principal": {"AWS": [principal]}, "Action": "s3:GetObject"}
        | {"Resource": f"arn:aws:s3:::{source.bucket}/{keys}"}
        for effect, principal, keys in (
            ("Allow", "*", "*"),
            ("Deny", "*", "secret"),
            ("Allow", "bob", "secret"),
        )
    ]
    policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
    source.minio.put_bucket_policy(Bucket=source.bucket, Policy=policy)
    source.put("secret")
    source.start()
    assert source.finish() == [("setting", None)]
    assert read(s3, source.bucket, "secret") == b"body"
    carried = json.loads(s3.get_bucket_policy(Bucket=source.bucket)["Policy"])["Statement"]
    only_anonymous = {"StringEquals": {"aws:PrincipalType": "Anonymous"}}
    assert [one["Condition"] for one in carried] == [only_anonymous] * 2
