"""Renaming an object or a folder, atomically and without copying data."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.versions import rename
from objects.services.versions.rename import RenameConditions
from objstore_api.rest.fields import Key
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import DataView, call


class RenameObjectSerializer(Shape):
    key = Key()
    dest_key = Key()
    overwrite = serializers.BooleanField(
        default=True, help_text="Whether it may replace an object."
    )
    etag = serializers.CharField(required=False, help_text="The ETag that the source must have.")
    dest_etag = serializers.CharField(
        required=False, help_text="The ETag that the destination must have."
    )
    client_token = serializers.CharField(
        required=False, help_text="Repeating the request with this token changes nothing."
    )


class RenamedObjectSerializer(Shape):
    version_id = serializers.CharField()


class RenameFolderSerializer(Shape):
    prefix = Key(help_text="Ends in a slash.")
    dest_prefix = Key(help_text="Ends in a slash.")
    overwrite = serializers.BooleanField(
        default=False, help_text="Merge into an existing folder, and replace objects in it."
    )


class RenamedFolderSerializer(Shape):
    objects = serializers.IntegerField()


@route("buckets/<str:bucket>/rename")
class ObjectRenameView(DataView):
    @extend_schema(
        summary="Rename an object",
        request=RenameObjectSerializer,
        responses=RenamedObjectSerializer,
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Give the current version another key, as S3's RenameObject does."""
        self.query(Shape)
        given = self.body(RenameObjectSerializer)
        renamed = call(
            rename.rename,
            self.requester,
            bucket,
            given["key"],
            given["dest_key"],
            source=RenameConditions(if_match=given.get("etag")),
            destination=RenameConditions(
                if_match=given.get("dest_etag"), if_none_match=None if given["overwrite"] else "*"
            ),
            client_token=given.get("client_token"),
        )
        return Response(RenamedObjectSerializer(renamed).data)


@route("buckets/<str:bucket>/rename-folder")
class FolderRenameView(DataView):
    @extend_schema(
        summary="Rename a folder", request=RenameFolderSerializer, responses=RenamedFolderSerializer
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Rename all the objects of a folder, up to 1,000, or none."""
        self.query(Shape)
        given = self.body(RenameFolderSerializer)
        count = call(
            rename.rename_prefix,
            self.requester,
            bucket,
            given["prefix"],
            given["dest_prefix"],
            overwrite=given["overwrite"],
        )
        return Response({"objects": count})
