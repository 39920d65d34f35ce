"""Requests and bytes by day."""

from __future__ import annotations

from datetime import date
from typing import Any

from django.http import StreamingHttpResponse
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.pagination import PageQuery, decode_cursor, encode_cursor, filtered, page_of
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.tenants.models import Role
from objstore_features.activity import daily


class TrafficFilter(Shape):
    since = serializers.DateField(required=False, help_text="The first day, in UTC.")
    until = serializers.DateField(required=False, help_text="The last day.")
    tenant = serializers.CharField(required=False)
    bucket = serializers.CharField(required=False)
    by = serializers.ChoiceField(["bucket", "tenant"], default="bucket")


class TrafficQuery(TrafficFilter, PageQuery):
    pass


class DailyTrafficSerializer(Shape):
    day = serializers.DateField()
    tenant = serializers.CharField()
    bucket = serializers.CharField(
        allow_blank=True, help_text="Empty for a tenant's total, or its requests to no bucket."
    )
    requests = serializers.IntegerField()
    bytes_in = serializers.IntegerField()
    bytes_out = serializers.IntegerField()


class _TrafficView(ApiView):
    role = Role.TENANT_ADMIN

    def selection(self, query: dict[str, Any]) -> daily.Selection:
        return daily.Selection(
            tenants=filtered(self.identity.tenants(), query, tenant="name"),
            since=query.get("since"),
            until=query.get("until"),
            bucket=query.get("bucket"),
            by_bucket=query["by"] == "bucket",
        )


@route("usage/daily")
class DailyTrafficListView(_TrafficView):
    @extend_schema(
        summary="List daily traffic",
        parameters=[TrafficQuery],
        responses=page_of(DailyTrafficSerializer),
    )
    def get(self, request: Request) -> Response:
        """Requests and bytes by day, oldest first. Operators see those of all tenants."""
        query = self.query(TrafficQuery)
        limit = query["limit"]
        rows = daily.page(self.selection(query), _position(query["cursor"]), limit + 1)
        cursor = (
            encode_cursor(*map(str, daily.position_of(rows[-2]))) if len(rows) > limit else None
        )
        found = {"results": rows[:limit], "next_cursor": cursor}
        return Response(page_of(DailyTrafficSerializer)(found).data)


@route("usage/daily.csv")
class DailyTrafficExportView(_TrafficView):
    @extend_schema(
        summary="Export daily traffic as CSV",
        parameters=[TrafficFilter],
        responses={(200, "text/csv"): str},
    )
    def get(self, request: Request) -> StreamingHttpResponse:
        """The same rows as one CSV file."""
        return StreamingHttpResponse(
            daily.as_csv(self.selection(self.query(TrafficFilter))),
            content_type="text/csv; charset=utf-8",
            headers={"Content-Disposition": 'attachment; filename="usage.csv"'},
        )


def _position(cursor: str) -> daily.Position | None:
    day, tenant, bucket = decode_cursor(cursor, 3)
    try:
        return (date.fromisoformat(day), tenant, bucket) if cursor else None
    except ValueError:
        raise serializers.ValidationError({"cursor": "It is not a cursor of this list."}) from None
