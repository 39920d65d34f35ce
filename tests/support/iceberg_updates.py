"""Iceberg's requests as plain JSON. Their snapshots have no files."""

from objstore_features.iceberg.spec.history import now_ms

LOCATION = "s3://lake/t"
TABLES = "namespaces/sales/tables"


def action(name, **fields):
    return {"action": name, **{key.replace("_", "-"): value for key, value in fields.items()}}


def schema(*more):
    """The column `id`, and one for each given dictionary."""
    columns = enumerate(({"name": "id"}, *more), 1)
    fields = [{"id": n, "name": f"c{n}", "type": "long", "required": False} | c for n, c in columns]
    return {"type": "struct", "fields": fields}


def ref(name, number, kind="tag"):
    return action("set-snapshot-ref", ref_name=name, snapshot_id=number, type=kind)


def append(number, location=LOCATION, **fields):
    """The updates that put the snapshot `number` on top of `number - 1`."""
    snapshot = {
        "snapshot-id": number,
        "parent-snapshot-id": number - 1 or None,
        "sequence-number": number,
        "timestamp-ms": now_ms(),
        "manifest-list": f"{location}/metadata/{number}.avro",
        "summary": {"operation": "append"},
        **{key.replace("_", "-"): value for key, value in fields.items()},
    }
    return [action("add-snapshot", snapshot=snapshot), ref("main", number, "branch")]


def expire(*numbers):
    return action("remove-snapshots", snapshot_ids=list(numbers))


def creation(staged):
    """The commit that creates a staged table."""
    updates = [
        action("assign-uuid", uuid=staged["table-uuid"]),
        action("add-schema", schema=schema()),
        action("set-current-schema", schema_id=-1),
        action("add-spec", spec={"fields": []}),
        action("set-default-spec", spec_id=-1),
        action("set-location", location=staged["location"]),
    ]
    return {"requirements": [{"type": "assert-create"}], "updates": updates}


def logged(table):
    return [one["snapshot-id"] for one in table["snapshot-log"]]


def has_ordered_times(table):
    logs = [[one["timestamp-ms"] for one in table[log]] for log in ("snapshot-log", "metadata-log")]
    return all(
        times == sorted(times) for times in ([*one, table["last-updated-ms"]] for one in logs)
    )


def key_of(location):
    return location.split("/", 3)[3]
