"""The REST catalog's protocol, and a warehouse among the bucket's other features."""

import json
from datetime import timedelta

import pytest
from pyiceberg import exceptions
from pyiceberg.types import StringType

from buckets import control
from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule
from objects.services.lifecycle import actions, selection
from objstore_core.base import clock
from objstore_core.base.errors import UnknownOutcome
from objstore_features.iceberg import storage
from tests.support.commands import run_json
from tests.support.iceberg import SCHEMA, ids, rows
from tests.support.in_process.aws import error_of

TABLES, ORDERS = "namespaces/sales/tables", "namespaces/sales/tables/orders"
COLUMNS = {"type": "struct", "fields": [{"id": 1, "name": "id", "type": "long", "required": False}]}


def keys_in(s3, bucket, prefix=""):
    return [one["Key"] for one in s3.list_objects(Bucket=bucket, Prefix=prefix).get("Contents", ())]


def setting(name, *requirements):
    return {
        "identifier": {"namespace": ["sales"], "name": name},
        "requirements": requirements,
        "updates": [{"action": "set-properties", "updates": {"a": "b"}}],
    }


@pytest.mark.parametrize("version", ["1", "2"])
def test_a_table_is_staged_changed_renamed_and_registered_again(catalog, version):
    staged = catalog.create_table_transaction(
        "sales.new 100% + ü", SCHEMA, properties={"format-version": version}
    )
    staged.append(rows(1))
    assert catalog.list_tables("sales") == []
    staged.commit_transaction()

    table = catalog.rename_table("sales.new 100% + ü", "sales.orders")
    table.update_schema().add_column("note", StringType()).commit()
    table.append(rows(2))
    catalog.drop_table("sales.orders")
    again = catalog.register_table("sales.again", table.metadata_location)

    assert ids(catalog, "sales.again") == [1, 2]
    assert (again.format_version, again.schema().column_names) == (int(version), ["id", "note"])
    assert catalog.list_tables("sales") == [("sales", "again")]


def test_namespaces_nest_and_are_listed_in_pages(catalog, rest, bucket):
    for name in "abc":
        catalog.create_namespace(("sales", "north west", name), {"owner": name})
    parent = {"parent": "sales\x1fnorth west", "pageSize": 2}

    first = rest("GET", "namespaces", **parent, pageToken="")
    last = rest("GET", "namespaces", **parent, pageToken=first["next-page-token"])

    assert [one[-1] for one in first["namespaces"]] == ["a", "b"]
    assert last == {"namespaces": [["sales", "north west", "c"]], "next-page-token": None}
    assert len(catalog.list_namespaces("sales.north west")) == 3
    summary = catalog.update_namespace_properties("sales.north west.a", {"owner", "x"}, {"y": "z"})
    assert (summary.removed, summary.missing) == (["owner"], ["x"])
    assert catalog.load_namespace_properties("sales.north west.a") == {
        "y": "z",
        "location": f"s3://{bucket}/sales/north=20west/a",
    }
    with pytest.raises(exceptions.NamespaceNotEmptyError):
        catalog.drop_namespace("sales")


def test_a_transaction_changes_all_of_its_tables_or_none(catalog, orders, rest, s3, bucket):
    items, before = catalog.create_table("sales.items", SCHEMA), keys_in(s3, bucket)
    outdated = {"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": None}

    changes = [setting("items"), setting("orders", outdated)]
    refused = rest("POST", "transactions/commit", {"table-changes": changes}, 409)
    assert refused["error"]["type"] == "CommitFailedException"
    assert (items.refresh().properties.get("a"), keys_in(s3, bucket)) == (None, before)

    rest("POST", "transactions/commit", {"table-changes": [changes[0], setting("orders")]}, 204)
    assert items.refresh().properties["a"] == orders.refresh().properties["a"] == "b"


def test_a_new_schema_gets_a_free_id_unless_the_client_relies_on_its_own(orders, rest):
    renamed = {"type": "struct", "fields": [COLUMNS["fields"][0] | {"name": "number"}]}
    for named, status in ((0, 409), (-1, 200)):
        select = {"action": "set-current-schema", "schema-id": named}
        rest(
            "POST",
            ORDERS,
            {"updates": [{"action": "add-schema", "schema": renamed}, select]},
            status,
        )

    assert (orders.refresh().schema().schema_id, orders.schema().column_names) == (1, ["number"])


def test_a_view_keeps_its_versions_and_shares_its_names_with_tables(catalog, rest):
    def version(sql):
        texts = [{"type": "sql", "sql": sql, "dialect": "spark"}]
        return {"schema-id": 0, "representations": texts, "default-namespace": ["sales"]}

    new = {"name": "v", "schema": COLUMNS, "view-version": version("SELECT 1")}
    rest("POST", "namespaces/sales/views", new)
    updates = [
        {"action": "add-view-version", "view-version": version("SELECT 2")},
        {"action": "set-current-view-version", "view-version-id": -1},
    ]
    wrong = [{"type": "assert-view-uuid", "uuid": "another"}]
    rest("POST", "namespaces/sales/views/v", {"updates": updates, "requirements": wrong}, 409)
    rest("POST", "namespaces/sales/views/v", {"updates": updates})

    view = catalog.load_view("sales.v").metadata
    assert (view.current_version_id, len(view.versions), len(view.version_log)) == (2, 2, 2)
    rest("POST", TABLES, new, 409)
    assert not catalog.table_exists("sales.v")


def test_bad_input_is_refused_and_changes_nothing(orders, rest, s3, bucket):
    before, root, taken = keys_in(s3, bucket), f"s3://{bucket}", orders.location()
    outside = ["file:///tmp/t", "s3://other/t", root, f"{root}/a/../b", f"{root}/_iceberg", 7]
    snapshot = {"snapshot-id": 5, "sequence-number": 9, "manifest-list": f"{root}/list.avro"}
    for wrong in (
        *({"location": one} for one in (*outside, taken, f"{taken}/below", f"{root}/sales")),
        *({"name": one} for one in ("", "a/b", "..", "x" * 300, None)),
        *({"schema": one} for one in (None, {"fields": [{}]}, json.loads("[" * 99 + "]" * 99))),
        {"properties": {"write.data.path": f"{root}/elsewhere"}},
        {"properties": {"format-version": "4"}},
    ):
        rest("POST", TABLES, {"name": "t", "schema": COLUMNS} | wrong, 400)
    for update in (
        {"action": "unknown"},
        {"action": "set-location", "location": "s3://other/t"},
        {"action": "add-snapshot", "snapshot": snapshot},
        {"action": "assign-uuid", "uuid": "0" * 32},
    ):
        rest("POST", ORDERS, {"updates": [update]}, 400)
    for location in (*outside, orders.metadata_location, f"{root}/missing.json"):
        rest("POST", "namespaces/sales/register", {"name": "t", "metadata-location": location}, 400)

    assert keys_in(s3, bucket) == before


def test_an_unknown_outcome_is_not_a_failure_and_keeps_the_files(catalog, orders, monkeypatch):
    async def lose_the_reply(*arguments, save=storage.save, **options):
        await save(*arguments, **options)
        raise UnknownOutcome()

    monkeypatch.setattr(storage, "save", lose_the_reply)

    with pytest.raises(exceptions.CommitStateUnknownException):
        orders.append(rows(2))
    assert ids(catalog, "sales.orders") == [1, 2]


def test_a_purge_deletes_only_the_tables_own_files(catalog, orders, s3, bucket):
    s3.put_object(Bucket=bucket, Key="raw/earlier.csv")
    catalog.create_table("sales.raw", SCHEMA, location=f"s3://{bucket}/raw")

    catalog.purge_table("sales.orders")
    with pytest.raises(exceptions.BadRequestError, match="without purging"):
        catalog.purge_table("sales.raw")

    assert (keys_in(s3, bucket, "sales/"), len(keys_in(s3, bucket, "raw/"))) == ([], 2)


def test_old_metadata_is_deleted_if_the_table_asks_for_that(catalog, s3, bucket):
    wish = {"delete-after-commit.enabled": "true", "previous-versions-max": "1"}
    properties = {f"write.metadata.{name}": value for name, value in wish.items()}
    table = catalog.create_table("sales.t", SCHEMA, properties=properties)
    for number in range(4):
        table.transaction().set_properties(number=number).commit_transaction()

    assert [key.rpartition("/")[2][:5] for key in keys_in(s3, bucket, "sales")] == [
        "00003",
        "00004",
    ]


def test_tables_are_encrypted_and_locked_as_the_bucket_says(catalog, s3, bucket):
    protection = ("--encryption=sse-s3", "--object-lock", "--default-retention=compliance:1d")
    assert run_json("bucket", "set", bucket, *protection)["iceberg"]

    catalog.create_table("sales.t", SCHEMA).append(rows(1))

    assert ids(catalog, "sales.t") == [1]
    for key in keys_in(s3, bucket):
        head = s3.head_object(Bucket=bucket, Key=key)
        assert (head["ServerSideEncryption"], head["ObjectLockMode"]) == ("AES256", "COMPLIANCE")


def test_no_lifecycle_rule_expires_the_files_of_a_warehouse(catalog, orders, api, bucket):
    def due():
        [expire, _] = actions.plan(rules, None, clock.now() + timedelta(days=9))
        return sum(selection.counts(control.get(bucket).id, expire))

    rules, path = LifecycleConfiguration([LifecycleRule(expiration_days=1)]), f"buckets/{bucket}"
    api.put(f"{path}/lifecycle", {"rules": [{"expiration_days": 1}]}, expect=409)
    api.put(f"{path}/lifecycle", {"rules": [{"noncurrent_days": 1}]}, expect=200)
    assert due() == 0

    run_json("bucket", "set", bucket, "--iceberg", "off")
    assert due() > 0
    assert not catalog.table_exists("sales.orders")
    api.put(f"{path}/lifecycle", {"rules": [{"expiration_days": 1}]}, expect=200)
    api.put(f"{path}/iceberg", {"enabled": True}, expect=409)

    api.delete(f"{path}/lifecycle", expect=204)
    run_json("bucket", "set", bucket, "--iceberg", "on")
    assert ids(catalog, "sales.orders") == [1]


def test_not_even_the_root_can_change_the_catalogs_object(catalog, s3, api, bucket):
    [key] = keys_in(s3, bucket)

    assert error_of(s3.put_object, Bucket=bucket, Key=key) == "AccessDenied"
    assert s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key}]})["Errors"]
    api.swift("DELETE", f"/{bucket}/{key}", expect=403)


def test_rest_shows_rows_whatever_code_the_properties_name(orders, rest, api, bucket):
    orders.append(rows(*range(2, 40)))
    code = dict.fromkeys(("py-io-impl", "write.py-location-provider.impl"), "no_such.Class")
    rest("POST", ORDERS, {"updates": [{"action": "set-properties", "updates": code}]})

    [listed] = api.get(f"buckets/{bucket}/iceberg/tables").json()["results"]
    table, shown = (
        api.get(f"buckets/{bucket}/iceberg/{part}?path={listed['path']}", expect=200).json()
        for part in ("table", "rows")
    )

    assert [(one["name"], one["type"]) for one in table["columns"]] == [("id", "long")]
    assert [(one["records"], one["refs"]) for one in table["snapshots"]] == [
        (39, ["main"]),
        (1, []),
    ]
    assert shown == {"columns": ["id"], "rows": [[str(n)] for n in range(2, 22)]}
