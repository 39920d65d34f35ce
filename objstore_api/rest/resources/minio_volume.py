"""The volume of MinIO that the store was started on."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.base.errors import ValidationError
from objstore_features.switching import service


class MinioVolumeSerializer(Shape):
    state = serializers.CharField(help_text="`serving`, `converting` or `converted`.")
    drives = serializers.ListField(child=serializers.CharField())
    switched = serializers.DateTimeField()
    buckets = serializers.IntegerField(help_text="At the switch.")
    versions = serializers.IntegerField(help_text="At the switch.")
    size_bytes = serializers.IntegerField(help_text="At the switch.")
    converted_bytes = serializers.IntegerField()
    waiting_for = serializers.CharField(help_text="What holds the conversion up.")
    problems = serializers.DictField(child=serializers.IntegerField(), help_text="Counts by kind.")
    findings = serializers.ListField(child=serializers.DictField(child=serializers.CharField()))


class ConversionSerializer(Shape):
    end_way_back = serializers.BooleanField(help_text="Must be true.")


@route("minio-volume")
class MinioVolumeView(ApiView):
    @extend_schema(summary="Read the state of MinIO's volume", responses=MinioVolumeSerializer)
    def get(self, request: Request) -> Response:
        """What was taken in, left out and converted."""
        return Response(service.describe())


@route("minio-volume/convert")
class MinioVolumeConvertView(ApiView):
    @extend_schema(
        summary="Convert MinIO's volume",
        request=ConversionSerializer,
        responses={202: MinioVolumeSerializer},
    )
    def post(self, request: Request) -> Response:
        """Queue the job that replaces MinIO's files. That ends the way back to MinIO."""
        if not self.body(ConversionSerializer)["end_way_back"]:
            raise ValidationError(service.CONSEQUENCE, field="end_way_back")
        service.convert(actor=self.identity.actor)
        return Response(service.describe(), status=202)
