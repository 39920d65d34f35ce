"""Cursor pagination. A cursor holds the last position of a page and grants nothing."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from functools import cache
from typing import Any

import orjson
from django.core.exceptions import ValidationError as InvalidValue
from django.db.models import QuerySet
from rest_framework import serializers
from rest_framework.response import Response

from objstore_api.rest.serializers import Shape

MAX_LIMIT = 1000
_INVALID = {"cursor": "Use the next_cursor of the previous page."}


class PageQuery(Shape):
    limit = serializers.IntegerField(min_value=1, max_value=MAX_LIMIT, default=100)
    cursor = serializers.CharField(
        default="", allow_blank=True, help_text="The `next_cursor` of the previous page."
    )


class Page(Shape):
    next_cursor = serializers.CharField(allow_null=True, help_text="Null on the last page.")


def encode_cursor(*position: str) -> str:
    return base64.urlsafe_b64encode(orjson.dumps(position)).decode().rstrip("=")


def decode_cursor(cursor: str, length: int = 1) -> list[str]:
    """The `length` strings given to `encode_cursor`; empty strings for the first page."""
    if not cursor:
        return [""] * length
    try:
        position = orjson.loads(base64.urlsafe_b64decode(cursor + "=="))
    except ValueError:
        position = None
    if not (
        isinstance(position, list)
        and len(position) == length
        and all(isinstance(part, str) and "\0" not in part for part in position)
    ):
        raise serializers.ValidationError(_INVALID)
    return position


@cache
def page_of(item: type[serializers.Serializer[Any]]) -> type[Page]:
    """The serializer of `{results, next_cursor}`."""
    name = item.__name__.removesuffix("Serializer")
    return type(f"{name}Page", (Page,), {"results": item(many=True)})


def paginate(
    rows: QuerySet[Any],
    item: type[serializers.Serializer[Any]],
    query: Mapping[str, Any],
    order: str = "pk",
) -> Response:
    """The page that a `PageQuery` asks for. `order` is a unique field, descending with `-`."""
    field, limit = order.removeprefix("-"), query["limit"]
    (after,) = decode_cursor(query["cursor"])
    if after:
        try:
            rows = rows.filter(**{f"{field}__{'gt' if field == order else 'lt'}": after})
        except ValueError, InvalidValue:
            raise serializers.ValidationError(_INVALID) from None
    found = list(rows.order_by(order)[: limit + 1])
    cursor = encode_cursor(str(getattr(found[-2], field))) if len(found) > limit else None
    return Response(page_of(item)({"results": found[:limit], "next_cursor": cursor}).data)


def filtered(rows: QuerySet[Any], query: Mapping[str, Any], **lookups: str) -> QuerySet[Any]:
    """Apply the given parameters; `lookups` maps their names to Django's field lookups."""
    return rows.filter(**{lookups[name]: query[name] for name in lookups if name in query})
