"""Commits by the table and view specifications, without a store."""

import json

import pytest
from pyiceberg.exceptions import CommitFailedException

from objstore_features.iceberg import table_metadata, view_metadata
from objstore_features.iceberg.spec.history import now_ms
from tests.support.iceberg_sequences import RECORDINGS, Comparable, changes
from tests.support.iceberg_updates import (
    LOCATION,
    action,
    append,
    expire,
    has_ordered_times,
    logged,
    ref,
    schema,
)

EXTRA = {"x-vendor": {"nested": [1, None]}}


def create(version=2, *columns, **request):
    request |= {"schema": schema(*columns), "properties": {"format-version": str(version)}}
    return table_metadata.create(request, LOCATION)


def commit(table, *commits):
    for updates in commits:
        table = table_metadata.update(table, f"{LOCATION}/m.json", [], updates)
    return table


@pytest.mark.parametrize("name", ["tables-0", "tables-1", "tables-2", "views-0"])
def test_javas_requests_have_the_results_of_javas_own_catalog(name):
    """tests/clients/test_iceberg_java.py records these."""
    module = view_metadata if name.startswith("views") else table_metadata
    metadata, comparable, before = None, Comparable(), {}
    for step in map(json.loads, (RECORDINGS / f"{name}.jsonl").read_text().splitlines()):
        for request in step["requests"]:
            if "updates" in request:
                conditions = [one for one in request["requirements"] if "uuid" not in one]
                metadata = module.update(metadata, LOCATION, conditions, request["updates"])
            elif not request.get("stage-create"):
                metadata = module.create(request, LOCATION)
        after = comparable.of(metadata, step["operation"])
        assert changes(before, after) == step["changes"], step["operation"]
        before = after


def test_the_log_has_no_gap_and_no_snapshot_that_was_never_current():
    table = commit(create(), append(1), append(2), append(3), [ref("kept", 1), expire(2)])
    table = commit(table, append(4) + append(5))

    assert logged(table) == [3, 5]
    assert [one.get("parent-snapshot-id") for one in table["snapshots"]] == [None, 2, 3, 4]


@pytest.mark.parametrize("name", ["statistics", "partition-statistics"])
def test_statistics_go_with_their_snapshot(name):
    file = {"snapshot-id": 1, "statistics-path": "s", "file-size-in-bytes": 2}
    file |= {"file-footer-size-in-bytes": 1, "blob-metadata": []}
    table = commit(create(), append(1), [*append(2), action(f"set-{name}", **{name: file})])

    assert table[name] == [file]
    assert commit(table, [expire(1)])[name] == []
    assert commit(table, [expire(1), action(f"remove-{name}", snapshot_id=1)])[name] == []


@pytest.mark.parametrize("offset_ms", [-120_000, 86_400_000])
def test_a_writers_clock_does_not_disorder_the_times(offset_ms):
    made_ms = now_ms() + offset_ms
    table = commit(create(), append(1), append(2, timestamp_ms=made_ms))

    assert has_ordered_times(table)
    assert has_ordered_times(commit(table, append(3)))
    assert table["last-updated-ms"] <= now_ms()
    assert table["snapshots"][1]["timestamp-ms"] == made_ms


def test_updates_that_change_nothing_make_no_new_metadata():
    table = commit(create(), append(1))
    updates = [
        *(expire(9), ref("main", 1, "branch"), action("remove-snapshot-ref", ref_name="none")),
        action("add-schema", schema=schema() | {"schema-id": 4, "identifier-field-ids": []}),
        action("set-current-schema", schema_id=-1),
        action("remove-schemas", schema_ids=[9]),
        action("remove-partition-specs", spec_ids=[9]),
        action("remove-properties", removals=["none"]),
    ]

    assert commit(table, updates) is table


def test_unknown_fields_and_values_are_kept():
    field = {"source-ids": [1, 2], "name": "z", "transform": "zorder"} | EXTRA
    table = create(3, EXTRA, **{"partition-spec": {"fields": [field]} | EXTRA}) | EXTRA
    added, main = append(1, first_row_id=0, added_rows=1, summary={"operation": "new"}, **EXTRA)

    table = commit(table, [added, main | EXTRA], append(2, first_row_id=1, added_rows=1))

    [spec], [first, _] = table_metadata.check(table)["partition-specs"], table["snapshots"]
    for holder in (table, spec, first, table["refs"]["main"], table["schemas"][0]["fields"][1]):
        assert holder["x-vendor"] == EXTRA["x-vendor"]
    assert (spec["fields"], first["summary"]) == (
        [field | {"field-id": 1000}],
        {"operation": "new"},
    )


@pytest.mark.parametrize(
    "column",
    [
        *({"type": one} for one in ("variant", "unknown", "geography(srid:4326, spherical)")),
        {
            "type": {
                "type": "list",
                "element-id": 3,
                "element": "geometry",
                "element-required": True,
            }
        },
        {"type": "timestamptz_ns", "write-default": "2026-03-01T08:00:00.123456789+00:00"},
        {"type": "decimal(9,2)", "initial-default": "14.20"},
        {"type": "fixed[2]", "initial-default": "00ff"},
        {"type": "boolean", "initial-default": False},
    ],
)
def test_the_types_and_defaults_of_version_3_need_that_version(column):
    assert create(3, column)["schemas"][0]["fields"] == schema(column)["fields"]
    with pytest.raises(ValueError, match="needs format version 3"):
        create(2, column)


@pytest.mark.parametrize(
    ("kind", "value"),
    [("int", 2**31), ("long", "1"), ("decimal(9,2)", "1.5"), ("date", 7), ("variant", "x")],
)
def test_a_default_must_be_of_its_type(kind, value):
    with pytest.raises(ValueError, match="cannot be the default"):
        create(3, {"type": kind, "write-default": value})


def test_row_ids_start_at_the_upgrade_and_are_never_given_twice():
    table = commit(create(1), append(1), [action("upgrade-format-version", format_version=3)])
    assert (table["next-row-id"], "schema" in table) == (0, False)

    table = commit(table, append(2, first_row_id=0, added_rows=10))
    with pytest.raises(CommitFailedException, match="row ids"):
        commit(table, append(3, first_row_id=9, added_rows=1))
    with pytest.raises(KeyError, match="first-row-id"):
        commit(table, append(3))
    assert commit(table, append(3, first_row_id=20, added_rows=5), [expire(2)])["next-row-id"] == 25


def test_encryption_keys_are_added_once_and_removed():
    key = {"key-id": "k", "encrypted-key-metadata": "AAEC"}
    table = commit(create(3), [action("add-encryption-key", encryption_key=key)] * 2)

    assert table["encryption-keys"] == [key]
    assert commit(table, [action("remove-encryption-key", key_id="k")])["encryption-keys"] == []


def partitioning(transform, source=1, spec_id=1):
    field = {"name": "p", "source-id": source, "transform": transform}
    return action("add-spec", spec={"spec-id": spec_id, "fields": [field]})


@pytest.mark.parametrize(
    ("updates", "error"),
    [
        (append(2, sequence_number=1), CommitFailedException),
        ([expire(1)], CommitFailedException),
        ([partitioning("identity", spec_id=0), *append(2)], CommitFailedException),
        (append(1), ValueError),
        (append(2, summary={"added-records": [1]}), ValueError),
        ([ref("main", 1)], ValueError),
        ([ref("tag", 9)], ValueError),
        ([partitioning("day")], ValueError),
        (
            [
                partitioning("void"),
                action("add-schema", schema=schema({"name": "p"})),
                action("set-current-schema", schema_id=-1),
            ],
            ValueError,
        ),
        ([partitioning("bucket[0]")], ValueError),
        ([partitioning("identity", source=9)], ValueError),
        ([action("add-schema", schema=schema({"id": 1}))], ValueError),
        ([action("add-schema", schema=schema({"type": "text"}))], ValueError),
        ([action("add-schema", schema=schema() | {"identifier-field-ids": [1]})], ValueError),
        ([action("set-current-schema", schema_id=-1)], ValueError),
        ([action("remove-schemas", schema_ids=[0])], ValueError),
        ([action("upgrade-format-version", format_version=1)], ValueError),
    ],
)
def test_a_commit_that_would_break_the_table_is_refused(updates, error):
    table = commit(create(), append(1))
    with pytest.raises(error):
        commit(table, updates)


def test_the_later_of_two_concurrent_replacements_keeps_its_own_schema():
    def replacement(number, name):
        return [
            action("add-schema", schema=schema({"name": name}) | {"schema-id": 1}),
            action("set-current-schema", schema_id=-1),
            *append(number, sequence_number=1, parent_snapshot_id=None, schema_id=1),
        ]

    table = commit(create(), replacement(1, "a"), replacement(2, "b"))

    assert (table["current-schema-id"], table["snapshots"][1]["schema-id"]) == (2, 2)


def test_a_replaced_table_keeps_its_log():
    reset = action("remove-snapshot-ref", ref_name="main")
    table = commit(create(), append(1), [reset, *append(2, parent_snapshot_id=None)])

    assert logged(table) == [1, 2]
    assert "current-snapshot-id" not in commit(table, [reset])


def test_the_oldest_form_of_version_1_takes_commits():
    old = {"format-version": 1, "location": LOCATION, "last-updated-ms": 1, "last-column-id": 1}
    old |= {"schema": schema(), "partition-spec": partitioning("identity")["spec"]["fields"]}
    snapshot = {"snapshot-id": 1, "timestamp-ms": 1, "manifests": ["m.avro"]}

    table = commit(old | {"snapshots": [snapshot], "current-snapshot-id": 1}, append(2))

    assert (table["last-partition-id"], table["snapshots"][0]) == (1000, snapshot)


def test_a_view_keeps_its_dialects_unknown_representations_and_a_log_without_gaps():
    def version(sql, dialect="trino"):
        texts = [{"type": "sql", "sql": sql, "dialect": dialect}, {"type": "plan"} | EXTRA]
        return {"schema-id": 0, "representations": texts, "default-namespace": []} | EXTRA

    def replace(view, new):
        select = action("set-current-view-version", view_version_id=-1)
        updates = [action("add-view-version", view_version=new), select]
        return view_metadata.update(view, "", [], updates)

    request = {"schema": schema(), "properties": {"version.history.num-entries": "2"}}
    view = view_metadata.create(request | {"view-version": version("a")}, LOCATION)
    for sql in "bac":
        view = replace(view, version(sql))

    assert [one["version-id"] for one in view["versions"]] == [2, 3]
    assert [one["version-id"] for one in view["version-log"]] == [3]
    assert view["versions"][1].items() >= version("c").items()
    with pytest.raises(ValueError, match="lose its SQL for trino"):
        replace(view, version("d", "spark"))
