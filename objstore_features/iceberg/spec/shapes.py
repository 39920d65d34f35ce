"""The fields that readers rely on, and their types. These only check: the JSON is what is kept."""

from __future__ import annotations

from typing import Annotated, Any, Literal

import msgspec

Json = dict[str, Any]
Id = Annotated[int, msgspec.Meta(ge=0, le=2**31 - 1)]
Long = Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]
Count = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)]
Duration = Annotated[int, msgspec.Meta(ge=1, le=2**63 - 1)]
Text = Annotated[str, msgspec.Meta(min_length=1)]
# Milliseconds, up to the year 9999.
Time = Annotated[int, msgspec.Meta(ge=0, lt=253_402_300_800_000)]

# In an update, the id of whatever the same commit has added last.
LAST_ADDED = -1


class Shape(msgspec.Struct, rename="kebab"):
    """A JSON object that may have further fields."""

    @classmethod
    def check(cls, document: Any) -> Json:
        """A copy without the known fields that are null, which Java cannot parse."""
        try:
            msgspec.convert(document, cls)
        except msgspec.ValidationError as error:
            raise ValueError(f"{cls.__name__}: {error}") from None
        known = cls.__struct_encode_fields__
        return {key: one for key, one in document.items() if one is not None or key not in known}


class Schema(Shape):
    fields: list[Json]
    type: Literal["struct"] = "struct"
    schema_id: int | None = None
    identifier_field_ids: list[Id] | None = None


class Field(Shape):
    id: Annotated[int, msgspec.Meta(ge=-1, le=2**31 - 1)]  # a new table gets its own ids
    name: str
    type: str | Json
    required: bool = False
    doc: str | None = None
    initial_default: Any = None
    write_default: Any = None


class PartitionField(Shape):
    name: Text
    transform: Text
    field_id: Id | None = None
    source_id: Id | None = None
    source_ids: list[Id] | None = None


class SortField(Shape):
    transform: Text
    direction: Literal["asc", "desc"]
    null_order: Literal["nulls-first", "nulls-last"]
    source_id: Id | None = None
    source_ids: list[Id] | None = None


class Snapshot(Shape):
    snapshot_id: Long
    timestamp_ms: Time
    manifest_list: str | None = None
    manifests: list[str] | None = None
    parent_snapshot_id: Long | None = None
    sequence_number: Count | None = None
    summary: Json | None = None
    schema_id: Id | None = None
    first_row_id: Count | None = None
    added_rows: Count | None = None
    key_id: str | None = None

    @classmethod
    def check(cls, document: Any) -> Json:
        """The values of the summary become text, as Java needs them."""
        snapshot = super().check(document)
        if "summary" in snapshot:
            snapshot["summary"] = properties(snapshot, "summary")
        return snapshot


class Ref(Shape):
    snapshot_id: Long
    type: Literal["branch", "tag"]
    max_ref_age_ms: Duration | None = None
    max_snapshot_age_ms: Duration | None = None
    min_snapshots_to_keep: Annotated[int, msgspec.Meta(ge=1, le=2**31 - 1)] | None = None


class Blob(Shape):
    type: str
    snapshot_id: Long
    sequence_number: Long
    fields: list[Id]
    properties: dict[str, str] | None = None


class PartitionStatistics(Shape):
    snapshot_id: Long
    statistics_path: str
    file_size_in_bytes: Count


class Statistics(PartitionStatistics):
    file_footer_size_in_bytes: Count
    blob_metadata: list[Blob]


class EncryptionKey(Shape):
    key_id: str
    encrypted_key_metadata: bytes
    encrypted_by_id: str | None = None
    properties: dict[str, str] | None = None


class SnapshotLogEntry(Shape):
    snapshot_id: Long
    timestamp_ms: Long


class MetadataLogEntry(Shape):
    metadata_file: str
    timestamp_ms: Long


class Table(Shape):
    format_version: Literal[1, 2, 3]
    location: str
    last_updated_ms: Long
    last_column_id: Id
    table_uuid: str | None = None
    last_sequence_number: Count | None = None
    schema: Json | None = None
    schemas: list[Json] | None = None
    current_schema_id: Id | None = None
    partition_spec: list[Json] | None = None
    partition_specs: list[Json] | None = None
    default_spec_id: Id | None = None
    last_partition_id: Id | None = None
    sort_orders: list[Json] | None = None
    default_sort_order_id: Id | None = None
    properties: dict[str, str] | None = None
    current_snapshot_id: Long | None = None
    snapshots: list[Json] | None = None
    refs: dict[str, Ref] | None = None
    snapshot_log: list[SnapshotLogEntry] | None = None
    metadata_log: list[MetadataLogEntry] | None = None
    statistics: list[Statistics] | None = None
    partition_statistics: list[PartitionStatistics] | None = None
    next_row_id: Count | None = None
    encryption_keys: list[EncryptionKey] | None = None


class ViewVersion(Shape):
    version_id: int
    schema_id: int
    timestamp_ms: Time
    summary: dict[str, str]
    representations: list[Json]
    default_namespace: list[str]
    default_catalog: str | None = None


class ViewLogEntry(Shape):
    version_id: Id
    timestamp_ms: Long


class View(Shape):
    view_uuid: str
    format_version: Literal[1]
    location: str
    current_version_id: Id
    schemas: list[Schema]
    versions: list[ViewVersion]
    version_log: list[ViewLogEntry]
    properties: dict[str, str] | None = None


def get(document: Json, name: str, kind: Any) -> Any:
    """A required field of the given type."""
    try:
        return msgspec.convert(document[name], kind)
    except msgspec.ValidationError as error:
        raise ValueError(f"{name}: {error}") from None


def properties(document: Json, name: str) -> dict[str, str]:
    """A map of properties. Numbers and booleans become text."""
    given = get(document, name, dict[str, str | int | float | bool])
    return {key: one if isinstance(one, str) else str(one).lower() for key, one in given.items()}


def integer_property(values: dict[str, str], name: str, default: int) -> int:
    """A property that the catalog itself acts on."""
    try:
        return int(values.get(name, default))
    except ValueError:
        raise ValueError(f"the property {name} must be a whole number") from None


def without(document: Json, *names: str) -> Json:
    """A copy that lacks these fields."""
    return {key: value for key, value in document.items() if key not in names}
