"""Bearer tokens for this API."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.owners import OWNER_LOOKUPS, NewOwned, Owned, OwnerQuery
from objstore_api.rest.pagination import (
    filtered,
    page_of,
    paginate,
)
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.tenants.administration import denials, keys
from objstore_core.tenants.models import Role
from objstore_core.tenants.tokens import MAX_BUCKETS, MAX_NAME_LENGTH, SCOPES


class _Grant(Shape):
    name = serializers.CharField(max_length=MAX_NAME_LENGTH)
    role = serializers.ChoiceField(Role.values, default=Role.TENANT_USER.value)
    scopes = serializers.ListField(child=serializers.ChoiceField(SCOPES), min_length=1)
    buckets = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        max_length=MAX_BUCKETS,
        help_text="Empty for all.",
    )
    expires_at = serializers.DateTimeField(required=False, allow_null=True)


class NewTokenSerializer(NewOwned, _Grant):
    pass


class TokenSerializer(Owned, _Grant):
    id = serializers.UUIDField()
    revoked = serializers.BooleanField()
    created = serializers.DateTimeField()


class IssuedTokenSerializer(TokenSerializer):
    token = serializers.CharField(help_text="Shown only once.")


@route("tokens")
class TokenListView(ApiView):
    role = Role.TENANT_USER

    @extend_schema(parameters=[OwnerQuery], responses=page_of(TokenSerializer))
    def get(self, request: Request) -> Response:
        """List tokens, without secrets."""
        query = self.query(OwnerQuery)
        owners = denials.permitted(self.identity, self.identity.users(), "ListAccessKeys")
        rows = filtered(self.identity.tokens().filter(user__in=owners), query, **OWNER_LOOKUPS)
        return paginate(rows, TokenSerializer, query)

    @extend_schema(request=NewTokenSerializer, responses={201: IssuedTokenSerializer})
    def post(self, request: Request) -> Response:
        """Create a token with at most the caller's role and lifetime."""
        given = self.body(NewTokenSerializer)
        tenant = given.pop("tenant", self.chosen_tenant)
        token, secret = keys.create_token(self.identity, tenant, **given)
        return Response({"token": secret, **TokenSerializer(token).data}, status=201)


@route("tokens/<uuid:token_id>")
class TokenView(ApiView):
    role = Role.TENANT_USER

    @extend_schema(responses=TokenSerializer)
    def get(self, request: Request, token_id: UUID) -> Response:
        """Describe a token."""
        token = self.identity.tokens().get(pk=token_id)
        denials.require(self.identity, token.user, "ListAccessKeys")
        return Response(TokenSerializer(token).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, token_id: UUID) -> Response:
        """Revoke a token. It stays listed, because the audit log refers to it."""
        keys.revoke_token(self.identity, token_id)
        return Response(status=204)
