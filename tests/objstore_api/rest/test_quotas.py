"""Quotas of buckets and tenants, through S3, REST and the commands."""

import io
import json
import random
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.core.management import call_command

from objects.access.authorization import look_up
from objects.engine import writing as write
from objects.metadata.commits import Commits, Row
from objects.values.draft import Draft
from objstore_core.base.db.pools import Lanes
from objstore_core.base.errors import QuotaExceeded
from objstore_core.base.io import bridge
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.tenants import limits
from objstore_core.tenants.models import Audit
from objstore_features.replication.models import Link
from tests.support.in_process.boto import posted_form, read, refused, upload_parts
from tests.support.in_process.replicating import DELETES, link, run
from workers.handlers.versions.usage import FOLD
from workers.runtime import gauges

MIB = 1 << 20


def limit(api, bucket, **changes):
    return api.patch(f"buckets/{bucket}/limits", changes, expect=200).json()


def used(api, bucket):
    shown = api.get(f"buckets/{bucket}/limits", expect=200).json()
    return shown["used_bytes"], shown["used_objects"]


def put(api, bucket, key, size):
    return api.s3("PUT", f"/{bucket}/{key}", b"x" * size).status


def command(*words):
    out = io.StringIO()
    call_command(*words, "--json", stdout=out)
    return json.loads(out.getvalue())


def empty_put(api, bucket, key, size):
    """A commit row that claims a size, without bytes."""
    found = bridge.run(look_up(api.site.store, api.signer.access_key, bucket))
    body = write.described(write.new_id(), found, key, Draft())
    return Row("put", found, key, body | {"size": size, "etag": "0" * 32, "extents": []})


def test_two_of_eleven_puts_fit(api, bucket):
    assert command("bucket", "set", bucket, "--quota", "2MiB")["quota_bytes"] == 2 * MIB

    assert [put(api, bucket, n, MIB) for n in range(11)] == [200] * 2 + [403] * 9
    assert used(api, bucket) == (2 * MIB, 2)

    assert command("bucket", "set", bucket, "--quota", "none")["quota_bytes"] is None
    assert put(api, bucket, "more", MIB) == 200
    limit(api, bucket, quota_bytes=3 * MIB)
    assert put(api, bucket, "byte", 1) == 403
    assert Audit.objects.filter(action="bucket.limits", subject=bucket).count() == 3


@pytest.mark.parametrize("unit", [1, MIB])
def test_an_overwrite_counts_its_difference(api, s3, bucket, unit):
    limit(api, bucket, quota_bytes=3 * unit, quota_objects=1)

    assert [put(api, bucket, "a", n * unit) for n in (2, 3, 4)] == [200, 200, 403]
    assert len(read(s3, bucket, "a")) == 3 * unit
    assert put(api, bucket, "empty", 0) == 403
    limit(api, bucket, quota_bytes=0)
    assert put(api, bucket, "a", 2 * unit) == 200


def test_deletes_work_over_quota_and_make_room(api, s3, versioned):
    first = s3.put_object(Bucket=versioned, Key="a", Body=b"12345")["VersionId"]
    limit(api, versioned, quota_bytes=0, quota_objects=0)

    marker = s3.delete_object(Bucket=versioned, Key="a")["VersionId"]
    s3.delete_object(Bucket=versioned, Key="a", VersionId=marker)
    assert used(api, versioned) == (5, 1)

    limit(api, versioned, quota_bytes=9, quota_objects=None)
    assert put(api, versioned, "a", 5) == 403
    s3.delete_object(Bucket=versioned, Key="a", VersionId=first)
    assert put(api, versioned, "a", 9) == 200


def test_open_parts_count_until_they_are_completed_or_aborted(api, s3, bucket, small_parts):
    limit(api, bucket, quota_bytes=10)
    where = {"Bucket": bucket, "Key": "open"}
    where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]
    for size in (6, 8):
        s3.upload_part(**where, PartNumber=1, Body=b"x" * size)

    with refused("QuotaExceeded", "bucket's quota of bytes"):
        s3.upload_part(**where, PartNumber=2, Body=b"xxx")
    assert put(api, bucket, "a", 3) == 403
    s3.abort_multipart_upload(**where)
    upload_parts(s3, bucket, "whole", [b"12345", b"67890"])
    assert used(api, bucket) == (10, 1)

    limit(api, bucket, quota_bytes=None, quota_objects=1)
    with refused("QuotaExceeded", "objects"):
        upload_parts(s3, bucket, "second", [b"1"])
    assert used(api, bucket) == (11, 1)


def test_a_full_bucket_refuses_copies_and_allows_moves(api, s3, bucket):
    limit(api, bucket, quota_bytes=5)
    put(api, bucket, "a", 5)

    def batch(operation):
        item = {"bucket": bucket, "key": "a", "dest_key": "b"}
        return api.post("batch", {"operation": operation, "operations": [item]}).text

    with refused("QuotaExceeded"):
        s3.copy_object(Bucket=bucket, Key="b", CopySource=f"{bucket}/a")
    assert "QuotaExceeded" in batch("copy")
    batch("move")
    assert (read(s3, bucket, "b"), used(api, bucket)) == (b"xxxxx", (5, 1))


def test_a_post_form_needs_room(site, api, s3, bucket):
    limit(api, bucket, quota_bytes=6)

    stored, denied = (site.send_s3(posted_form(s3, bucket, key, "text")) for key in "ab")

    assert (stored.status, denied.status) == (204, 403)
    assert b"QuotaExceeded" in denied.body
    assert used(api, bucket) == (4, 1)


def test_restoring_a_version_needs_room(api, s3, versioned):
    put(api, versioned, "a", 4)
    s3.delete_object(Bucket=versioned, Key="a")
    limit(api, versioned, quota_bytes=6)

    denied = api.post(f"buckets/{versioned}/versions/restore", {"key": "a"}, expect=403)

    assert b"QuotaExceeded" in denied.content
    assert used(api, versioned) == (4, 0)


def test_a_tenant_quota_spans_its_buckets_and_only_operators_set_it(api, operator, bucket):
    path, second = f"tenants/{api.tenant.name}/limits", api.new_bucket()
    put(api, bucket, "before", 4)
    api.patch(path, {"quota_bytes": 10}, expect=403)
    operator.patch(path, {"quota_bytes": 10}, expect=200)

    assert [put(api, second, "a", size) for size in (7, 6)] == [403, 200]
    refusal = api.put(f"buckets/{bucket}/objects/b", b"x", expect=403).json()
    assert (refusal["code"], "tenant's" in refusal["detail"]) == ("QuotaExceeded", True)
    assert command("tenant", "show", api.tenant.name)["used_bytes"] == 10

    statements.rows(FOLD, batch=10_000)
    gauges.measure()
    assert metrics.quota_used.values["tenant", api.tenant.name, "bytes"] == 1
    api.s3("DELETE", f"/{bucket}/before")
    assert put(api, second, "c", 4) == 200


def test_replicas_need_room_and_replicated_deletes_do_not(api, s3, versioned):
    target = api.new_bucket("Enabled")
    limit(api, target, quota_bytes=4)
    link(api, versioned, (target, DELETES))
    try:
        put(api, versioned, "fits", 4)
        run(versioned)
        put(api, versioned, "too-much", 1)
        s3.delete_object(Bucket=versioned, Key="fits")
        run(versioned)
        assert used(api, target) == (4, 0)

        limit(api, target, quota_bytes=5)
        run(versioned)
        assert read(s3, target, "too-much") == b"x"
    finally:
        Link.objects.all().delete()


def test_a_refusal_leaves_the_rest_of_its_batch(api, other, bucket, site):
    limit(api, bucket, quota_bytes=10)
    rows = [empty_put(api, bucket, key, size) for key, size in (("a", 6), ("b", 6), ("c", 4))]
    rows.insert(2, empty_put(other, other.new_bucket(), "free", 100))

    outcomes = bridge.run(site.store.commits._send(rows))

    assert [one.outcome for one in outcomes] == ["done", "quota bucket bytes", "done", "done"]
    assert used(api, bucket) == (10, 2)


def test_a_batch_that_fits_is_accounted_once(api, bucket, site):
    limit(api, bucket, quota_bytes=100, quota_objects=21)
    put(api, bucket, "first", 0)
    rows = [empty_put(api, bucket, str(n), 5) for n in range(20)]

    bridge.run(site.store.commits._send(rows))

    deltas = "SELECT bytes, objects FROM usage_delta WHERE bucket_id = %s ORDER BY 1"
    assert statements.rows(deltas, rows[0].body["bucket_id"]) == [(0, 1), (100, 20)]
    assert [put(api, bucket, "first", 1), put(api, bucket, "empty", 0)] == [403, 403]


def test_batches_are_decided_as_their_rows_would_be_one_by_one(api, site):
    buckets, chance, stored, seen = (
        [api.new_bucket(), api.new_bucket()],
        random.Random(1),
        {},
        set(),
    )
    command("tenant", "set", api.tenant.name, "--quota", "150")
    limit(api, buckets[0], quota_objects=9)

    def expected(bucket, key, size):
        after = stored | {(bucket, key): size}
        if sum(name == buckets[0] for name, _ in after) > 9:
            return "quota bucket objects"
        if sum(after.values()) > 150:
            return "quota tenant bytes"
        stored.update(after)
        return "done"

    for _ in range(60):
        puts = [
            (chance.choice(buckets), str(chance.randrange(16)), chance.randrange(20))
            for _ in range(chance.randint(1, 6))
        ]
        sent = bridge.run(site.store.commits._send([empty_put(api, *one) for one in puts]))
        outcomes = [one.outcome for one in sent]
        assert outcomes == [expected(*one) for one in puts]
        seen.update(outcomes)
        bucket, key = chance.choice(list(stored))
        api.s3("DELETE", f"/{bucket}/{key}")
        del stored[bucket, key]

    assert len(seen) == 3
    assert sum(used(api, bucket)[0] for bucket in buckets) == sum(stored.values())


def test_concurrent_gateways_fill_a_quota_exactly(api, site):
    buckets = [api.new_bucket(), api.new_bucket()]
    command("tenant", "set", api.tenant.name, "--quota-objects", "25")
    rows = [empty_put(api, buckets[n % 2], str(n), 1) for n in range(60)]

    async def gateways():
        lanes = [Lanes(site.store.config.database) for _ in range(3)]
        return lanes, [Commits(one, connections=2, waiting=1) for one in lanes]

    lanes, commits = bridge.run(gateways())
    try:
        with ThreadPoolExecutor(12) as pool:
            sent = pool.map(lambda n: bridge.run(commits[n % 3].commit(rows[n], None)), range(60))
            outcomes = sorted(one.outcome for one in sent)
    finally:
        for one in lanes:
            bridge.run(one.close())

    assert outcomes == ["done"] * 25 + ["quota tenant objects"] * 35


def test_a_large_body_is_refused_unread(api, bucket, site):
    class Unreadable:
        length = 64 * MIB

    limit(api, bucket, quota_bytes=MIB)
    found = bridge.run(look_up(site.store, api.signer.access_key, bucket))

    with pytest.raises(QuotaExceeded):
        bridge.run(write.put(site.store, found, "large", Unreadable(), Draft()))


@pytest.mark.parametrize(
    "body", [{"quota_bytes": -1}, {"quota_objects": 1 << 70}, {"rate_limit": 0}, {"quota": 1}]
)
def test_invalid_limits_are_refused(api, bucket, body):
    api.patch(f"buckets/{bucket}/limits", body, expect=400)


def test_limits_are_read_as_people_type_them():
    assert limits.parse("quota_bytes", " 1.5 gb ") == 1536 * MIB
    assert limits.parse("quota_bytes", limits.size_text(1536 * MIB)) == 1536 * MIB
    assert limits.parse("quota_objects", "1,000,000") == 10**6
    assert limits.parse("rate_limit", "100/s") == 100
    assert limits.parse("rate_limit", "None") is None
