"""The JSON Schema of a file, derived from the serializers that validate it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from rest_framework import serializers

from objstore_site.declarations.fields import Switch
from objstore_site.declarations.kinds.catalogue import KINDS, OF_TENANT
from objstore_site.declarations.references import REFERENCE_FIELDS
from objstore_site.declarations.resource import Resource
from objstore_site.declarations.source import Json

_TYPES = (
    (serializers.BooleanField, "boolean"),
    (serializers.IntegerField, "integer"),
    (serializers.CharField, "string"),
    (serializers.DateField, "string"),
    (serializers.DateTimeField, "string"),
)
_KEYWORDS = {"help_text": "description", "min_value": "minimum", "max_value": "maximum"}


def document() -> Json:
    """What `objstore export --schema` prints."""
    entries = {kind.section: _entry(kind) for kind in KINDS}
    entries["tenants"]["properties"] |= _sections(OF_TENANT)
    references = [_object({name: {"type": "string"}}, [name]) for name in ("file", "env")]
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "A file for objstore apply",
        **_object({"$schema": {"type": "string"}} | _sections(KINDS), []),
        "patternProperties": {"^x-": {}},
        "$defs": entries | {"secret": {"oneOf": [{"type": "string"}, *references]}},
    }


def _sections(kinds: Sequence[type[Resource]]) -> Json:
    return {
        kind.section: {
            "type": ["object", "null"],
            "additionalProperties": {"$ref": f"#/$defs/{kind.section}"},
        }
        for kind in kinds
    }


def _entry(kind: type[Resource]) -> Json:
    schema = _structure(kind.shape())
    properties = schema["properties"]
    for name in REFERENCE_FIELDS & properties.keys():
        properties[name] = {"$ref": "#/$defs/secret"}
    if "attached_policies" in properties:
        properties["attached_policies"]["description"] = "All managed policies, by name or ARN."
    return schema if "required" in schema else schema | {"type": ["object", "null"]}


def _object(properties: Json, required: list[str]) -> Json:
    schema = {"type": "object", "additionalProperties": False, "properties": properties}
    return schema | {"required": required} if required else schema


def _field(field: Any) -> Json:
    schema = _structure(field)
    if field.allow_null and "enum" in schema:
        schema["enum"].append(None)
    elif field.allow_null and "type" in schema:
        schema["type"] = [schema["type"], "null"]
    for attribute, keyword in _KEYWORDS.items():
        if (value := getattr(field, attribute, None)) not in (None, ""):
            schema[keyword] = value
    return schema


def _structure(field: Any) -> Json:
    if isinstance(field, serializers.Serializer):
        fields = {name: one for name, one in field.fields.items() if not one.read_only}
        required = [name for name, one in fields.items() if one.required]
        return _object({name: _field(one) for name, one in fields.items()}, required)
    if isinstance(field, Switch):
        return {"oneOf": [{"type": "boolean"}, _field(field.shape)]}
    if isinstance(field, serializers.ListField):
        return {"type": "array", "items": _field(field.child)}
    if isinstance(field, serializers.DictField):
        return {"type": "object", "additionalProperties": _field(field.child)}
    if isinstance(field, serializers.ChoiceField):
        return {"enum": sorted(field.choices)}
    return next(({"type": name} for kind, name in _TYPES if isinstance(field, kind)), {})
