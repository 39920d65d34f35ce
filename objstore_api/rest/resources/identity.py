"""Who the caller is."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import DataView
from objstore_core.tenants.models import Role


class IdentitySerializer(Shape):
    actor = serializers.CharField()
    role = serializers.ChoiceField(Role.values)
    tenant = serializers.CharField()
    user = serializers.CharField()
    scopes = serializers.ListField(child=serializers.CharField())
    buckets = serializers.ListField(child=serializers.CharField())
    expires_at = serializers.DateTimeField(allow_null=True)


@route("me")
class IdentityView(DataView):
    @extend_schema(summary="Describe the caller", responses=IdentitySerializer)
    def get(self, request: Request) -> Response:
        """The caller's role, limits, and the user that it acts as."""
        user, token = self.identity.acting_user(self.chosen_tenant), self.identity.token
        return Response(
            {
                "actor": self.identity.actor,
                "role": self.identity.role,
                "tenant": user.tenant.name,
                "user": user.name,
                "scopes": token.scopes if token else ["admin"],
                "buckets": token.buckets if token else [],
                "expires_at": token.expires_at if token else None,
            }
        )
