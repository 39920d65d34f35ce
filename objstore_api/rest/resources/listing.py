"""Listing the objects of a bucket."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.listings import history, listing
from objstore_api.rest.fields import Instant
from objstore_api.rest.pagination import Page, PageQuery, decode_cursor, encode_cursor
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call


class ObjectListQuery(PageQuery):
    prefix = Text(required=False, allow_blank=True, max_length=1024)
    delimiter = Text(required=False, allow_blank=True, max_length=1024)
    at = Instant(required=False, help_text="List a versioned bucket as it was at this time.")


class ListedObjectSerializer(Shape):
    key = Text()
    size = serializers.IntegerField()
    etag = serializers.CharField()
    last_modified = serializers.DateTimeField()
    storage_class = serializers.CharField()


class ObjectPage(Page):
    results = ListedObjectSerializer(many=True)
    prefixes = serializers.ListField(child=Text(), help_text="Folders, if a delimiter was given.")


@route("buckets/<str:bucket>/objects")
class ObjectListView(DataView):
    @extend_schema(parameters=[ObjectListQuery], responses=ObjectPage)
    def get(self, request: Request, bucket: str) -> Response:
        """List objects in the byte order of their keys."""
        query = self.query(ObjectListQuery)
        (after,) = decode_cursor(query.pop("cursor"))
        if "at" in query:
            earlier = call(history.list_at, self.requester, bucket, after=after, **query)
            return Response(_render(earlier))
        page = call(listing.list_objects, self.requester, bucket, after=after, **query)
        return Response(_render(page))


def _render(page: listing.Page) -> dict[str, Any]:
    results = [
        {
            "key": key,
            "size": size,
            "etag": etag,
            "last_modified": modified.replace(" ", "T") + "Z",
            "storage_class": storage_class,
        }
        for key, modified, etag, size, storage_class, _ in page.entries
    ]
    cursor = None if page.next is None else encode_cursor(page.next)
    return {"results": results, "prefixes": page.prefixes, "next_cursor": cursor}
