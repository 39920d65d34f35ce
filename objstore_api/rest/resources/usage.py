"""Stored bytes and objects, by bucket and by tenant."""

from __future__ import annotations

from dataclasses import asdict
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets import directory
from objects.services import buckets
from objects.services.reports import usage
from objstore_api.rest.owners import TenantQuery
from objstore_api.rest.pagination import (
    filtered,
    page_of,
    paginate,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView, DataView, call
from objstore_core.tenants.models import Role


class UsageSerializer(Shape):
    bytes = serializers.IntegerField(default=0, help_text="Of all versions, before redundancy.")
    objects = serializers.IntegerField(default=0, help_text="Keys with a current version.")
    versions = serializers.IntegerField(default=0, help_text="Including delete markers.")


class BucketUsageSerializer(UsageSerializer):
    id = serializers.UUIDField()
    bucket = serializers.CharField(source="name")
    tenant = serializers.CharField(source="tenant.name")


@route("usage")
class UsageListView(ApiView):
    role = Role.TENANT_ADMIN

    @extend_schema(
        summary="List usage by bucket",
        parameters=[TenantQuery],
        responses=page_of(BucketUsageSerializer),
    )
    def get(self, request: Request) -> Response:
        """The usage of each bucket. Operators see those of all tenants."""
        query = self.query(TenantQuery)
        tenants = filtered(self.identity.tenants(), query, tenant="name")
        rows = directory.at_home().select_related("tenant").filter(tenant__in=tenants)
        page = paginate(rows, BucketUsageSerializer, query, "name")
        listed = {UUID(row["id"]): row for row in page.data["results"]}
        for bucket_id, totals in usage.of_buckets(listed).items():
            listed[bucket_id].update(asdict(totals))
        return page


@route("tenants/<str:tenant>/usage")
class TenantUsageView(ApiView):
    role = Role.TENANT_ADMIN

    @extend_schema(summary="Show a tenant's usage", responses=UsageSerializer)
    def get(self, request: Request, tenant: str) -> Response:
        """The total of a tenant's buckets."""
        tenant_id = self.identity.acting_user(tenant).tenant_id
        return Response(asdict(usage.of_tenants([tenant_id])[tenant_id]))


@route("buckets/<str:bucket>/usage")
class BucketUsageView(DataView):
    @extend_schema(summary="Show a bucket's usage", responses=UsageSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """The usage of a bucket that the caller may list."""
        found = call(buckets.get, self.requester, bucket)
        return Response(asdict(usage.of_buckets([found.id])[found.id]))
