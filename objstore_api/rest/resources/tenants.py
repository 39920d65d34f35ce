"""Tenants."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.owners import ChosenKey
from objstore_api.rest.pagination import (
    PageQuery,
    page_of,
    paginate,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.tenants.accounts import DISPLAY_NAME_MOST
from objstore_core.tenants.administration import tenants
from objstore_core.tenants.models import Role


class TenantSerializer(Shape):
    name = serializers.CharField()
    account_id = serializers.CharField()
    canonical_id = serializers.CharField()
    display_name = serializers.CharField()
    email = serializers.CharField(allow_null=True)
    suspended = serializers.BooleanField()
    created = serializers.DateTimeField()


class CreatedTenantSerializer(TenantSerializer):
    access_key = serializers.CharField()
    secret_key = serializers.CharField()


class _Contact(Shape):
    display_name = serializers.CharField(required=False, max_length=DISPLAY_NAME_MOST)
    email = serializers.EmailField(required=False, allow_null=True)


class NewTenantSerializer(_Contact, ChosenKey):
    name = serializers.CharField(max_length=64)


class TenantChangeSerializer(_Contact):
    suspended = serializers.BooleanField(required=False)


@route("tenants")
class TenantListView(ApiView):
    role = Role.TENANT_USER
    change_role = Role.OPERATOR

    @extend_schema(parameters=[PageQuery], responses=page_of(TenantSerializer))
    def get(self, request: Request) -> Response:
        """List tenants. Only operators see others than their own."""
        return paginate(self.identity.tenants(), TenantSerializer, self.query(PageQuery), "name")

    @extend_schema(request=NewTenantSerializer, responses={201: CreatedTenantSerializer})
    def post(self, request: Request) -> Response:
        """Create a tenant with a root user and its first key. The secret is shown only once."""
        created = tenants.create(self.identity, **self.body(NewTenantSerializer))
        key = {"access_key": created.access_key, "secret_key": created.secret}
        return Response({**TenantSerializer(created.tenant).data, **key}, status=201)


@route("tenants/<str:tenant>")
class TenantView(ApiView):
    role = Role.TENANT_USER
    change_role = Role.OPERATOR

    @extend_schema(responses=TenantSerializer)
    def get(self, request: Request, tenant: str) -> Response:
        """Describe a tenant, given its name or account id."""
        return Response(TenantSerializer(self.identity.acting_user(tenant).tenant).data)

    @extend_schema(request=TenantChangeSerializer, responses=TenantSerializer)
    def patch(self, request: Request, tenant: str) -> Response:
        """Change, suspend or resume a tenant."""
        changed = tenants.update(self.identity, tenant, **self.body(TenantChangeSerializer))
        return Response(TenantSerializer(changed).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, tenant: str) -> Response:
        """Delete a tenant that has no buckets, with its users and credentials."""
        tenants.delete(self.identity, tenant)
        return Response(status=204)
