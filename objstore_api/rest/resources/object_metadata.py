"""The headers and user metadata of an object."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.versions import metadata
from objects.values.validation import STORED_HEADERS
from objstore_api.rest.fields import HeaderValue
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import DataView, call

MAX_HEADER_BYTES = 8192


class ObjectMetadataSerializer(Shape):
    revision = serializers.CharField(
        help_text="As it was read. It changes with each write of the key."
    )
    headers = serializers.DictField(
        child=HeaderValue(), help_text=f"Any of {', '.join(STORED_HEADERS)}."
    )
    metadata = serializers.DictField(
        child=HeaderValue(allow_blank=True), help_text="By name, without `x-amz-meta-`."
    )

    def validate_headers(self, given: dict[str, str]) -> dict[str, str]:
        if sum(map(len, given.values())) > MAX_HEADER_BYTES:
            raise serializers.ValidationError(f"At most {MAX_HEADER_BYTES} bytes in all.")
        return _lower_names(given)

    def validate_metadata(self, given: dict[str, str]) -> dict[str, str]:
        return _lower_names(given)


def _lower_names(given: dict[str, str]) -> dict[str, str]:
    lowered = {name.lower(): value for name, value in given.items()}
    if "" in lowered or len(lowered) < len(given):
        raise serializers.ValidationError("Each entry needs a name of its own; case is ignored.")
    return lowered


@route("buckets/<str:bucket>/object-metadata/<key:key>")
class ObjectMetadataView(DataView):
    @extend_schema(summary="Read an object's metadata", responses=ObjectMetadataSerializer)
    def get(self, request: Request, bucket: str, key: str) -> Response:
        """Read the editable headers and the user metadata of the current version."""
        self.query(Shape)
        return Response(
            ObjectMetadataSerializer(call(metadata.get, self.requester, bucket, key)).data
        )

    @extend_schema(
        summary="Replace an object's metadata",
        request=ObjectMetadataSerializer,
        responses=ObjectMetadataSerializer,
    )
    def put(self, request: Request, bucket: str, key: str) -> Response:
        """Write a version with the same data, tags, ACL, storage class, encryption and lock.

        Fails with 412 if the object was overwritten since `revision` was read.
        """
        self.query(Shape)
        wanted = metadata.Metadata(**self.body(ObjectMetadataSerializer))
        saved = call(metadata.put, self.requester, bucket, key, wanted)
        return Response(ObjectMetadataSerializer(saved).data)
