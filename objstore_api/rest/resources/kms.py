"""KMS keys. Operators manage them; a tenant sees the keys that it may use."""

from __future__ import annotations

from django.db.models import QuerySet
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.pagination import PageQuery, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.base.errors import NoSuchEntity
from objstore_core.kms import control
from objstore_core.kms.models import KmsKey
from objstore_core.kms.providers.base import PROVIDERS
from objstore_core.tenants.models import Role


class KmsRotationSerializer(Shape):
    provider = serializers.ChoiceField(PROVIDERS, required=False)


class NewKmsKeySerializer(KmsRotationSerializer):
    name = serializers.CharField(max_length=64)
    tenant = serializers.CharField(
        required=False, allow_null=True, help_text="Only this tenant may use it; default: all."
    )


class KmsKeyChangeSerializer(Shape):
    enabled = serializers.BooleanField()


class KmsKeySerializer(Shape):
    name = serializers.CharField()
    provider = serializers.ChoiceField(PROVIDERS)
    version = serializers.IntegerField()
    tenant = serializers.CharField(source="tenant.name", allow_null=True)
    enabled = serializers.BooleanField()
    rewrapping = serializers.BooleanField(help_text="Objects still use an earlier version.")
    created = serializers.DateTimeField()
    rotated = serializers.DateTimeField(allow_null=True)


class _KeyView(ApiView):
    role = Role.TENANT_ADMIN
    change_role = Role.OPERATOR

    def keys(self) -> QuerySet[KmsKey]:
        if self.identity.is_operator:
            return KmsKey.objects.select_related("tenant")
        return control.usable_by(self.identity.acting_user().tenant_id).select_related("tenant")


@route("kms-keys")
class KmsKeyListView(_KeyView):
    @extend_schema(parameters=[PageQuery], responses=page_of(KmsKeySerializer))
    def get(self, request: Request) -> Response:
        """List KMS keys."""
        return paginate(self.keys(), KmsKeySerializer, self.query(PageQuery), "name")

    @extend_schema(request=NewKmsKeySerializer, responses={201: KmsKeySerializer})
    def post(self, request: Request) -> Response:
        """Create a KMS key."""
        given = self.body(NewKmsKeySerializer)
        key = control.create(
            given["name"],
            provider_name=given.get("provider"),
            tenant=given.get("tenant"),
            actor=self.identity.actor,
        )
        return Response(KmsKeySerializer(key).data, status=201)


@route("kms-keys/<str:name>")
class KmsKeyView(_KeyView):
    @extend_schema(responses=KmsKeySerializer)
    def get(self, request: Request, name: str) -> Response:
        """Describe a KMS key."""
        key = control.find(name)
        if not self.keys().filter(id=key.id).exists():
            raise NoSuchEntity(f"There is no key {name!r}.")
        return Response(KmsKeySerializer(key).data)

    @extend_schema(request=KmsKeyChangeSerializer, responses=KmsKeySerializer)
    def patch(self, request: Request, name: str) -> Response:
        """Enable or disable a KMS key. Objects under a disabled key cannot be read or written."""
        enabled = self.body(KmsKeyChangeSerializer)["enabled"]
        key = control.set_enabled(name, enabled, actor=self.identity.actor)
        return Response(KmsKeySerializer(key).data)


@route("kms-keys/<str:name>/rotate")
class KmsKeyRotateView(ApiView):
    @extend_schema(
        summary="Rotate a KMS key", request=KmsRotationSerializer, responses=KmsKeySerializer
    )
    def post(self, request: Request, name: str) -> Response:
        """Add a version, optionally at another provider, and rewrap the data keys in a job."""
        provider = self.body(KmsRotationSerializer).get("provider")
        key = control.rotate(name, provider_name=provider, actor=self.identity.actor)
        return Response(KmsKeySerializer(key).data)
