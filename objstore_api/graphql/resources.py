"""Resources that only GraphQL needs. They have no route, and are called like those of REST."""

from __future__ import annotations

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services import copy
from objects.services.listings import details
from objects.services.versions import read
from objects.values.draft import Draft
from objstore_api.rest.fields import Key
from objstore_api.rest.resources.objects import VersionedView
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import DataView, call


class ObjectSummaryView(VersionedView):
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """What a listing shows of one object, to those who may read it."""
        found = call(
            read.find, self.requester, bucket, key, self.version_id, operation="HeadObject"
        )
        version = found.version
        return Response(
            {
                "key": key,
                "size": version.size,
                "etag": version.etag,
                "last_modified": version.last_modified,
                "storage_class": version.storage_class,
            }
        )


class ObjectDetailsView(DataView):
    def get(self, request: Request, bucket: str, names: list[details.Name]) -> Response:
        """The tags and metadata of one page."""
        return Response(call(details.describe, self.requester, bucket, names))


class CopySourceSerializer(Shape):
    source_bucket = serializers.CharField(max_length=63, trim_whitespace=False)
    source_key = Key()
    source_version_id = serializers.CharField(required=False)


class ObjectCopyView(DataView):
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """CopyObject, with the source's metadata and tags."""
        given = self.body(CopySourceSerializer)
        source = copy.Source(
            bucket=given["source_bucket"],
            key=given["source_key"],
            version_id=given.get("source_version_id"),
        )
        copied = call(copy.copy, self.requester, bucket, key, source, Draft(), copy.CopyOptions())
        written = copied.written
        return Response(
            {
                "bucket": bucket,
                "key": key,
                "size": copied.size,
                "etag": written.etag,
                "version_id": written.version_id,
                "last_modified": written.last_modified,
            }
        )
