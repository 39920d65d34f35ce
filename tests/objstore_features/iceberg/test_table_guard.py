"""Batches, restores, lifecycle and tiering leave a live table whole."""

from datetime import timedelta

import pytest
from django.db.models import F

from buckets import control
from objects import blocking
from objects.access.requester import Requester
from objects.services import table_guard
from objects.services.versions import rename
from objects.values.client import ClientInfo
from objstore_core.base import clock
from objstore_core.base.errors import InvalidRequest
from tests.support.iceberg import SCHEMA, connect, ids, rows
from tests.support.iceberg_updates import key_of
from tests.support.in_process.leveled import BODY, Leveled
from tests.support.in_process.replicating import versions
from tests.support.in_process.tiered import finish
from tests.support.work import perform
from workers.handlers.versions.delete_at import delete_at
from workers.handlers.versions.lifecycle import lifecycle
from workers.runtime.runner import run_job


@pytest.fixture
def tiered(api, endpoint, tmp_path):
    """A warehouse whose `create` makes a table in `t/`, with its metadata in `t/meta/`."""
    made = Leveled(api, tmp_path / "tier")
    api.put(f"buckets/{made.bucket}/iceberg", {"enabled": True}, expect=200)
    catalog, at = connect(endpoint, made.bucket, api.key), f"s3://{made.bucket}/t"
    catalog.create_namespace("sales")
    paths = {"write.metadata.path": f"{at}/meta", "write.data.path": f"{at}/rows"}
    made.create = lambda: catalog.create_table("sales.t", SCHEMA, at, properties=paths)
    yield made
    made.forget()


def test_a_restore_brings_back_a_tables_lost_files_and_removes_none(
    catalog, orders, api, s3, bucket
):
    api.put(f"buckets/{bucket}/versioning", {"enabled": True}, expect=200)
    lost = versions(bucket).get(key__endswith=".parquet").key
    versions(bucket).update(last_modified=F("last_modified") - timedelta(hours=2))
    orders.append(rows(2))
    s3.delete_object(Bucket=bucket, Key=lost)
    s3.put_object(Bucket=bucket, Key="sales/notes.txt")
    request = {"operation": "restore", "bucket": bucket, "prefix": "sales/"}

    at = (clock.now() - timedelta(hours=1)).isoformat()
    job = api.post("batch", request | {"at": at}, expect=202).json()["id"]
    run_job(job)

    report = api.get(f"batch/{job}").json()
    assert (report["succeeded"], report["failed"]) == (2, 4)
    assert "Iceberg table sales.orders" in report["failures"][0]["detail"]
    assert ids(catalog, "sales.orders") == [1, 2]


def test_batches_change_a_tables_files_only_once_it_is_dropped(catalog, orders, api, s3, bucket):
    def fails(operation, **item):
        request = {"operation": operation, "operations": [{"bucket": bucket, **item}]}
        return api.post("batch", request, expect=200).json()["failed"]

    key, who = key_of(orders.metadata_location), Requester(api.key.access_key, ClientInfo())
    staged = key_of(catalog.create_table_transaction("sales.s", SCHEMA).table_metadata.location)
    assert not fails("copy", key=key, dest_key="copy")
    assert not fails("copy", key=key, dest_key=f"{staged}/data/1")

    assert fails("delete", key=key)
    assert fails("delete", key=key, version_id="null")
    assert fails("delete", key=f"{staged}/data/1")
    assert fails("move", key=key, dest_key="moved")
    assert fails("copy", key="copy", dest_key=key)
    with pytest.raises(InvalidRequest, match="Iceberg table"):
        blocking.call(rename.rename_prefix, who, bucket, "sales/", "old/")

    catalog.drop_table("sales.orders")
    assert not fails("delete", key=key)


def test_swifts_expiry_skips_a_tables_files(catalog, orders, s3, bucket):
    s3.put_object(Bucket=bucket, Key="sales/notes.txt")
    versions(bucket).update(headers={"x-delete-at": "1000000000"})

    perform(delete_at)

    versions(bucket).update(headers={})
    assert not versions(bucket).filter(key="sales/notes.txt").exists()
    assert ids(catalog, "sales.orders") == [1]


def test_transitions_keep_a_table_readable_wherever_its_files_are(tiered):
    def moved_to(name):
        tiered.move_all(name)
        return [one.key for one in tiered.versions.filter(storage_class=name)]

    tiered.create()
    for key in ("t/meta/manifest", "t/rows/1", "t2/other"):
        tiered.put(key, content=BODY)

    assert moved_to("STANDARD_IA") == ["t/rows/1", "t2/other"]
    assert moved_to(tiered.cold) == ["t2/other"]


def test_a_move_to_an_archive_that_was_queued_before_the_table_is_cancelled(tiered):
    tiered.put("t/rows/1", content=BODY)
    tiered.rules({"transitions": [{"storage_class": tiered.cold, "days": 0}]})
    perform(lifecycle)
    assert tiered.look("t/rows/1").version.tiering.target == tiered.cold

    tiered.create()
    finish("transition")

    tiered.s3("GET", "t/rows/1")
    assert tiered.look("t/rows/1").version.tiering.target is None


def test_unread_files_of_a_table_stop_above_the_archive_levels(tiered):
    tiered.create()
    tiered.map_all()
    tiered.archive_rule()
    tiered.add("t/rows/1", "t2/other")

    tiered.age(150)

    assert tiered.levels()[-2:] == ["archive_instant", "archive"]


def test_an_unreadable_catalog_protects_its_whole_bucket_while_it_is_on(api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="_iceberg/catalog-1.json.gz", Body=b"damaged")
    assert not table_guard.for_job(control.get(bucket)).protects("any/key")

    api.put(f"buckets/{bucket}/iceberg", {"enabled": True}, expect=200)

    assert table_guard.for_job(control.get(bucket)).protects("any/key")
