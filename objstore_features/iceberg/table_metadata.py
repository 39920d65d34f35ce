"""Creating, checking and updating the metadata of a table. Pure; no property selects code."""

from __future__ import annotations

from uuid import uuid4

import orjson

from objstore_features.iceberg.spec import history, layouts, schemas, shapes
from objstore_features.iceberg.spec.requirements import check_table
from objstore_features.iceberg.spec.shapes import LAST_ADDED, Json
from objstore_features.iceberg.spec.snapshots import MAIN, STATISTICS
from objstore_features.iceberg.spec.table_updates import TableUpdates

_DEFAULT_VERSION = 2
_DEFAULT_LOG_LENGTH = 100
_NO_PARTITION_ID = layouts.FIRST_PARTITION_ID - 1
# Java's writers fall back to gzip, and leave it to the catalog to give new tables a better codec.
_NEW_PROPERTIES = {"write.parquet.compression-codec": "zstd"}
# Engines show these as properties, but derive them from the metadata.
_RESERVED_PROPERTIES = (
    *("format-version", "uuid", "snapshot-count", "current-schema"),
    *("current-snapshot-id", "current-snapshot-summary", "current-snapshot-timestamp-ms"),
    *("default-partition-spec", "default-sort-order"),
)


def create(request: Json, location: str) -> Json:
    """From a `CreateTableRequest`."""
    given = shapes.properties(request, "properties") if request.get("properties") else {}
    version = shapes.integer_property(given, "format-version", _DEFAULT_VERSION)
    properties = _NEW_PROPERTIES | shapes.without(given, *_RESERVED_PROPERTIES)
    schema, ids = schemas.renumber(request["schema"])
    spec, order = (
        layouts.renumber(request.get(name), ids) for name in ("partition-spec", "write-order")
    )
    updates: list[Json] = [
        {"action": "upgrade-format-version", "format-version": version},
        {"action": "set-location", "location": location},
        {"action": "set-properties", "updates": properties},
        {"action": "add-schema", "schema": schema},
        {"action": "set-current-schema", "schema-id": LAST_ADDED},
        {"action": "add-spec", "spec": spec},
        {"action": "set-default-spec", "spec-id": LAST_ADDED},
        {"action": "add-sort-order", "sort-order": order},
        {"action": "set-default-sort-order", "sort-order-id": LAST_ADDED},
    ]
    return update(None, location, [], updates)


def check(stored: Json) -> Json:
    """The metadata of a table that is being registered, in its normal form."""
    table = normalize(stored)
    table["schemas"] = [schemas.parse(one) for one in table["schemas"]]
    table["sort-orders"] = [layouts.parse_order(one) for one in table["sort-orders"]]
    ids = {one["snapshot-id"] for one in table["snapshots"]}
    if any(ref["snapshot-id"] not in ids for ref in table["refs"].values()):
        raise ValueError("a branch or tag refers to an unknown snapshot")
    if table["format-version"] >= 3:
        shapes.get(table, "next-row-id", int)
    TableUpdates(table, [], history.now_ms()).apply()
    history.order_times(table, history.TOLERANCE_MS)
    return table


def update(
    stored: Json | None,
    location: str,
    requirements: list[Json],
    updates: list[Json],
    repaired: Json | None = None,
) -> Json:
    """`location` is that of the stored file, or the default for a table that is being created.

    The updates apply to `repaired` if it is given. Returns `stored` if nothing changes.
    """
    base, now_ms = {} if stored is None else normalize(stored), history.now_ms()
    for requirement in requirements:
        check_table(requirement, base)
    if stored is None:
        table, updates = _empty(location), [_first_version(updates), *updates]
    else:
        table = normalize(repaired or stored)
    TableUpdates(table, updates, now_ms).apply()
    if stored is not None:
        if table == base:
            return stored
        previous = {"metadata-file": location, "timestamp-ms": table["last-updated-ms"]}
        table["metadata-log"].append(previous)
    length = shapes.integer_property(
        table["properties"], "write.metadata.previous-versions-max", _DEFAULT_LOG_LENGTH
    )
    del table["metadata-log"][: -max(1, length)]
    table.setdefault("table-uuid", str(uuid4()))
    table["last-updated-ms"] = now_ms
    history.order_times(table)
    return shapes.Table.check(table)


def normalize(stored: Json) -> Json:
    """A deep copy that has the fields which a writer, mainly of version 1, may leave out."""
    table = shapes.Table.check(orjson.loads(orjson.dumps(stored)))
    if "schemas" not in table:
        table["schemas"] = [{"schema-id": 0} | table["schema"]]
        table["current-schema-id"] = table["schemas"][0]["schema-id"]
    specs = table.get("partition-specs") or [{"spec-id": 0, "fields": table["partition-spec"]}]
    table["partition-specs"] = [layouts.parse_spec(one, (), _NO_PARTITION_ID) for one in specs]
    ids = [one["field-id"] for spec in table["partition-specs"] for one in spec["fields"]]
    table.setdefault("last-partition-id", max(ids, default=_NO_PARTITION_ID))
    table.setdefault("default-spec-id", 0)
    table |= shapes.without(_empty(""), *table)
    table["snapshots"] = [shapes.Snapshot.check(one) for one in table["snapshots"]]
    if table["format-version"] > 1:
        table.setdefault("last-sequence-number", 0)
    if (current := table.pop("current-snapshot-id", -1)) != -1:
        table["current-snapshot-id"] = current
        table["refs"].setdefault(MAIN, {"snapshot-id": current, "type": "branch"})
    return table


def _empty(location: str) -> Json:
    lists = ("schemas", "partition-specs", "sort-orders", "snapshots", *history.LOGS, *STATISTICS)
    return {
        "format-version": 1,
        "location": location,
        "last-column-id": 0,
        "last-partition-id": _NO_PARTITION_ID,
        "default-sort-order-id": 0,
        "properties": {},
        "refs": {},
        **{name: [] for name in lists},
    }


def _first_version(updates: list[Json]) -> Json:
    """The update that gives a new table its format version, wherever the client has put it."""
    usual = {"action": "upgrade-format-version", "format-version": _DEFAULT_VERSION}
    return next((one for one in updates if one["action"] == usual["action"]), usual)
