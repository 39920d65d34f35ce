"""The scalars that GraphQL lacks."""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, NewType

import strawberry
from rest_framework.exceptions import ValidationError

from objstore_api.rest.fields import Instant

Int64 = NewType("Int64", int)
DateTime = NewType("DateTime", str)
StringMap = NewType("StringMap", object)
Json = NewType("Json", object)

_INTEGER = re.compile(r"-?[0-9]{1,19}", re.ASCII)


def _parse_int64(value: Any) -> int:
    if isinstance(value, str) and _INTEGER.fullmatch(value):
        value = int(value)
    if type(value) is not int or not -(2**63) <= value < 2**63:
        raise ValueError("It must be a 64-bit integer.")
    return value


def _serialize_time(value: str | datetime) -> str:
    return value if isinstance(value, str) else value.isoformat().replace("+00:00", "Z")


def _parse_time(value: Any) -> str:
    try:
        return Instant().to_internal_value(value).isoformat()
    except ValidationError:
        raise ValueError("It must be an ISO 8601 date or time, such as 2026-01-31.") from None


def _parse_map(value: Any) -> dict[str, str]:
    if not isinstance(value, dict) or not all(isinstance(one, str) for one in value.values()):
        raise ValueError("It must be an object of literal strings, or a variable as a whole.")
    return value


DEFINITIONS: dict[object, Any] = {
    Int64: strawberry.scalar(
        name="Int64",
        description="A 64-bit integer, as a JSON number. Input may also be a string of digits.",
        serialize=int,
        parse_value=_parse_int64,
    ),
    DateTime: strawberry.scalar(
        name="DateTime",
        description="An ISO 8601 time. Input may be a date, and is in UTC unless it has an offset.",
        serialize=_serialize_time,
        parse_value=_parse_time,
    ),
    StringMap: strawberry.scalar(
        name="StringMap",
        description="A JSON object whose values are strings.",
        serialize=dict,
        parse_value=_parse_map,
    ),
    Json: strawberry.scalar(name="JSON", description="A document, as the REST API returns it."),
}
