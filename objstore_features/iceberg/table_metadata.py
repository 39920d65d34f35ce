"""Table metadata through PyIceberg, with the checks that it leaves to a server. Pure.

No catalog, file system or location provider of PyIceberg is used, so no property selects code.
"""

from __future__ import annotations

from typing import Any

import orjson
from pydantic import TypeAdapter
from pyiceberg.exceptions import CommitFailedException
from pyiceberg.partitioning import PARTITION_FIELD_ID_START, PartitionSpec
from pyiceberg.schema import Schema
from pyiceberg.table import update as changes
from pyiceberg.table.metadata import (
    TableMetadata,
    TableMetadataUtil,
    TableMetadataV1,
    TableMetadataV2,
    new_table_metadata,
)
from pyiceberg.table.sorting import UNSORTED_SORT_ORDER, SortOrder

from objstore_features.iceberg.files import Json

_UPDATES: TypeAdapter[Any] = TypeAdapter(list[changes.TableUpdate])
_REQUIREMENTS: TypeAdapter[Any] = TypeAdapter(list[changes.TableRequirement])
# For each update that adds a part: its field, the list that it extends, the name of the id, and
# the update that makes it current, with that one's field.
_PARTS = {
    "add-schema": ("schema_", "schemas", "schema_id", "set-current-schema", "schema_id"),
    "add-spec": ("spec", "partition_specs", "spec_id", "set-default-spec", "spec_id"),
    "add-sort-order": (
        "sort_order",
        "sort_orders",
        "order_id",
        "set-default-sort-order",
        "sort_order_id",
    ),
}


def create(request: Json, location: str) -> Json:
    """From a `CreateTableRequest`."""
    fields = (request.get("partition-spec") or {}).get("fields", ())
    numbered = [one | {"field-id": n} for n, one in enumerate(fields, PARTITION_FIELD_ID_START)]
    order = request.get("write-order")
    metadata = new_table_metadata(
        Schema.model_validate(request["schema"]),
        PartitionSpec.model_validate({"fields": numbered}),
        SortOrder.model_validate(order) if order else UNSORTED_SORT_ORDER,
        location.rstrip("/"),
        request.get("properties") or {},
    )
    return _dump(metadata)


def check(stored: Json) -> Json:
    """The metadata of a table that is being registered, in its normal form."""
    return _dump(TableMetadataUtil.parse_obj(stored))


def update(
    stored: Json | None, location: str, requirements: list[Json], updates: list[Json]
) -> Json:
    """`location` is that of the stored file, or the default for a table that is being created."""
    base = None if stored is None else TableMetadataUtil.parse_obj(stored)
    wanted = _UPDATES.validate_python(updates)
    for requirement in _REQUIREMENTS.validate_python(requirements):
        # PyIceberg would refuse a first snapshot on any branch but main.
        is_new_ref = requirement.type == "assert-ref-snapshot-id" and not requirement.snapshot_id
        if not (is_new_ref and (base is None or requirement.ref not in base.refs)):
            requirement.validate(base)
    start = _empty(location, wanted) if base is None else base
    wanted = _without_repeats(start, _with_free_schema_ids(start, wanted))
    _check_updates(start, wanted, is_new=base is None)
    try:
        metadata = changes.update_table_metadata(
            start, tuple(wanted), metadata_location=None if base is None else location
        )
    except StopIteration:
        raise ValueError("a table needs a current schema and partition spec") from None
    return check(_dump(metadata))


def _empty(location: str, updates: list[Any]) -> TableMetadata:
    versions = [one.format_version for one in updates if one.action == "upgrade-format-version"]
    if versions[:1] == [1]:
        return TableMetadataV1.model_construct(location=location, last_column_id=0, schema=Schema())
    return TableMetadataV2.model_construct(location=location, last_column_id=0)


def _with_free_schema_ids(base: TableMetadata, updates: list[Any]) -> list[Any]:
    """A client that never names a new schema by its id can leave the id to the server."""
    known, result = {one.schema_id: one for one in base.schemas}, []
    named = {getattr(getattr(one, "snapshot", one), "schema_id", None) for one in updates}
    for one in updates:
        if one.action != "add-schema":
            result.append(one)
            continue
        schema = one.schema_
        if known.get(schema.schema_id, schema) != schema and schema.schema_id not in named:
            schema = Schema.model_validate(schema.model_dump() | {"schema-id": max(known) + 1})
        known.setdefault(schema.schema_id, schema)
        result.append(one.model_copy(update={"schema_": schema}))
    return result


def _without_repeats(base: TableMetadata, updates: list[Any]) -> list[Any]:
    """Adding what is there, and removing what is not, change nothing. PyIceberg refuses both."""
    kept, properties = [], set(base.properties)
    snapshots = {one.snapshot_id for one in base.snapshots}
    parts = {
        (action, getattr(part, id_name)): part
        for action, (_, listed, id_name, *_) in _PARTS.items()
        for part in getattr(base, listed)
    }
    last_added: dict[str, tuple[str, int]] = {}
    for one in updates:
        changed: Json = {}
        if one.action in _PARTS:
            field, _, id_name, selecting, selected = _PARTS[one.action]
            part = getattr(one, field)
            last_added[selecting] = selected, getattr(part, id_name)
            known = parts.setdefault((one.action, getattr(part, id_name)), part)
            if known.model_dump() != part.model_dump():
                raise CommitFailedException(f"Requirement failed: the id in {one.action} is taken")
            if known is not part:
                continue
        elif one.action in last_added and getattr(one, last_added[one.action][0]) == -1:
            changed = dict([last_added[one.action]])
        elif one.action == "set-location":
            changed = {"location": one.location.rstrip("/")}
        elif one.action == "set-properties":
            properties.update(one.updates)
        elif one.action == "remove-properties":
            changed = {"removals": sorted(properties.intersection(one.removals))}
            properties.difference_update(one.removals)
        elif one.action == "add-snapshot":
            snapshots.add(one.snapshot.snapshot_id)
        elif one.action == "remove-snapshots":
            changed = {"snapshot_ids": sorted(snapshots.intersection(one.snapshot_ids))}
            snapshots.difference_update(one.snapshot_ids)
        kept.append(one.model_copy(update=changed))
    return kept


def _check_updates(base: TableMetadata, updates: list[Any], *, is_new: bool) -> None:
    last_number, refs = getattr(base, "last_sequence_number", 0), dict(base.refs)
    for one in updates:
        if one.action == "assign-uuid" and not is_new and one.uuid != base.table_uuid:
            raise ValueError("a table's UUID cannot change")
        if one.action in ("set-snapshot-ref", "remove-snapshot-ref"):
            refs.pop(one.ref_name, None)
        # Commits to two branches can meet their requirements, and still take the same number.
        if one.action == "add-snapshot" and (one.snapshot.sequence_number or 0) <= last_number > 0:
            raise CommitFailedException("Requirement failed: the sequence number is taken")
    removed = {n for one in updates if one.action == "remove-snapshots" for n in one.snapshot_ids}
    for name, ref in refs.items():
        if ref.snapshot_id in removed:
            raise CommitFailedException(f"Requirement failed: {name} refers to a removed snapshot")


def _dump(metadata: TableMetadata) -> Json:
    if metadata.format_version > 2:
        raise ValueError("only the format versions 1 and 2 are supported")
    if metadata.format_version == 1:  # which repeats the current schema and spec
        fields = [one.model_dump() for one in metadata.spec().fields]
        metadata = metadata.model_copy(
            update={"schema_": metadata.schema(), "partition_spec": fields}
        )
    metadata.spec().check_compatible(metadata.schema())
    metadata.sort_order().check_compatible(metadata.schema())
    return dict(orjson.loads(metadata.model_dump_json()))
