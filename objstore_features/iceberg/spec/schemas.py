"""Checking, comparing and numbering schemas."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import Any, NamedTuple

from objstore_features.iceberg.spec import primitives, shapes
from objstore_features.iceberg.spec.primitives import family
from objstore_features.iceberg.spec.shapes import Json

_MEMBERS = {"list": ("element",), "map": ("key", "value")}
_DEFAULTS = ("initial-default", "write-default")
_NO_IDENTIFIERS = {"struct", "list", "map", "variant", "float", "double"}


class Column(NamedTuple):
    """A field, a list's element, or a map's key or value. `holder` is the JSON that declares it."""

    holder: Json
    # Empty for a field.
    member: str
    parents: tuple[Column, ...]

    def key(self, attribute: str) -> str:
        """The name of `id` or `required` in the holder."""
        return f"{self.member}-{attribute}" if self.member else attribute

    @property
    def id(self) -> int:
        return int(self.holder[self.key("id")])

    @property
    def type(self) -> Any:
        return self.holder[self.member or "type"]

    @property
    def name(self) -> str:
        return ".".join(one.member or one.holder["name"] for one in (*self.parents, self))

    @property
    def is_required(self) -> bool:
        return bool(self.holder.get(self.key("required"), True))

    @property
    def is_repeated(self) -> bool:
        return any(one.member for one in (*self.parents, self))


def columns(kind: Any, parents: tuple[Column, ...] = ()) -> Iterator[Column]:
    """All that is nested in a type, in the order of new ids: siblings before their children."""
    if isinstance(kind, str):
        return
    if kind["type"] == "struct":
        level = [Column(one, "", parents) for one in kind["fields"]]
    else:
        level = [Column(kind, member, parents) for member in _MEMBERS[kind["type"]]]
    yield from level
    for column in level:
        yield from columns(column.type, (*parents, column))


def parse(given: Any) -> Json:
    """A schema whose structure is valid in some format version."""
    schema: Json = _parse_type({"type": "struct"} | shapes.Schema.check(given))
    found = list(columns(schema))
    by_id = {one.id: one for one in found}
    if not len(found) == len(by_id) == len({one.name for one in found}):
        raise ValueError("two columns have the same id or name")
    for number in schema.get("identifier-field-ids", ()):
        if number not in by_id or not _can_identify(by_id[number]):
            raise ValueError(f"the column with the id {number} cannot identify rows")
    return schema


def admit(schema: Json, format_version: int, earlier: Iterable[Json]) -> None:
    """Check a table's new schema, and normalize its defaults. Those of `earlier` ones can stay."""
    found = list(columns(schema))
    for column in found:
        name = family(column.type)
        if name in primitives.SINCE_VERSION_3 and format_version < 3:
            raise ValueError(f"the type {name} of {column.name} needs format version 3")
        if name == "unknown" and column.is_required:
            raise ValueError(f"{column.name} has the type unknown, so it must be optional")
    defaults = [(one, key) for one in found for key in _DEFAULTS if key in one.holder]
    before = {one.id: one.holder for old in earlier if defaults for one in columns(old)}
    for column, key in defaults:
        if before.get(column.id, {}).get(key) != column.holder[key]:
            if key == "initial-default" and format_version < 3:
                raise ValueError(f"the initial default of {column.name} needs format version 3")
            column.holder[key] = primitives.default_value(column.type, column.holder[key])


def renumber(given: Any) -> tuple[Json, dict[int, int]]:
    """The schema of a new table, with ids from 1, and the new id for each of the client's."""
    schema, ids = _parse_type({"type": "struct"} | shapes.Schema.check(given)), {}
    for number, column in enumerate(columns(schema), 1):
        ids[column.id] = number
        column.holder[column.key("id")] = number
    if identifiers := schema.get("identifier-field-ids"):
        schema["identifier-field-ids"] = [new_id(ids, one) for one in identifiers]
    return schema, ids


def new_id(ids: dict[int, int], given: int) -> int:
    """Look up a column in the result of `renumber`."""
    if given not in ids:
        raise ValueError(f"the schema has no column with the id {given}")
    return ids[given]


def content(schema: Json) -> Json:
    """What two schemas have in common if they are the same, however a client spells them."""
    result = deepcopy(shapes.without(schema, "schema-id"))
    for column in columns(result):
        if isinstance(column.type, str) and column.type.startswith(("decimal", "fixed")):
            column.holder[column.member or "type"] = column.type.replace(" ", "")
    return result | {"identifier-field-ids": set(schema.get("identifier-field-ids") or ())}


def _parse_type(kind: Any) -> Any:
    name = family(kind)
    if isinstance(kind, str):
        return kind
    if name == "struct":
        fields = map(shapes.Field.check, shapes.get(kind, "fields", list))
        parsed = [
            one | {"required": one.get("required", False), "type": _parse_type(one["type"])}
            for one in fields
        ]
        return kind | {"fields": parsed}
    if name not in _MEMBERS:
        raise ValueError(f"{name!r} is not a nested type")
    result, required = dict(kind), f"{_MEMBERS[name][-1]}-required"
    result[required] = shapes.get({required: True} | kind, required, bool)
    for member in _MEMBERS[name]:
        shapes.get(kind, f"{member}-id", shapes.Id)
        result[member] = _parse_type(shapes.get(kind, member, str | Json))
    return result


def _can_identify(column: Column) -> bool:
    is_always_set = all(one.is_required for one in (*column.parents, column))
    return is_always_set and not column.is_repeated and family(column.type) not in _NO_IDENTIFIERS
