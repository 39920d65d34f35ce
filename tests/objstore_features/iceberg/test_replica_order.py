"""A replica's catalog never names a file that the replica lacks."""

import pytest

from objstore_core.jobs.catalogue import REPLICATION_CATCH_UP
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_features.replication.errors import Refused
from objstore_features.replication.models import Link, Resync
from objstore_features.replication.targets.local import LocalTarget
from objstore_features.replication.transfers import backlog, resync
from tests.support.iceberg import SCHEMA, rows
from tests.support.iceberg_updates import key_of
from tests.support.in_process import replicating
from workers.handlers.replicas.replicate import replicate


@pytest.fixture
def target(api, bucket):
    api.put(f"buckets/{bucket}/versioning", {"enabled": True}, expect=200)
    yield api.new_bucket("Enabled")
    Link.objects.all().delete()


@pytest.fixture
def failing(monkeypatch):
    """The ends of the keys that cannot be sent."""
    endings = [".parquet"]

    async def apply(self, change, send=LocalTarget.apply):
        if change.transfer.key.endswith(tuple(endings)):
            raise Refused("unreadable")
        return await send(self, change)

    monkeypatch.setattr(LocalTarget, "apply", apply)
    return endings


def changes_in_catalog(bucket):
    newest = replicating.versions(bucket).filter(key__startswith="_iceberg/").first()
    return int(newest.metadata["counter"]) if newest else 0


def test_a_commit_and_later_deletes_wait_for_its_files(target, catalog, failing, api, s3, bucket):
    replicating.link(api, bucket, (target, replicating.DELETES))
    s3.put_object(Bucket=bucket, Key="unrelated.csv")
    failing.append(".csv")
    table = catalog.create_table("sales.t", SCHEMA)
    first = key_of(table.metadata_location)
    table.append(rows(1))
    s3.delete_object(Bucket=bucket, Key=first)
    markers = replicating.versions(target).filter(is_marker=True)

    for _ in range(backlog.FAILED_AFTER + 1):
        replicating.run(bucket)
    assert (changes_in_catalog(target), markers.count()) == (2, 0)

    failing.remove(".parquet")
    replicating.run(bucket)
    assert (changes_in_catalog(target), markers.count()) == (3, 1)


def test_an_existing_catalog_waits_for_files_that_are_queued_after_it(
    target, orders, failing, api, bucket, monkeypatch
):
    replicating.link(api, bucket, (target, {"existing_objects": True}))
    link = Link.objects.get(bucket__name=bucket)
    monkeypatch.setattr(resync, "PAGE", 3)
    resync.step(Resync.objects.get(bucket=link.bucket), "", resync.AFTER_KEY)
    list(replicate(str(link.id), None, None))
    assert (link.transfer_set.count(), changes_in_catalog(target)) == (3, 0)

    replicating.run(bucket)
    assert changes_in_catalog(target) == 2

    failing.clear()
    enqueue(REPLICATION_CATCH_UP, link.id)
    comparison = Job.objects.filter(family=REPLICATION_CATCH_UP.name, subject=str(link.id))
    comparison.update(cursor=["history", "_iceberg/z", {}])
    replicating.run(bucket)
    assert changes_in_catalog(target) == 2

    comparison.delete()
    replicating.run(bucket)
    assert changes_in_catalog(target) == 3


@pytest.mark.parametrize(("prefix", "data_files"), [("", 2), ("sales/", 1)])
def test_a_rule_that_sends_the_catalog_also_sends_its_tables_existing_files(
    target, orders, api, s3, bucket, prefix, data_files
):
    s3.put_object(Bucket=bucket, Key="sales/unrelated.parquet")
    replicating.link(api, bucket, (target, {"prefix": prefix}))
    orders.append(rows(2))

    replicating.run(bucket)

    assert replicating.versions(target).filter(key__endswith=".parquet").count() == data_files
    assert changes_in_catalog(target) == (0 if prefix else 4)


def test_deleting_an_unsendable_version_releases_the_catalog(
    target, catalog, failing, api, s3, bucket
):
    replicating.link(api, bucket, (target, {}))
    catalog.create_table("sales.t", SCHEMA).append(rows(1))
    replicating.run(bucket)
    [failure] = api.get(f"buckets/{bucket}/replication/failures").json()["results"]
    assert changes_in_catalog(target) == 2

    named = {"Bucket": bucket, "Key": failure["key"]}
    s3.delete_object(**named, VersionId=s3.head_object(**named)["VersionId"])
    failing.clear()
    replicating.run(bucket)

    assert changes_in_catalog(target) == 3
    assert not replicating.versions(target).filter(key=failure["key"]).exists()
