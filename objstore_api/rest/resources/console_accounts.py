"""Console log-ins that act as a tenant's user."""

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
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView
from objstore_core.tenants.administration import denials, logins
from objstore_core.tenants.iam import external
from objstore_core.tenants.models import Role


class ConsoleAccountSerializer(Owned):
    id = serializers.UUIDField()
    username = serializers.CharField(source="login.username")
    role = serializers.ChoiceField(Role.values)
    oidc_subject = serializers.CharField()


class NewConsoleAccountSerializer(NewOwned):
    user = serializers.CharField(help_text="The name of the user to act as.")
    username = serializers.CharField(max_length=150)
    password = Text(required=False, max_length=1024, help_text="Optional with `oidc_subject`.")
    oidc_subject = serializers.CharField(required=False, help_text="Who can log in through OIDC.")
    role = serializers.ChoiceField(Role.values, default=Role.TENANT_USER.value)


class ConsoleAccountChangeSerializer(Shape):
    password = Text(required=False, max_length=1024)
    role = serializers.ChoiceField(Role.values, required=False)
    oidc_subject = serializers.CharField(required=False, allow_blank=True)


@route("console-accounts")
class ConsoleAccountListView(ApiView):
    role = Role.TENANT_ADMIN

    @extend_schema(parameters=[OwnerQuery], responses=page_of(ConsoleAccountSerializer))
    def get(self, request: Request) -> Response:
        """List console accounts."""
        query = self.query(OwnerQuery)
        owners = denials.permitted(self.identity, self.identity.users(), "GetLoginProfile")
        rows = self.identity.console_accounts().filter(user__in=owners)
        rows = filtered(rows, query, **OWNER_LOOKUPS)
        return paginate(rows, ConsoleAccountSerializer, query)

    @extend_schema(request=NewConsoleAccountSerializer, responses={201: ConsoleAccountSerializer})
    def post(self, request: Request) -> Response:
        """Create a console account. It has no access to the Django admin."""
        given = self.body(NewConsoleAccountSerializer)
        account = logins.create(self.identity, given.pop("tenant", self.chosen_tenant), **given)
        return Response(ConsoleAccountSerializer(account).data, status=201)


@route("console-accounts/<uuid:account_id>")
class ConsoleAccountView(ApiView):
    role = Role.TENANT_ADMIN

    @extend_schema(responses=ConsoleAccountSerializer)
    def get(self, request: Request, account_id: UUID) -> Response:
        """Describe a console account."""
        account = self.identity.console_accounts().get(pk=account_id)
        denials.require(self.identity, account.user, "GetLoginProfile")
        return Response(ConsoleAccountSerializer(account).data)

    @extend_schema(
        summary="Change a console account",
        request=ConsoleAccountChangeSerializer,
        responses=ConsoleAccountSerializer,
    )
    def patch(self, request: Request, account_id: UUID) -> Response:
        """Change the role, the password or the OIDC identity."""
        given = self.body(ConsoleAccountChangeSerializer)
        account = logins.update(self.identity, account_id, **given)
        return Response(ConsoleAccountSerializer(account).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, account_id: UUID) -> Response:
        """Delete a console account and end its sessions."""
        external.require_local(self.identity.console_accounts().get(pk=account_id).user)
        logins.delete(self.identity, account_id)
        return Response(status=204)
