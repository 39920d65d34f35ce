"""A warehouse with quotas, keys, tiers, replicas and `apply`."""

import pytest
from pyiceberg import exceptions

from buckets import control
from objstore_core.base.config import override
from objstore_core.base.names import new_id
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Mirror
from objstore_features.replication.models import Link
from tests.support.commands import run, run_json
from tests.support.iceberg import SCHEMA, connect, ids, rows
from tests.support.in_process import replicating
from tests.support.in_process.tiered import Tiered

ENABLED = {"Status": "Enabled"}


def test_a_full_bucket_drops_and_purges_tables(catalog, orders, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=ENABLED)
    catalog.create_table("sales.items", SCHEMA)
    run_json("bucket", "set", bucket, "--quota=1")

    with pytest.raises(exceptions.ForbiddenError, match="quota"):
        catalog.create_namespace("hr")
    catalog.drop_table("sales.items")
    catalog.purge_table("sales.orders")
    catalog.drop_namespace("sales")

    assert s3.list_objects_v2(Bucket=bucket, Prefix="sales/orders/")["KeyCount"] == 0


def test_table_credentials_use_the_buckets_kms_key(catalog, orders, s3, bucket):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})

    orders.append(rows(2))

    assert ids(catalog, "sales.orders") == [1, 2]


def test_a_table_with_archived_data_takes_commits(api, endpoint, tmp_path):
    tiered, declared = Tiered(api, tmp_path / "tier"), tmp_path / "store.yaml"
    declared.write_text(f"buckets: {{{tiered.bucket}: {{iceberg: true}}}}")
    with override(cluster={"tenant": api.tenant.name}):
        run("apply", str(declared))
    catalog = connect(endpoint, tiered.bucket, api.key)
    catalog.create_namespace("sales")
    catalog.create_table("sales.t", SCHEMA).append(rows(*range(100_000)))

    [data] = tiered.versions.filter(key__endswith=".parquet")
    tiered.archive(data.key)
    catalog.load_table("sales.t").append(rows(1))

    [archived] = tiered.versions.filter(storage_class=tiered.cold)
    catalog.purge_table("sales.t")
    tiered.forget()
    assert archived.key.endswith(".parquet")


def test_a_replica_gets_the_catalog_but_never_serves_the_sources_files(
    catalog, api, s3, endpoint, bucket
):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=ENABLED)
    target = api.new_bucket("Enabled")
    replicating.link(api, bucket, (target, replicating.DELETES))
    catalog.create_table("sales.t", SCHEMA).append(rows(1))
    replicating.run(bucket)
    Link.objects.all().delete()
    api.put(f"buckets/{target}/iceberg", {"enabled": True}, expect=200)
    replica = connect(endpoint, target, api.key)

    assert replica.list_tables("sales") == [("sales", "t")]
    with pytest.raises(exceptions.BadRequestError):
        replica.load_table("sales.t")


@pytest.mark.parametrize(("unsent", "early"), [("t/new", []), ("_iceberg/catalog", ["t/new"])])
def test_a_standby_keeps_the_files_of_its_catalog_until_it_has_the_next(
    catalog, bucket, monkeypatch, unsent, early
):
    sent, failing = [], {unsent}

    async def transfer(self, store, versions, uploads, gone):
        sent.extend(row["key"] for row in gone if row["key"] not in failing)
        return {row["id"]: "unreadable" for row in gone if row["key"] in failing}

    monkeypatch.setattr(Sender, "_transfer", transfer)
    mirror = Mirror(bucket_id=control.get(bucket).id, bucket_name=bucket, uses={})
    sender = Sender(None, mirror, "other", merges=False)
    sizes = {"t/new": 1, "_iceberg/catalog": 1, "t/deleted": 0}
    sender.add("version", [(new_id(), key, size) for key, size in sizes.items()])

    sender.send_batch()
    assert (sender.send_batch(), sent) == (True, early)
    failing.clear()
    sender.pending.update(retry_at=None)
    for _ in sizes:
        sender.send_batch()
    assert sent == list(sizes)
