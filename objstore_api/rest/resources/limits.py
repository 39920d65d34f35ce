"""Quotas and rate limits of tenants, buckets and access keys."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets import control
from buckets.models import Bucket
from objects.services import buckets
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView, DataView, call
from objstore_core.base.errors import NoSuchBucket
from objstore_core.tenants import limits
from objstore_core.tenants.administration import denials
from objstore_core.tenants.models import Role


def _limit(name: str, text: str) -> serializers.IntegerField:
    least, most = limits.RANGES[name]
    return serializers.IntegerField(
        required=False,
        allow_null=True,
        min_value=least,
        max_value=most,
        help_text=f"{text}; null for no limit.",
    )


class RateLimitSerializer(Shape):
    rate_limit = _limit("rate_limit", "Requests per second")


class LimitsSerializer(RateLimitSerializer):
    quota_bytes = _limit("quota_bytes", "Bytes of all versions and of open uploads' parts")
    quota_objects = _limit("quota_objects", "Keys with a current version")
    used_bytes = serializers.IntegerField(read_only=True)
    used_objects = serializers.IntegerField(read_only=True)


@route("tenants/<str:tenant>/limits")
class TenantLimitsView(ApiView):
    role = Role.TENANT_ADMIN
    change_role = Role.OPERATOR

    @extend_schema(summary="Read a tenant's quotas and rate limit", responses=LimitsSerializer)
    def get(self, request: Request, tenant: str) -> Response:
        """A tenant's limits, and the usage that counts against its quotas."""
        return Response(limits.describe(self.identity.acting_user(tenant).tenant))

    @extend_schema(request=LimitsSerializer, responses=LimitsSerializer)
    def patch(self, request: Request, tenant: str) -> Response:
        """Change a tenant's quotas and rate limit. For operators."""
        row = self.identity.acting_user(tenant).tenant
        limits.set_for_tenant(row, self.body(LimitsSerializer), self.identity.actor)
        return Response(limits.describe(row))


@route("buckets/<str:bucket>/limits")
class BucketLimitsView(DataView):
    change_role = Role.TENANT_ADMIN
    unlimited_methods = ("GET", "PATCH")

    @extend_schema(summary="Read a bucket's quotas and rate limit", responses=LimitsSerializer)
    def get(self, request: Request, bucket: str) -> Response:
        """The limits and usage of a bucket that the caller may list."""
        found = call(buckets.get, self.requester, bucket)
        return Response(limits.describe(Bucket.objects.get(pk=found.id)))

    @extend_schema(request=LimitsSerializer, responses=LimitsSerializer)
    def patch(self, request: Request, bucket: str) -> Response:
        """Change a bucket's quotas and rate limit. For the owner's admins and operators."""
        row = Bucket.objects.filter(name=bucket, tenant__in=self.identity.tenants()).first()
        if row is None:
            raise NoSuchBucket(bucket_name=bucket)
        changed = control.set_limits(row.id, self.body(LimitsSerializer), actor=self.identity.actor)
        return Response(limits.describe(changed))


@route("access-keys/<keyid:access_key>/limits")
class AccessKeyLimitsView(ApiView):
    role = Role.TENANT_USER
    change_role = Role.TENANT_ADMIN

    @extend_schema(summary="Read an access key's rate limit", responses=RateLimitSerializer)
    def get(self, request: Request, access_key: str) -> Response:
        """An access key's rate limit."""
        key = self.identity.keys().get(pk=access_key)
        denials.require(self.identity, key.user, "ListAccessKeys")
        return Response(limits.describe(key))

    @extend_schema(request=RateLimitSerializer, responses=RateLimitSerializer)
    def patch(self, request: Request, access_key: str) -> Response:
        """Change an access key's rate limit. For admins."""
        key = self.identity.keys().get(pk=access_key)
        denials.require(self.identity, key.user, "UpdateAccessKey")
        limits.set_for_key(key, self.body(RateLimitSerializer), self.identity.actor)
        return Response(limits.describe(key))
