"""A bucket's inventory reports."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.configuration import CONDITIONS, Json, check_conditions, response_with_etag
from objstore_api.rest.fields import AnyCaseChoice
from objstore_api.rest.pagination import page_of
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import DataView, call
from objstore_features.inventory import configuration, service
from objstore_features.inventory.configuration import Report


def _optional(help_text: str = "") -> Any:
    return Text(required=False, allow_null=True, allow_blank=True, help_text=help_text)


class InventoryReportSerializer(Shape):
    id = serializers.CharField(max_length=64)
    enabled = serializers.BooleanField(default=True)
    prefix = _optional("Only keys that start with this are listed.")
    versions = AnyCaseChoice(configuration.VERSIONS, default=configuration.CURRENT)
    frequency = AnyCaseChoice(configuration.FREQUENCIES, default=configuration.DAILY)
    optional_fields = serializers.ListField(
        child=AnyCaseChoice(configuration.OPTIONAL_FIELDS), default=list
    )
    format = AnyCaseChoice(configuration.FORMATS, default=configuration.CSV)
    destination_bucket = serializers.CharField(max_length=63)
    destination_prefix = _optional()
    destination_account = serializers.CharField(required=False, allow_null=True)
    encryption = serializers.ChoiceField(configuration.ALGORITHMS, required=False, allow_null=True)
    kms_key_id = serializers.CharField(required=False, allow_null=True)


class InventorySerializer(Shape):
    reports = serializers.ListField(
        child=InventoryReportSerializer(), min_length=1, max_length=configuration.MAX_REPORTS
    )


class InventoryStatusSerializer(Shape):
    id = serializers.CharField(source="name")
    last_started = serializers.DateTimeField(allow_null=True, help_text="Of the last complete one.")
    last_manifest = Text(allow_blank=True, help_text="Its key in the destination.")
    last_rows = serializers.IntegerField(allow_null=True)
    last_error = Text(allow_blank=True, help_text="Why the next report is waiting.")


class InventoryRunSerializer(Shape):
    id = serializers.CharField(max_length=64)


class InventorySourceSerializer(InventoryRunSerializer):
    source_bucket = serializers.CharField(max_length=63)


def _shown(reports: Sequence[Report]) -> Json | None:
    ordered = sorted(reports, key=lambda report: report.id)
    return {"reports": [report.to_json() for report in ordered]} if reports else None


@route("buckets/<str:bucket>/inventory")
class BucketInventoryView(DataView):
    @extend_schema(responses=InventorySerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """Read the bucket's inventory configurations, with their ETag."""
        rows = call(service.list_reports, self.requester, bucket)
        return response_with_etag(_shown([row.report for row in rows]))

    @extend_schema(
        request=InventorySerializer, responses=InventorySerializer, parameters=CONDITIONS
    )
    def put(self, request: Request, bucket: str) -> Response:
        """Replace a bucket's inventory reports. A new or changed report is written at once."""
        reports = [Report.from_json(one) for one in self.body(InventorySerializer)["reports"]]
        self._replace(bucket, reports)
        return response_with_etag(_shown(reports))

    @extend_schema(responses={204: None}, parameters=CONDITIONS)
    def delete(self, request: Request, bucket: str) -> Response:
        """Remove a bucket's inventory configurations. The files of earlier reports stay."""
        self._replace(bucket, [])
        return Response(status=204)

    def _replace(self, bucket: str, reports: list[Report]) -> None:
        def precondition(stored: list[Report]) -> None:
            check_conditions(self.request, _shown(stored))

        call(service.replace_all, self.requester, bucket, reports, precondition)


@route("buckets/<str:bucket>/inventory/status")
class InventoryStatusView(DataView):
    @extend_schema(
        summary="Show the status of a bucket's inventory reports",
        responses=page_of(InventoryStatusSerializer),
    )
    def get(self, request: Request, bucket: str) -> Response:
        """The last run of each report."""
        page = {"results": call(service.list_reports, self.requester, bucket), "next_cursor": None}
        return Response(page_of(InventoryStatusSerializer)(page).data)


@route("buckets/<str:bucket>/inventory/run")
class InventoryRunView(DataView):
    @extend_schema(
        summary="Run an inventory report now", request=InventoryRunSerializer, responses={202: None}
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Queue a report now, besides its schedule."""
        call(service.run_now, self.requester, bucket, self.body(InventoryRunSerializer)["id"])
        return Response(status=202)


@route("buckets/<str:bucket>/inventory-sources")
class InventorySourcesView(DataView):
    @extend_schema(
        summary="Accept inventory reports from another bucket",
        request=InventorySourceSerializer,
        responses={204: None},
    )
    def post(self, request: Request, bucket: str) -> Response:
        """Add a statement to this bucket's policy that accepts another bucket's report."""
        given = self.body(InventorySourceSerializer)
        call(service.accept_source, self.requester, bucket, given["source_bucket"], given["id"])
        return Response(status=204)
