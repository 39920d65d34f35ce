"""Adapts the REST API's serializers to a file that people write."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from objstore_api.rest.serializers import Shape


class ShortForm(dict[str, Any]):
    """A setting that was given as `true` or `false`, which says nothing about its other fields."""


class Switch(serializers.Field[Any, Any, Any, Any]):
    """A setting that takes `true` or `false` besides its whole body."""

    def __init__(self, shape: Shape) -> None:
        super().__init__(required=False)
        self.shape = shape

    def to_internal_value(self, data: Any) -> Any:
        if isinstance(data, dict):
            return self.shape.run_validation(data)
        return ShortForm(self.shape.run_validation({"enabled": data}))


def writable(field: Any, value: Any) -> Any:
    """A response as a request: without read-only fields and unset optional ones."""
    if isinstance(field, serializers.ListField):
        return [writable(field.child, item) for item in value]
    if not isinstance(field, serializers.Serializer):
        return value
    return {
        name: writable(inner, value[name])
        for name, inner in field.fields.items()
        if not inner.read_only and (inner.required or value.get(name) not in (None, [], {}))
    }
