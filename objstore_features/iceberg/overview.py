"""What the dashboard and the REST API show of a warehouse."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from itertools import islice
from typing import Any

from objects.access.requester import Requester
from objects.store import Store
from objstore_core.base.errors import InvalidRequest
from objstore_features.iceberg import names, namespaces
from objstore_features.iceberg.files import Json
from objstore_features.iceberg.names import Name
from objstore_features.iceberg.state import Entry
from objstore_features.iceberg.warehouse import Warehouse, audit_read

MAX_SNAPSHOTS = 100


async def list_all(
    store: Store, who: Requester, bucket: str, after: Name, limit: int
) -> list[Json]:
    """The tables and views of all namespaces that the caller may know of, by name."""
    warehouse = await namespaces.connect(store, who, bucket)
    found = (
        _line(name, entry)
        for name, entry in sorted(warehouse.state.relations.items())
        if name > after and namespaces.is_listed(warehouse, entry)
    )
    return await asyncio.to_thread(list, islice(found, limit))


async def describe(store: Store, who: Requester, bucket: str, name: Name) -> Json:
    """A table with its columns and newest snapshots, or a view with its SQL."""
    warehouse = await Warehouse.open(store, who, bucket)
    await audit_read(store, who, warehouse.found, "IcebergListTables", ())
    kind = warehouse.state.relations.get(name, Entry("table", name)).kind
    entry = warehouse.find(kind, name, "GetTableData")
    metadata = await warehouse.files(entry).read_metadata(entry.metadata)
    try:
        details = _details(metadata)
    except LookupError, TypeError, ValueError, AttributeError, OverflowError:
        raise InvalidRequest(f"The file {entry.metadata} is not valid Iceberg metadata.") from None
    return _line(name, entry) | details | {"metadata_location": names.uri(bucket, entry.metadata)}


def _line(name: Name, entry: Entry) -> Json:
    return {
        "path": "/".join(name),
        "name": names.dotted(name),
        "kind": entry.kind,
        "changed": _time(entry.time_ms),
        "is_conflict_copy": name != entry.name,
    }


def _details(metadata: Json) -> Json:
    versions = {one["version-id"]: one for one in metadata.get("versions", ())}
    version = versions.get(metadata.get("current-version-id"), {})
    schemas = {one.get("schema-id"): one for one in metadata.get("schemas", ())}
    schema = schemas.get(version.get("schema-id", metadata.get("current-schema-id")))
    snapshots = sorted(metadata.get("snapshots", ()), key=lambda one: -one["timestamp-ms"])
    return {
        "location": metadata["location"],
        "properties": dict(metadata.get("properties", {})),
        "sql": {one["dialect"]: one["sql"] for one in version.get("representations", ())},
        "columns": [
            {
                "name": one["name"],
                "type": _type(one["type"]),
                "required": one["required"],
                "doc": one.get("doc", ""),
            }
            for one in (schema or metadata["schema"])["fields"]
        ],
        "snapshot_count": len(snapshots),
        "snapshots": [
            _snapshot(one, metadata.get("refs", {})) for one in snapshots[:MAX_SNAPSHOTS]
        ],
    }


def _snapshot(snapshot: Json, refs: Json) -> Json:
    summary, number = snapshot.get("summary", {}), snapshot["snapshot-id"]
    totals = {"records": "total-records", "files": "total-data-files", "bytes": "total-files-size"}
    return {
        "id": str(number),
        "time": _time(snapshot["timestamp-ms"]),
        "operation": summary.get("operation", ""),
        "refs": [name for name, ref in refs.items() if ref["snapshot-id"] == number],
        **{name: int(summary[key]) if key in summary else None for name, key in totals.items()},
    }


def _type(kind: Any) -> str:
    if isinstance(kind, str):
        return kind
    parts = [f"{one['name']}: {_type(one['type'])}" for one in kind.get("fields", ())]
    parts += [_type(kind[part]) for part in ("element", "key", "value") if part in kind]
    return f"{kind['type']}<{', '.join(parts)}>"


def _time(milliseconds: int) -> datetime:
    return datetime.fromtimestamp(milliseconds / 1000, UTC)
