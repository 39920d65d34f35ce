"""A bucket's Iceberg catalog: its switch, and a read-only view of its tables."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.iceberg import IcebergCatalog
from buckets.values import BucketView
from objstore_api.rest.configuration import Change, Json, Storage, part
from objstore_api.rest.pagination import PageQuery, decode_cursor, encode_cursor, page_of
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call


class IcebergSerializer(Shape):
    enabled = serializers.BooleanField(help_text="Turning it off keeps the tables for later.")


class _TableQuery(Shape):
    path = Text(max_length=300, help_text="The levels of its name, joined by slashes.")


class IcebergTableSerializer(_TableQuery):
    name = Text()
    kind = serializers.CharField(help_text="`table` or `view`.")
    changed = serializers.DateTimeField()
    is_conflict_copy = serializers.BooleanField()


class IcebergColumnSerializer(Shape):
    name = Text()
    type = Text()
    required: Any = serializers.BooleanField()
    doc = Text(allow_blank=True)


class IcebergSnapshotSerializer(Shape):
    id = serializers.CharField()
    time = serializers.DateTimeField()
    operation = Text(allow_blank=True)
    refs = serializers.ListField(child=Text(), help_text="The branches and tags that point to it.")
    records = serializers.IntegerField(allow_null=True)
    files = serializers.IntegerField(allow_null=True)
    bytes = serializers.IntegerField(allow_null=True)


class IcebergDetailsSerializer(IcebergTableSerializer):
    location = Text()
    metadata_location = Text()
    properties = serializers.DictField(child=Text(allow_blank=True))
    sql = serializers.DictField(child=Text(), help_text="Of a view, by dialect.")
    columns = IcebergColumnSerializer(many=True)
    snapshot_count = serializers.IntegerField()
    snapshots = IcebergSnapshotSerializer(many=True, help_text="The newest 100.")


class IcebergRowsSerializer(Shape):
    columns = serializers.ListField(child=Text())
    rows = serializers.ListField(child=serializers.ListField(child=Text(allow_null=True)))


def _services(name: str) -> Any:
    return import_module(f"objstore_features.iceberg.{name}")


def _switch(change: Change, given: Json) -> BucketView:
    if given["enabled"]:
        return change.configure(IcebergCatalog())
    return change.unconfigure(IcebergCatalog)


part(
    "iceberg",
    IcebergSerializer,
    Storage(lambda bucket: {"enabled": bucket.plan.is_warehouse}, _switch),
    "GetBucketPolicy",
    title="Iceberg setting",
)


@route("buckets/<str:bucket>/iceberg/tables")
class IcebergTablesView(DataView):
    @extend_schema(parameters=[PageQuery], responses=page_of(IcebergTableSerializer))
    def get(self, request: Request, bucket: str) -> Response:
        """List a warehouse's tables and views."""
        query = self.query(PageQuery)
        after, limit = tuple(decode_cursor(query["cursor"])[0].split("/")), query["limit"]
        found = call(_services("overview").list_all, self.requester, bucket, after, limit + 1)
        cursor = encode_cursor(found[-2]["path"]) if len(found) > limit else None
        page = {"results": found[:limit], "next_cursor": cursor}
        return Response(page_of(IcebergTableSerializer)(page).data)


@route("buckets/<str:bucket>/iceberg/table")
class IcebergTableView(DataView):
    @extend_schema(parameters=[_TableQuery], responses=IcebergDetailsSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Show a table's schema and snapshots."""
        name = tuple(self.query(_TableQuery)["path"].split("/"))
        found = call(_services("overview").describe, self.requester, bucket, name)
        return Response(IcebergDetailsSerializer(found).data)


@route("buckets/<str:bucket>/iceberg/rows")
class IcebergRowsView(DataView):
    @extend_schema(parameters=[_TableQuery], responses=IcebergRowsSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Read a table's first rows. They are 20 rows of up to 50 columns, as shortened text."""
        name = tuple(self.query(_TableQuery)["path"].split("/"))
        return Response(call(_services("preview").first_rows, self.requester, bucket, name))
