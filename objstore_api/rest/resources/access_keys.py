"""S3 access keys."""

from __future__ import annotations

from dataclasses import asdict

from django.db import transaction
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objects.services import app_keys
from objects.services.presign import endpoint_for
from objstore_api.rest.owners import OWNER_LOOKUPS, ChosenKey, NewOwned, Owned, OwnerQuery
from objstore_api.rest.pagination import (
    filtered,
    page_of,
    paginate,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.base.config import config
from objstore_core.django_helpers.commands import TEN_YEARS_S
from objstore_core.tenants.administration import denials, keys
from objstore_core.tenants.models import Role
from objstore_core.tenants.policy.presets import ACCESS_LEVELS, MAX_BUCKETS


class AccessKeySerializer(Owned):
    access_key = serializers.CharField(source="id")
    name = serializers.CharField(source="display_name")
    last_used = serializers.DateTimeField(
        allow_null=True, help_text="To the minute, in this cell. Null if no use is recorded."
    )
    enabled = serializers.BooleanField()
    expires_at = serializers.DateTimeField(allow_null=True)
    created = serializers.DateTimeField()


class NewKeySerializer(NewOwned, ChosenKey):
    name = serializers.CharField(required=False, allow_blank=True, help_text="What it is for.")
    expires_at = serializers.DateTimeField(required=False, allow_null=True)


class IssuedKeySerializer(NewOwned):
    expires_at = serializers.DateTimeField(required=False, allow_null=True)
    access_key = serializers.CharField()
    secret_key = serializers.CharField(help_text="Shown only once.")


class NewAppKeySerializer(Shape):
    name = serializers.CharField(help_text="Of the key, and of the user that an admin's app gets.")
    buckets = serializers.ListField(
        child=serializers.CharField(), min_length=1, max_length=MAX_BUCKETS
    )
    prefix = serializers.CharField(
        required=False, allow_blank=True, help_text="Limits the key to this folder."
    )
    access = serializers.ChoiceField(list(ACCESS_LEVELS))
    expires_at = serializers.DateTimeField(required=False, allow_null=True)
    tenant = serializers.CharField(required=False, help_text="Default: the caller's.")


class IssuedAppKeySerializer(NewAppKeySerializer, IssuedKeySerializer):
    endpoint = serializers.CharField()
    region = serializers.CharField()


class KeyChangeSerializer(Shape):
    enabled = serializers.BooleanField(required=False)
    name = serializers.CharField(required=False, allow_blank=True)


class RotationSerializer(Shape):
    keep_s = serializers.IntegerField(
        min_value=0, max_value=TEN_YEARS_S, default=0, help_text="How long the old key stays valid."
    )


@route("access-keys")
class AccessKeyListView(ApiView):
    role = Role.TENANT_USER

    @extend_schema(parameters=[OwnerQuery], responses=page_of(AccessKeySerializer))
    def get(self, request: Request) -> Response:
        """List access keys, without secrets."""
        query = self.query(OwnerQuery)
        owners = denials.permitted(self.identity, self.identity.users(), "ListAccessKeys")
        rows = filtered(self.identity.keys().filter(user__in=owners), query, **OWNER_LOOKUPS)
        return paginate(rows.select_related("service_account", "use"), AccessKeySerializer, query)

    @extend_schema(request=NewKeySerializer, responses={201: IssuedKeySerializer})
    def post(self, request: Request) -> Response:
        """Create an access key."""
        given = self.body(NewKeySerializer)
        issued = keys.create_key(self.identity, given.pop("tenant", self.chosen_tenant), **given)
        return Response(IssuedKeySerializer(issued).data, status=201)


@route("access-keys/<keyid:access_key>")
class AccessKeyView(ApiView):
    role = Role.TENANT_USER

    @extend_schema(responses=AccessKeySerializer)
    def get(self, request: Request, access_key: str) -> Response:
        """Describe an access key."""
        key = self.identity.keys().get(pk=self._key_id(access_key))
        denials.require(self.identity, key.user, "ListAccessKeys")
        return Response(AccessKeySerializer(key).data)

    @extend_schema(
        summary="Disable or enable an access key",
        request=KeyChangeSerializer,
        responses=AccessKeySerializer,
    )
    def patch(self, request: Request, access_key: str) -> Response:
        """Rename or disable an access key. An admin can enable it again."""
        if not (given := self.body(KeyChangeSerializer)):
            raise serializers.ValidationError({"enabled": "Give enabled or name."})
        access_key = self._key_id(access_key)
        with transaction.atomic():
            if "name" in given:
                keys.rename_key(self.identity, access_key, given["name"])
            if "enabled" in given:
                keys.enable_key(self.identity, access_key, given["enabled"])
        return Response(AccessKeySerializer(self.identity.keys().get(pk=access_key)).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, access_key: str) -> Response:
        """Delete an access key."""
        keys.delete_key(self.identity, self._key_id(access_key))
        return Response(status=204)

    def _key_id(self, in_path: str) -> str:
        """A trailing slash belongs to the id only if there is such a key."""
        is_exact = not in_path.endswith("/") or self.identity.keys().filter(pk=in_path).exists()
        return in_path if is_exact else in_path[:-1]


@route("access-keys/<keyid:access_key>/rotate")
class AccessKeyRotationView(ApiView):
    role = Role.TENANT_USER

    @extend_schema(
        summary="Rotate an access key",
        request=RotationSerializer,
        responses={201: IssuedKeySerializer},
    )
    def post(self, request: Request, access_key: str) -> Response:
        """Create a replacement key and retire this one."""
        issued = keys.rotate_key(self.identity, access_key, **self.body(RotationSerializer))
        return Response(IssuedKeySerializer(issued).data, status=201)


@route("app-keys")
class AppKeyListView(ApiView):
    role = Role.TENANT_USER

    @extend_schema(request=NewAppKeySerializer, responses={201: IssuedAppKeySerializer})
    def post(self, request: Request) -> Response:
        """Create a key for an app. It can use only the given buckets.

        An admin's app gets a user of its own. A tenant user's key can do only what that user can.
        """
        given = self.body(NewAppKeySerializer)
        tenant = given.pop("tenant", self.chosen_tenant)
        wanted = app_keys.AppKey(**given)
        place = {"endpoint": endpoint_for(request.get_host()), "region": config().s3.region}
        issued = app_keys.create(self.identity, tenant, wanted)
        shown = asdict(wanted) | asdict(issued) | place
        return Response(IssuedAppKeySerializer(shown).data, status=201)
