"""The users of tenants and their policies."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.iam_fields import PolicyHolderFields, tags_field
from objstore_api.rest.owners import TenantQuery
from objstore_api.rest.pagination import (
    filtered,
    page_of,
    paginate,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.tenants.access import GRANTS, grant
from objstore_core.tenants.administration import denials, users
from objstore_core.tenants.models import AccountUser, Role


class UserSerializer(PolicyHolderFields):
    id = serializers.UUIDField()
    tenant = serializers.CharField(source="tenant.name")
    name = serializers.CharField()
    arn = serializers.CharField()
    tags = tags_field()
    is_root = serializers.BooleanField()
    policy = serializers.JSONField()
    suspended = serializers.BooleanField()
    created = serializers.DateTimeField()


class _Permissions(Shape):
    policy = serializers.DictField(required=False, help_text="An IAM policy document.")
    allow = serializers.ListField(
        child=serializers.ChoiceField(list(GRANTS)),
        required=False,
        min_length=1,
        help_text="Short for a policy that allows this on all buckets.",
    )

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if "allow" in attrs:
            if "policy" in attrs:
                raise serializers.ValidationError({"allow": "Give either allow or policy."})
            attrs["policy"] = grant(attrs.pop("allow"))
        return attrs


class NewUserSerializer(_Permissions):
    tenant = serializers.CharField(required=False, help_text="Default: the caller's.")
    name = serializers.CharField(max_length=64)


class UserChangeSerializer(_Permissions, PolicyHolderFields):
    tags = tags_field()
    suspended = serializers.BooleanField(required=False)


class UserQuery(TenantQuery):
    name = serializers.CharField(required=False)


@route("users")
class UserListView(ApiView):
    role = Role.TENANT_USER
    change_role = Role.TENANT_ADMIN

    @extend_schema(parameters=[UserQuery], responses=page_of(UserSerializer))
    def get(self, request: Request) -> Response:
        """List users."""
        query = self.query(UserQuery)
        rows = denials.listed(self.identity, self.identity.users())
        rows = filtered(rows, query, tenant="tenant__name", name="name")
        return paginate(rows, UserSerializer, query)

    @extend_schema(request=NewUserSerializer, responses={201: UserSerializer})
    def post(self, request: Request) -> Response:
        """Create a user. Without `policy` or `allow` it gets no permissions."""
        given: dict[str, Any] = {"tenant": self.chosen_tenant, "policy": {"Statement": []}}
        user = users.create(self.identity, **{**given, **self.body(NewUserSerializer)})
        return Response(UserSerializer(user).data, status=201)


@route("users/<uuid:user_id>")
class UserView(ApiView):
    role = Role.TENANT_USER
    change_role = Role.TENANT_ADMIN

    @extend_schema(responses=UserSerializer)
    def get(self, request: Request, user_id: UUID) -> Response:
        """Describe a user."""
        return Response(UserSerializer(self._described(user_id)).data)

    @extend_schema(request=UserChangeSerializer, responses=UserSerializer)
    def patch(self, request: Request, user_id: UUID) -> Response:
        """Replace a user's policies, or suspend or resume the user."""
        self._described(user_id)
        user = users.update(self.identity, user_id, **self.body(UserChangeSerializer))
        return Response(UserSerializer(user).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, user_id: UUID) -> Response:
        """Delete a user with its keys, tokens and console accounts."""
        users.delete(self.identity, user_id)
        return Response(status=204)

    def _described(self, user_id: UUID) -> AccountUser:
        user = self.identity.users().get(pk=user_id)
        denials.require_description(self.identity, user)
        return user
