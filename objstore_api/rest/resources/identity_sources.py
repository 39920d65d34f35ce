"""Directories and issuers, the mappings of their groups, and the people who have logged in."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.pagination import PageQuery, filtered, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView
from objstore_core.base.errors import AccessDenied
from objstore_core.tenants.iam.external import ExternalAccount, IdentityMapping, IdentitySource
from objstore_core.tenants.models import Role
from objstore_features.identity import grants, mappings, options, probes, sources
from objstore_features.identity.sync import Synchronization


def _texts(**more: Any) -> serializers.ListField:
    return serializers.ListField(child=serializers.CharField(), **more)


def _option_field(default: object, **more: Any) -> serializers.Field[Any, Any, Any, Any]:
    if isinstance(default, bool):
        return serializers.BooleanField(**more)
    if isinstance(default, int):
        return serializers.IntegerField(**more)
    if isinstance(default, tuple):
        return _texts(**more)
    return serializers.CharField(allow_blank=True, **more)


class _Settings(Shape):
    enabled = serializers.BooleanField(required=False, help_text="False suspends all its people.")
    tenant = serializers.CharField(
        required=False,
        allow_blank=True,
        help_text="Whose policies a claim may name, and whose admins may use `mc idp ldap`.",
    )

    def get_fields(self) -> dict[str, Any]:
        return super().get_fields() | {
            name: _option_field(one.default, required=False, help_text=one.metadata["help"])
            for name, one in options.FIELDS.items()
        }


class IdentitySourceChangeSerializer(_Settings):
    secret = Text(
        required=False, allow_blank=True, help_text="The bind password or the client secret."
    )


class NewIdentitySourceSerializer(IdentitySourceChangeSerializer):
    name = serializers.CharField()
    kind = serializers.ChoiceField(IdentitySource.Kind.values)


class IdentitySourceSerializer(_Settings):
    name = serializers.CharField()
    kind = serializers.ChoiceField(IdentitySource.Kind.values)
    synchronized = serializers.DateTimeField(allow_null=True, help_text="The last complete pass.")
    problem = serializers.CharField(help_text="Why the last pass was incomplete.")

    def to_representation(self, instance: IdentitySource) -> Any:
        return super().to_representation(sources.describe(instance))


class IdentityTestSerializer(Shape):
    username = serializers.CharField(default="", allow_blank=True, help_text="A name or DN.")


class IdentityTestResultSerializer(Shape):
    message = serializers.CharField()
    subject = serializers.CharField(required=False)
    groups = _texts(required=False)
    tenant = serializers.CharField(required=False)
    policies = _texts(required=False)
    role = serializers.CharField(required=False)


class IdentitySyncSerializer(Shape):
    force = serializers.BooleanField(default=False, help_text="Believe empty answers.")


class IdentitySyncResultSerializer(Shape):
    checked = serializers.IntegerField()
    departed = serializers.IntegerField()


class IdentityMappingChangeSerializer(Shape):
    policies = _texts(required=False, help_text="All its managed policies, by name or ARN.")
    role = serializers.ChoiceField(grants.ROLES, required=False, help_text="The console role.")


class NewIdentityMappingSerializer(IdentityMappingChangeSerializer):
    source: Any = serializers.CharField(help_text="The name of the identity source.")
    kind = serializers.ChoiceField(IdentityMapping.Subject.values, default="group")
    subject = serializers.CharField(help_text="A DN, a value of the groups claim, or a `sub`.")
    tenant = serializers.CharField(required=False, help_text="By default, that of the source.")


class IdentityMappingSerializer(NewIdentityMappingSerializer):
    id = serializers.UUIDField()
    renamed_to = _texts(help_text="The present DNs of entries that had the mapped one.")

    def to_representation(self, instance: IdentityMapping) -> Any:
        return super().to_representation(mappings.describe(instance))


class ExternalAccountSerializer(Shape):
    source: Any = serializers.CharField(source="source.name")
    name = serializers.CharField()
    subject = serializers.CharField()
    tenant = serializers.CharField(source="user.tenant.name")
    user = serializers.CharField(source="user.name")
    user_id = serializers.UUIDField()
    state = serializers.CharField(help_text=f"One of {', '.join(ExternalAccount.State.values)}.")
    suspended = serializers.BooleanField(source="user.suspended")
    groups = _texts()


class _TenantQuery(PageQuery):
    tenant = serializers.CharField(required=False)


class _SourceQuery(_TenantQuery):
    source: Any = serializers.CharField(required=False)


@route("identity-sources")
class IdentitySourceListView(ApiView):
    role = Role.OPERATOR

    @extend_schema(parameters=[_TenantQuery], responses=page_of(IdentitySourceSerializer))
    def get(self, request: Request) -> Response:
        """List identity sources."""
        query = self.query(_TenantQuery)
        rows = filtered(IdentitySource.objects.all(), query, tenant="tenant__name")
        return paginate(rows, IdentitySourceSerializer, query, "name")

    @extend_schema(request=NewIdentitySourceSerializer, responses={201: IdentitySourceSerializer})
    def post(self, request: Request) -> Response:
        """Add an LDAP directory or an OIDC issuer."""
        source = sources.create(_lasting_actor(self), **self.body(NewIdentitySourceSerializer))
        return Response(IdentitySourceSerializer(source).data, status=201)


@route("identity-sources/<str:name>")
class IdentitySourceView(ApiView):
    role = Role.OPERATOR

    @extend_schema(responses=IdentitySourceSerializer)
    def get(self, request: Request, name: str) -> Response:
        """Describe an identity source."""
        return Response(IdentitySourceSerializer(sources.find(name)).data)

    @extend_schema(request=IdentitySourceChangeSerializer, responses=IdentitySourceSerializer)
    def patch(self, request: Request, name: str) -> Response:
        """Change an identity source."""
        given = self.body(IdentitySourceChangeSerializer)
        source = sources.update(_lasting_actor(self), name, **given)
        return Response(IdentitySourceSerializer(source).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Delete an identity source. Its mappings and its people's users and keys go with it."""
        sources.delete(self.identity.actor, name)
        return Response(status=204)


@route("identity-sources/<str:name>/test")
class IdentitySourceTestView(ApiView):
    role = Role.OPERATOR

    @extend_schema(request=IdentityTestSerializer, responses=IdentityTestResultSerializer)
    def post(self, request: Request, name: str) -> Response:
        """Test an identity source. With a user name, it shows what that person would get."""
        return Response(probes.probe(sources.find(name), **self.body(IdentityTestSerializer)))


@route("identity-sources/<str:name>/sync")
class IdentitySourceSyncView(ApiView):
    role = Role.OPERATOR

    @extend_schema(request=IdentitySyncSerializer, responses=IdentitySyncResultSerializer)
    def post(self, request: Request, name: str) -> Response:
        """Synchronize an identity source now."""
        given = self.body(IdentitySyncSerializer)
        return Response(Synchronization(sources.find(name), **given).run())


@route("identity-mappings")
class IdentityMappingListView(ApiView):
    role = Role.OPERATOR

    @extend_schema(parameters=[_SourceQuery], responses=page_of(IdentityMappingSerializer))
    def get(self, request: Request) -> Response:
        """List identity mappings."""
        query = self.query(_SourceQuery)
        rows = filtered(
            mappings.listing(), query, source="source__name", tenant="group__tenant__name"
        )
        return paginate(rows, IdentityMappingSerializer, query)

    @extend_schema(request=NewIdentityMappingSerializer, responses={201: IdentityMappingSerializer})
    def post(self, request: Request) -> Response:
        """Map a group or a user to a tenant."""
        given = self.body(NewIdentityMappingSerializer)
        source = sources.find(given.pop("source"))
        mapping = mappings.put(_lasting_actor(self), source, must_be_new=True, **given)
        return Response(IdentityMappingSerializer(mapping).data, status=201)


@route("identity-mappings/<uuid:mapping_id>")
class IdentityMappingView(ApiView):
    role = Role.OPERATOR

    @extend_schema(responses=IdentityMappingSerializer)
    def get(self, request: Request, mapping_id: UUID) -> Response:
        """Describe an identity mapping."""
        return Response(IdentityMappingSerializer(mappings.listing().get(pk=mapping_id)).data)

    @extend_schema(request=IdentityMappingChangeSerializer, responses=IdentityMappingSerializer)
    def patch(self, request: Request, mapping_id: UUID) -> Response:
        """Change an identity mapping."""
        old = mappings.listing().get(pk=mapping_id)
        given = self.body(IdentityMappingChangeSerializer)
        given["tenant"] = old.group.tenant.name
        mapping = mappings.put(_lasting_actor(self), old.source, old.kind, old.subject, **given)
        return Response(IdentityMappingSerializer(mapping).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, mapping_id: UUID) -> Response:
        """Delete an identity mapping."""
        mappings.remove(self.identity.actor, mappings.listing().get(pk=mapping_id))
        return Response(status=204)


@route("identity-accounts")
class ExternalAccountListView(ApiView):
    role = Role.OPERATOR

    @extend_schema(parameters=[_SourceQuery], responses=page_of(ExternalAccountSerializer))
    def get(self, request: Request) -> Response:
        """List the people of identity sources."""
        query = self.query(_SourceQuery)
        rows = ExternalAccount.objects.select_related("source", "user__tenant")
        rows = filtered(rows, query, source="source__name", tenant="user__tenant__name")
        return paginate(rows, ExternalAccountSerializer, query)


def _lasting_actor(view: ApiView) -> str:
    """As with console accounts, a token must not set up log-ins that outlive it."""
    if view.identity.limit_expiry(None):
        raise AccessDenied("Log-ins do not expire, so this needs a token that does not.")
    return view.identity.actor
