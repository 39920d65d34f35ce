"""Adds the examples in `examples/*.yaml` to an OpenAPI document.

A file may have these maps:

- `requests`: the body of a request, by operation id.
- `responses`: fields of a response, by the name of its schema. The required fields that are left
  out are filled in, so an example stays valid when its serializer grows. A response without a
  named schema is given whole, by operation id.
- `fields`: the value with which a field of this name is filled in.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from objstore_core.base.io import strict_paths

Json = dict[str, Any]

_TYPES = {
    "string": str,
    "integer": int,
    "number": float,
    "boolean": bool,
    "array": list,
    "object": dict,
}
_FORMATS = {
    "date": "2026-03-01",
    "date-time": "2026-03-01T09:30:00Z",
    "uuid": "019ca8bb-71c0-7d52-9a3e-5b1f0c6e24d8",
}


def operations(document: Json) -> Iterator[Json]:
    """Every operation of an OpenAPI document."""
    for methods in document["paths"].values():
        yield from methods.values()


def load_examples() -> dict[str, Json]:
    """The merged maps of all example files."""
    merged: dict[str, Json] = {"requests": {}, "responses": {}, "fields": {}}
    for file in sorted(strict_paths.glob(Path(__file__).with_name("examples"), "*.yaml")):
        for name, entries in yaml.safe_load(file.read_bytes()).items():
            merged[name] |= entries
    return merged


def add_examples(document: Json) -> None:
    """Give each request body and each successful response an example, in place."""
    written, schemas = load_examples(), document["components"]["schemas"]
    builder = _ResponseBuilder(schemas, written["responses"], written["fields"])
    schemas["Problem"]["example"] = written["responses"]["Problem"]
    for operation in operations(document):
        name = operation["operationId"]
        for media in _without_example(operation.get("requestBody", {})):
            if name in written["requests"]:
                media["example"] = written["requests"][name]
        for status, response in operation["responses"].items():
            for media in _without_example(response) if status != "default" else ():
                if name in written["responses"]:
                    media["example"] = written["responses"][name]
                elif "$ref" in media["schema"].get("items", media["schema"]):
                    media["example"] = builder.fill(media["schema"])


def _without_example(body: Json) -> list[Json]:
    return [media for media in body.get("content", {}).values() if "examples" not in media]


class _ResponseBuilder:
    def __init__(self, schemas: Json, responses: Json, fields: Json) -> None:
        self._schemas, self._responses, self._fields = schemas, responses, fields

    def fill(self, schema: Json, field: str = "") -> Any:
        """A value for a field that no example gives."""
        if schema.get("nullable"):
            return None
        if _component(schema):
            return self._complete(schema, {})
        if _component(schema.get("items", {})):
            return [self.fill(schema["items"])]
        if "enum" in schema:
            return schema["enum"][0]
        if schema.get("format") in _FORMATS:
            return _FORMATS[schema["format"]]
        kind, common = _TYPES[schema.get("type", "object")], self._fields.get(field)
        return common if type(common) is kind else schema.get("minimum", kind())

    def _complete(self, schema: Json, given: Any) -> Any:
        if isinstance(given, list):
            return [self._complete(schema.get("items", {}), item) for item in given]
        name = _component(schema)
        if given is None or not name:
            return given
        component, values = self._schemas[name], self._responses.get(name, {}) | given
        return {
            field: self._complete(inner, values[field])
            if field in values
            else self.fill(inner, field)
            for field, inner in component.get("properties", {}).items()
            if field in values or field in component.get("required", ())
        }


def _component(schema: Json) -> str:
    """The name of the schema that this one refers to, if any."""
    reference: str = schema.get("allOf", [schema])[0].get("$ref", "")
    return reference.rpartition("/")[2]
