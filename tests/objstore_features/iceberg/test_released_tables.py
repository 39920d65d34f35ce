"""Tables of release 0.4.0, which left updates to PyIceberg and recorded no owners."""

import json
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace
from pydantic import TypeAdapter
from pyiceberg.table.metadata import TableMetadataUtil
from pyiceberg.table.update import TableUpdate, update_table_metadata

from objects import blocking
from objects.access.requester import Requester
from objects.values.client import ClientInfo
from objstore_core.base.errors import TierUnavailable
from objstore_features.iceberg import table_metadata, warehouse
from objstore_features.iceberg.files import Files
from objstore_features.iceberg.spec.history import now_ms
from objstore_features.iceberg.spec.repair import Repair
from tests.support.iceberg import SCHEMA, rows
from tests.support.iceberg_updates import (
    LOCATION,
    TABLES,
    action,
    append,
    expire,
    has_ordered_times,
    key_of,
    logged,
    ref,
    schema,
)

UPDATES = TypeAdapter(tuple[TableUpdate, ...])


def released_update(stored, location, requirements, updates):
    base, wanted = TableMetadataUtil.parse_obj(stored), UPDATES.validate_python(updates)
    return json.loads(update_table_metadata(base, wanted, False, location).model_dump_json())


def files_of(update, *commits):
    files = [table_metadata.create({"schema": schema()}, LOCATION)]
    for updates in commits:
        files.append(update(table_metadata.normalize(files[-1]), "file", [], updates))
    return [table_metadata.normalize(one) for one in files]


def repaired(files):
    repair = Repair(table_metadata.normalize(files[-1]))
    for earlier in reversed(files[:-1]):
        repair.learn(earlier)
    return repair.result(now_ms())


def parents(table):
    return [one.get("parent-snapshot-id") for one in table["snapshots"]]


@pytest.fixture
def forget_owners(api, bucket):
    """Rewrites the catalog's tables as that release stored them."""

    async def edit(opened):
        for one in opened.state.relations.values():
            opened.removed.append(one)
            opened.added.append(replace(one, owner="", is_sound=False, is_exclusive=True))

    who = Requester(api.key.access_key, ClientInfo())
    return lambda: blocking.call(warehouse.change, who, bucket, edit)


@pytest.mark.parametrize(
    "commits",
    [
        [append(2), append(3), [expire(2)], append(4) + append(5)],
        [append(2) + append(3), [expire(2)]],
        [append(2), [ref("main", 1, "branch")], [expire(2)]],
        [append(2), append(5, parent_snapshot_id=None), [expire(1)]],
    ],
    ids=["gap", "expired but never current", "rolled back", "replaced"],
)
def test_a_repair_gives_the_history_of_correct_commits(commits):
    sound = files_of(table_metadata.update, append(1, timestamp_ms=1), *commits)
    result = repaired(files_of(released_update, append(1, timestamp_ms=1), *commits))

    assert (logged(result), parents(result)) == (logged(sound[-1]), parents(sound[-1]))
    assert repaired(sound) == sound[-1]


@pytest.mark.filterwarnings("ignore:Pydantic serializer")
def test_a_version_1_table_with_numbers_in_a_summary_takes_commits():
    made = table_metadata.create(
        {"schema": schema(), "properties": {"format-version": 1}}, LOCATION
    )
    first = append(1, sequence_number=0, summary={"operation": "append", "added-records": 1})

    table = table_metadata.update(released_update(made, "file", [], first), "file", [], append(2))

    assert (logged(table), table["snapshots"][0]["summary"]["added-records"]) == ([1, 2], "1")


def test_without_earlier_files_the_log_starts_after_a_possible_gap():
    *_, last = files_of(released_update, append(1), append(2), append(3), [expire(2)], append(4))

    assert (logged(last), logged(repaired([None, last]))) == ([1, 3, 4], [3, 4])


def test_dropped_fields_come_back_and_future_times_go():
    files = files_of(released_update, append(1), append(2, timestamp_ms=now_ms() + 10**9))
    files[1]["x"] = files[1]["snapshots"][0]["x"] = 1

    table = repaired(files)

    assert (table["x"], table["snapshots"][0]["x"]) == (1, 1)
    assert table["snapshot-log"][-1]["timestamp-ms"] <= table["last-updated-ms"] <= now_ms()


def test_a_damaged_table_loads_in_order_and_its_next_commit_repairs_it(
    rest, s3, bucket, forget_owners, monkeypatch
):
    short_log = {"write.metadata.previous-versions-max": "1"}
    made = rest("POST", TABLES, {"name": "t", "schema": schema(), "properties": short_log})
    at = made["metadata"]["location"]
    with monkeypatch.context() as released:
        released.setattr(table_metadata, "update", released_update)
        for number in (1, 2, 3):
            rest("POST", f"{TABLES}/t", {"updates": append(number, at)})
        for updates in ([expire(2)], append(4, at) + append(5, at, timestamp_ms=1)):
            damaged = rest("POST", f"{TABLES}/t", {"updates": updates})["metadata"]
    forget_owners()
    s3.delete_object(Bucket=bucket, Key=key_of(made["metadata-location"]))
    assert (logged(damaged), has_ordered_times(damaged)) == ([1, 3, 4, 5], False)
    assert has_ordered_times(rest("GET", f"{TABLES}/t")["metadata"])

    with monkeypatch.context() as outage:  # which postpones the repair, but not the commit
        outage.setattr(Files, "read_earlier_metadata", AsyncMock(side_effect=TierUnavailable()))
        rest("POST", f"{TABLES}/t", {"updates": [action("set-properties", updates={"a": "a"})]})
    rest("POST", f"{TABLES}/t", {"updates": [action("set-properties", updates={"a": "b"})]})

    table = rest("GET", f"{TABLES}/t")["metadata"]
    assert (logged(table), parents(table)) == ([3, 5], [None, 2, 3, 4])
    assert has_ordered_times(table)


def test_a_purge_without_a_recorded_owner_keeps_what_may_be_anothers(
    catalog, s3, bucket, forget_owners
):
    folder = "exports/20260301093000123456"
    s3.put_object(Bucket=bucket, Key=f"{folder}/data/earlier.parquet")
    table = catalog.create_table("sales.t", SCHEMA, location=f"s3://{bucket}/{folder}")
    forget_owners()
    table.append(rows(1))
    s3.put_object(Bucket=bucket, Key=f"{folder}/later.csv")

    catalog.purge_table("sales.t")

    left = [one["Key"] for one in s3.list_objects_v2(Bucket=bucket, Prefix=folder)["Contents"]]
    assert left == [f"{folder}/data/earlier.parquet", f"{folder}/later.csv"]


def test_a_purge_without_a_recorded_owner_deletes_data_that_is_older_than_the_metadata(
    catalog, s3, bucket, forget_owners
):
    s3.put_object(Bucket=bucket, Key="t/data/earlier.parquet")
    with catalog.create_table_transaction("sales.t", SCHEMA, f"s3://{bucket}/t") as staged:
        staged.append(rows(1))
    forget_owners()

    catalog.purge_table("sales.t")

    left = s3.list_objects_v2(Bucket=bucket, Prefix="t/")["Contents"]
    assert [one["Key"] for one in left] == ["t/data/earlier.parquet"]
