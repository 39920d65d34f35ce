"""Searching a bucket by key, size, date, type, tag and metadata."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.listings import search
from objects.services.listings.search_query import Query
from objstore_api.rest.fields import HeaderValue, Instant, Key
from objstore_api.rest.pagination import PageQuery, decode_cursor, encode_cursor, page_of
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call

_PAIR = "`NAME=VALUE`, or `NAME` for any value. May be repeated."


class SearchQuery(PageQuery):
    prefix = Key(required=False, allow_blank=True)
    name = Key(required=False, allow_blank=True, help_text="The start of the file name.")
    contains = Key(required=False, allow_blank=True, help_text="Text anywhere in the key.")
    name_contains = Text(
        required=False,
        allow_blank=True,
        max_length=255,
        help_text="Text anywhere in the file name.",
    )
    min_size = serializers.IntegerField(min_value=0, max_value=2**53, required=False)
    max_size = serializers.IntegerField(min_value=0, max_value=2**53, required=False)
    modified_after = Instant(required=False)
    modified_before = Instant(required=False)
    content_type = HeaderValue(
        max_length=255, required=False, allow_blank=True, help_text="`image/png` or `image/*`."
    )
    tag = serializers.ListField(child=Text(), max_length=10, default=list, help_text=_PAIR)
    metadata = serializers.ListField(
        child=HeaderValue(), max_length=10, default=list, help_text=_PAIR
    )

    def validate_tag(self, texts: list[str]) -> dict[str, str | None]:
        return _pairs([text.partition("=") for text in texts])

    def validate_metadata(self, texts: list[str]) -> dict[str, str | None]:
        parts = (text.partition("=") for text in texts)
        return _pairs(
            [(name.lower().removeprefix("x-amz-meta-"), sign, value) for name, sign, value in parts]
        )


def _pairs(parts: list[tuple[str, str, str]]) -> dict[str, str | None]:
    pairs = {name: value if sign else None for name, sign, value in parts}
    if len(pairs) < len(parts):
        raise serializers.ValidationError("Give each name only once.")
    return pairs


class SearchMatchSerializer(Shape):
    key = Text()
    version_id = serializers.CharField(source="version.wire_id")
    size = serializers.IntegerField(source="version.size")
    etag = serializers.CharField(source="version.etag")
    last_modified = serializers.DateTimeField(source="version.last_modified")
    storage_class = serializers.CharField(source="version.storage_class")
    content_type = HeaderValue(source="version.headers.content-type", allow_null=True)
    metadata = serializers.DictField(source="version.metadata", child=HeaderValue())
    tags = serializers.DictField(child=Text(), allow_null=True, help_text="Null if not readable.")


@route("buckets/<str:bucket>/search")
class SearchView(DataView):
    @extend_schema(
        summary="Search a bucket's objects",
        parameters=[SearchQuery],
        responses=page_of(SearchMatchSerializer),
    )
    def get(self, request: Request, bucket: str) -> Response:
        """Find current objects. A page may be short or empty and still have a `next_cursor`."""
        given = self.query(SearchQuery)
        (after,), limit = decode_cursor(given.pop("cursor")), given.pop("limit")
        given["tags"] = given.pop("tag")
        page = call(search.search, self.requester, bucket, Query(**given), after=after, limit=limit)
        found = {"results": page.matches, "next_cursor": page.next and encode_cursor(page.next)}
        return Response(page_of(SearchMatchSerializer)(found).data)
