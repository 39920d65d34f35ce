"""Serializer and field classes that all resources share."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rest_framework import serializers


class Shape(serializers.Serializer[Any]):
    """Refuses unknown fields: a misspelt option must not be ignored."""

    def to_internal_value(self, data: Any) -> Any:
        if isinstance(data, Mapping) and (unknown := data.keys() - self.fields.keys()):
            raise serializers.ValidationError(dict.fromkeys(sorted(unknown), "Unknown field."))
        return super().to_internal_value(data)


class Text(serializers.CharField):
    """A string that is kept exactly as it was sent, such as a key, a prefix or a tag."""

    def __init__(self, **options: Any) -> None:
        super().__init__(trim_whitespace=False, **options)


def validated(shape: type[serializers.Serializer[Any]], data: Any) -> dict[str, Any]:
    serializer = shape(data=data)
    serializer.is_valid(raise_exception=True)
    return dict(serializer.validated_data)


class TagsSerializer(Shape):
    tags = serializers.DictField(child=Text(allow_blank=True))
