"""The versions of objects: listing, statistics and restoring one."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.batches import batch
from objects.services.listings import history
from objstore_api.rest.fields import Key
from objstore_api.rest.pagination import Page, PageQuery, decode_cursor, encode_cursor
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call


class VersionScopeQuery(Shape):
    prefix = Key(required=False, allow_blank=True)
    key = Key(required=False, help_text="Exactly this key, instead of a prefix.")


class VersionListQuery(VersionScopeQuery, PageQuery):
    delimiter = Key(required=False, allow_blank=True)


class VersionSerializer(Shape):
    key = Text()
    version_id = serializers.CharField()
    is_latest = serializers.BooleanField()
    is_delete_marker = serializers.BooleanField()
    last_modified = serializers.DateTimeField()
    etag = serializers.CharField()
    size = serializers.IntegerField()
    storage_class = serializers.CharField()


class VersionPage(Page):
    results = VersionSerializer(many=True)
    prefixes = serializers.ListField(child=Text())


class VersionStatisticsSerializer(Shape):
    current_versions = serializers.IntegerField()
    current_bytes = serializers.IntegerField()
    noncurrent_versions = serializers.IntegerField()
    noncurrent_bytes = serializers.IntegerField()
    delete_markers = serializers.IntegerField()
    oldest = serializers.DateTimeField(allow_null=True)
    newest = serializers.DateTimeField(allow_null=True)
    truncated = serializers.BooleanField(help_text="Counting stopped after a million versions.")


class RestoreVersionSerializer(Shape):
    key = Key()
    version_id = serializers.CharField(required=False, help_text="Omit it to undo a delete.")


class RestoredVersionSerializer(Shape):
    status = serializers.ChoiceField(["succeeded", "unchanged"])
    new_version_id = serializers.CharField(allow_null=True)


@route("buckets/<str:bucket>/versions")
class VersionListView(DataView):
    @extend_schema(parameters=[VersionListQuery], responses=VersionPage)
    def get(self, request: Request, bucket: str) -> Response:
        """List versions and delete markers by key, newest first."""
        query = self.query(VersionListQuery)
        after_key, after_version = decode_cursor(query.pop("cursor"), 2)
        after = (after_key, after_version or None)
        page = call(history.list_versions, self.requester, bucket, after=after, **query)
        results = [
            {
                "key": key,
                "version_id": version,
                "is_latest": is_latest,
                "is_delete_marker": is_marker,
                "last_modified": modified.replace(" ", "T") + "Z",
                "etag": etag,
                "size": size,
                "storage_class": tier,
            }
            for key, version, is_latest, is_marker, modified, etag, size, tier, _ in page.entries
        ]
        cursor = page.next and encode_cursor(page.next[0], page.next[1] or "")
        return Response({"results": results, "prefixes": page.prefixes, "next_cursor": cursor})


@route("buckets/<str:bucket>/versions/statistics")
class VersionStatisticsView(DataView):
    @extend_schema(parameters=[VersionScopeQuery], responses=VersionStatisticsSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Count current and noncurrent versions and their bytes."""
        counted = call(history.statistics, self.requester, bucket, **self.query(VersionScopeQuery))
        return Response(VersionStatisticsSerializer(counted).data)


@route("buckets/<str:bucket>/versions/restore")
class VersionRestoreView(DataView):
    @extend_schema(
        summary="Restore an earlier version",
        request=RestoreVersionSerializer,
        responses=RestoredVersionSerializer,
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Make a copy of an earlier version the current one."""
        self.query(Shape)
        given = self.body(RestoreVersionSerializer)
        result = call(batch.restore, self.requester, bucket, given["key"], given.get("version_id"))
        return Response(RestoredVersionSerializer(result).data)
