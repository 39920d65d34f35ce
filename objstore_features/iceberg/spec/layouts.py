"""Partition specs and sort orders. A transform that is not known is kept as it is."""

from __future__ import annotations

import re
from collections.abc import Iterable

from pyiceberg.transforms import parse_transform
from pyiceberg.types import NestedField

from objstore_features.iceberg.spec import schemas, shapes
from objstore_features.iceberg.spec.primitives import family
from objstore_features.iceberg.spec.shapes import Json

FIRST_PARTITION_ID = 1000
_KNOWN = re.compile(r"identity|year|month|day|hour|(?:bucket|truncate)\[(-?\d+)\]")
_NOT_PRIMITIVE = {"struct", "list", "map", "variant"}
_NO_SOURCES = {*_NOT_PRIMITIVE, "geometry", "geography"}


def parse_spec(given: Json, earlier: Iterable[Json], last_id: int) -> Json:
    """A field without an id gets that of the same field in an earlier spec, or the next one."""
    known = {_meaning(one): one["field-id"] for spec in earlier for one in spec["fields"]}
    fields = [shapes.PartitionField.check(one) for one in shapes.get(given, "fields", list)]
    last_id = max([last_id, *(one.get("field-id", 0) for one in fields)])
    for field in fields:
        field.setdefault("field-id", known.get(_meaning(field), last_id + 1))
        last_id = max(last_id, field["field-id"])
    for key in ("name", "field-id"):
        if len({one[key] for one in fields}) < len(fields):
            raise ValueError(f"two partition fields have the same {key}")
    return given | {"fields": fields}


def parse_order(given: Json) -> Json:
    """Fields sort by their own value, ascending, unless they say otherwise."""
    fields = []
    for field in shapes.get(given, "fields", list[Json]):
        nulls = "nulls-last" if field.get("direction") == "desc" else "nulls-first"
        usual = {"transform": "identity", "direction": "asc", "null-order": nulls}
        fields.append(shapes.SortField.check(usual | field))
    return given | {"fields": fields}


def renumber(layout: Json | None, ids: dict[int, int]) -> Json:
    """The spec or order of a new table, whose columns have been given these ids."""
    fields = [shapes.without(one, "field-id") for one in (layout or {}).get("fields", ())]
    for field in fields:
        if field.get("source-id") is not None:
            field["source-id"] = schemas.new_id(ids, field["source-id"])
        if field.get("source-ids"):
            field["source-ids"] = [schemas.new_id(ids, one) for one in field["source-ids"]]
    return (layout or {}) | {"fields": fields}


def content(layout: Json) -> Json:
    """What two specs, or two orders, have in common if they are the same."""
    fields = [shapes.without(one, "field-id") for one in layout["fields"]]
    return shapes.without(layout, "spec-id", "order-id") | {"fields": fields}


def admit(layout: Json, format_version: int) -> None:
    """Check that the format can hold a new spec or order. One source is always a `source-id`."""
    for number, field in enumerate(layout["fields"], FIRST_PARTITION_ID):
        first, *others = _sources(field)
        if not others:
            field["source-id"] = first
        elif format_version < 3:
            raise ValueError("a transform of several columns needs format version 3")
        if format_version == 1 and field.get("field-id", number) != number:
            raise ValueError("format version 1 needs consecutive ids for partition fields")


def check(layout: Json, schema: Json) -> None:
    """Raise unless rows of this schema can be partitioned or sorted so."""
    by_id = {one.id: one for one in schemas.columns(schema)}
    for field in layout["fields"]:
        if field["transform"] == "void" and "field-id" in field:
            continue
        for number in _sources(field):
            if number not in by_id:
                raise ValueError(f"the table is partitioned or sorted by a missing column {number}")
            column, transform = by_id[number], field["transform"]
            is_ambiguous = "field-id" in field and column.is_repeated
            if is_ambiguous or not _can_transform(transform, column):
                raise ValueError(f"the transform {transform} cannot be applied to {column.name}")


def check_names(specs: Iterable[Json], schema: Json) -> None:
    """Java cannot load a table if even a former partition field has another column's name."""
    by_name = {one.name: one.id for one in schemas.columns(schema)}
    for field in (one for spec in specs for one in spec["fields"]):
        name, sources = field["name"], _sources(field)
        if by_name.get(name) not in (None, *sources) and sources[0] in by_name.values():
            raise ValueError(f"the partition field {name} has the name of another column")


def _can_transform(transform: str, column: schemas.Column) -> bool:
    if not (known := _KNOWN.fullmatch(transform.lower())):
        return family(column.type) not in _NOT_PRIMITIVE
    if family(column.type) in _NO_SOURCES or not 0 < int(known[1] or 1) < 2**31:
        return False
    source = NestedField(1, "source", column.type.lower().replace(" ", "")).field_type
    return bool(parse_transform(known[0]).can_transform(source))


def _sources(field: Json) -> list[int]:
    return field.get("source-ids") or [field["source-id"]]


def _meaning(field: Json) -> tuple[object, ...]:
    return field["transform"], *_sources(field)
