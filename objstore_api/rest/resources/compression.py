"""Compression at rest: the store's setting, its figures and the dry run."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services.reports import compression_estimate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from storage_nodes.cluster import compression


class CompressionSettingSerializer(Shape):
    enabled = serializers.BooleanField()


class CompressionSerializer(CompressionSettingSerializer):
    original_bytes = serializers.IntegerField(help_text="Compressed data, before compression.")
    stored_bytes = serializers.IntegerField(help_text="The same data, after compression.")
    incompressible_bytes = serializers.IntegerField(help_text="Data that would save too little.")
    pending_bytes = serializers.IntegerField(help_text="Data that has not been tried.")


class CompressionEstimateSerializer(Shape):
    pending_bytes = serializers.IntegerField(help_text="Data that has not been tried.")
    sampled_segments = serializers.IntegerField()
    saving_bytes = serializers.IntegerField(help_text="By how much that data would shrink.")


@route("cluster/compression")
class CompressionView(ApiView):
    @extend_schema(summary="Read the compression setting", responses=CompressionSerializer)
    def get(self, request: Request) -> Response:
        """Whether data is compressed at rest, and its sizes without parity or copies."""
        return Response(compression.describe())

    @extend_schema(
        summary="Turn compression on or off",
        request=CompressionSettingSerializer,
        responses=CompressionSerializer,
    )
    def put(self, request: Request) -> Response:
        """A job compresses existing data too. Compressed data stays so when it is turned off."""
        given = self.body(CompressionSettingSerializer)
        compression.change(given["enabled"], actor=self.identity.actor)
        return Response(compression.describe())


@route("cluster/compression/estimate")
class CompressionEstimateView(ApiView):
    @extend_schema(
        summary="Estimate what compression saves", responses=CompressionEstimateSerializer
    )
    def get(self, request: Request) -> Response:
        """Reads samples of up to 100 segments, and changes nothing."""
        return Response(compression_estimate.estimate())
