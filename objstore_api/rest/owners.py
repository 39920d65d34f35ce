"""How resources name the tenant and the user that they belong to."""

from __future__ import annotations

from rest_framework import serializers

from objstore_api.rest.pagination import PageQuery
from objstore_api.rest.serializers import Shape, Text

OWNER_LOOKUPS = {"tenant": "user__tenant__name", "user": "user__name"}


class TenantQuery(PageQuery):
    tenant = serializers.CharField(required=False)


class OwnerQuery(TenantQuery):
    user = serializers.CharField(required=False)


class Owned(Shape):
    tenant = serializers.CharField(source="user.tenant.name")
    user = serializers.CharField(source="user.name")


class NewOwned(Shape):
    tenant = serializers.CharField(required=False, help_text="Default: the caller's.")
    user = serializers.CharField(required=False, help_text="A name. Default: the caller.")


class ChosenKey(Shape):
    access_key = serializers.CharField(required=False, help_text="Default: generated.")
    secret_key = Text(required=False, write_only=True, help_text="Default: generated.")
