"""Serializer fields for keys, times, header values and the lifetime of URLs."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Any

from rest_framework import serializers

from objects.services.presign import MAX_EXPIRES_S
from objstore_api.rest.serializers import Text
from objstore_core.base.names import MAX_KEY_BYTES


class Key(Text):
    def __init__(self, **options: Any) -> None:
        super().__init__(max_length=MAX_KEY_BYTES, **options)


class Instant(serializers.DateTimeField):
    """An ISO 8601 date or time, in UTC unless it has an offset."""

    def __init__(self, **options: Any) -> None:
        super().__init__(default_timezone=UTC, **options)

    def to_internal_value(self, value: Any) -> datetime:
        if isinstance(value, str):
            # An unescaped `+02:00` in a query string arrives with a space.
            value = re.sub(r"(:[\d.]{2,12}) (\d\d(:?\d\d)?)$", r"\1+\2", value.strip())
        return super().to_internal_value(value)


class HeaderValue(serializers.CharField):
    """Text in JSON. Headers are stored as their bytes, one Latin-1 character for each."""

    def to_internal_value(self, data: Any) -> str:
        return super().to_internal_value(data).encode().decode("latin-1")

    def to_representation(self, value: str) -> str:
        try:
            return value.encode("latin-1").decode()
        except UnicodeError:
            return value


class AnyCaseChoice(serializers.ChoiceField):
    def to_internal_value(self, data: Any) -> str:
        spellings = {choice.lower(): choice for choice in self.choices}
        return super().to_internal_value(spellings.get(str(data).lower(), data))


def url_lifetime() -> serializers.IntegerField:
    return serializers.IntegerField(
        min_value=1, max_value=MAX_EXPIRES_S, default=3600, help_text="Seconds that a URL lasts."
    )
