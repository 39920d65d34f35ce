"""IAM groups, roles, managed policies, OIDC providers and temporary sessions."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.iam_fields import DocumentField, PolicyHolderFields, tags_field
from objstore_api.rest.owners import TenantQuery
from objstore_api.rest.pagination import filtered, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.base.config import config
from objstore_core.tenants.administration import denials, iam
from objstore_core.tenants.iam import entities, sessions
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy, OidcProvider
from objstore_core.tenants.models import Role


class _Stored(Shape):
    id = serializers.UUIDField()
    tenant = serializers.CharField(source="tenant.name")
    name = serializers.CharField()
    arn = serializers.CharField()
    created = serializers.DateTimeField()


class _New(Shape):
    tenant = serializers.CharField(required=False, help_text="Default: the caller's.")


class IamQuery(TenantQuery):
    name = serializers.CharField(required=False)


class IamGroupChangeSerializer(PolicyHolderFields):
    members = serializers.ListField(
        child=serializers.CharField(), required=False, help_text="The names of all its users."
    )


class NewIamGroupSerializer(_New, IamGroupChangeSerializer):
    name = serializers.CharField()


class IamGroupSerializer(_Stored, PolicyHolderFields):
    members = serializers.SerializerMethodField()

    def get_members(self, group: IamGroup) -> list[str]:
        return sorted(entities.members(group).values_list("name", flat=True))


class IamRoleChangeSerializer(PolicyHolderFields):
    trust_policy = DocumentField(required=False, help_text="Who may assume the role.")
    description = serializers.CharField(required=False, allow_blank=True)
    max_session_s = serializers.IntegerField(required=False, help_text="3600 to 43200.")
    tags = tags_field()


class NewIamRoleSerializer(_New, IamRoleChangeSerializer):
    name = serializers.CharField()
    trust_policy = DocumentField(help_text="Who may assume the role.")


class IamRoleSerializer(_Stored, IamRoleChangeSerializer):
    pass


class IamPolicyChangeSerializer(Shape):
    document = DocumentField(
        required=False, help_text="Becomes the default version. The five newest are kept."
    )
    default_version = serializers.CharField(required=False, help_text="Such as `v2`.")
    description = serializers.CharField(required=False, allow_blank=True)
    tags = tags_field()


class NewIamPolicySerializer(_New):
    name = serializers.CharField()
    path = serializers.CharField(required=False)
    document = DocumentField()
    description = serializers.CharField(required=False, allow_blank=True)
    tags = tags_field()


class IamPolicyVersionSerializer(Shape):
    document = DocumentField()
    created = serializers.DateTimeField()


class IamPolicySerializer(_Stored, IamPolicyChangeSerializer):
    path = serializers.CharField()
    versions = serializers.DictField(child=IamPolicyVersionSerializer())


class BuiltInPolicySerializer(Shape):
    name = serializers.CharField()
    arn = serializers.CharField()
    description = serializers.CharField()
    document = DocumentField()


class IamProviderChangeSerializer(Shape):
    client_ids = serializers.ListField(
        child=serializers.CharField(), required=False, help_text="The accepted audiences."
    )
    tags = tags_field()


class NewIamProviderSerializer(_New, IamProviderChangeSerializer):
    url = serializers.CharField(help_text="The issuer's URL.")


class IamProviderSerializer(_Stored, IamProviderChangeSerializer):
    url = serializers.CharField()
    is_allowed = serializers.SerializerMethodField(help_text="Whether `oidc.issuers` lists it.")

    def get_is_allowed(self, provider: OidcProvider) -> bool:
        return config().oidc.allows(provider.url)


class IamSessionSerializer(Shape):
    id = serializers.CharField(help_text="The temporary access key id.")
    tenant = serializers.CharField(source="user.tenant.name")
    arn = serializers.CharField()
    issued_to = serializers.CharField()
    created = serializers.DateTimeField()
    expires_at = serializers.DateTimeField()


class _IamView(ApiView):
    role = Role.TENANT_ADMIN


def _resource(
    path: str, model: type[entities.Entity], shown: Any, new: Any, changed: Any, deleting: str
) -> None:
    """Serve the collection and the items of one kind of entity."""
    label, name = model._meta.verbose_name, shown.__name__.removesuffix("Serializer")

    class ListView(_IamView):
        @extend_schema(
            parameters=[IamQuery],
            responses=page_of(shown),
            description=f"List {model._meta.verbose_name_plural}.",
        )
        def get(self, request: Request) -> Response:
            query = self.query(IamQuery)
            rows = denials.listed(self.identity, iam.visible(self.identity, model))
            return paginate(filtered(rows, query, tenant="tenant__name", name="name"), shown, query)

        @extend_schema(request=new, responses={201: shown}, description=f"Create the {label}.")
        def post(self, request: Request) -> Response:
            given = self.body(new)
            tenant = self.identity.acting_user(given.pop("tenant", self.chosen_tenant)).tenant
            created = iam.create(iam.actor_for(self.identity, tenant), model, **given)
            return Response(shown(created).data, status=201)

    class ItemView(_IamView):
        def entity(self) -> Any:
            return iam.visible(self.identity, model).get(pk=self.kwargs[f"{path}_id"])

        def described(self) -> Any:
            entity = self.entity()
            denials.require_description(self.identity, entity)
            return entity

        @extend_schema(responses=shown, description=f"Describe the {label}.")
        def get(self, request: Request, **_: UUID) -> Response:
            return Response(shown(self.described()).data)

        @extend_schema(
            request=changed,
            responses=shown,
            description=f"Change the {label}. Each given field replaces the stored one.",
        )
        def patch(self, request: Request, **_: UUID) -> Response:
            entity = self.described()
            actor = iam.actor_for(self.identity, entity.tenant)
            return Response(shown(iam.update(actor, entity, **self.body(changed))).data)

        @extend_schema(responses={204: None}, description=f"Delete the {label}{deleting}.")
        def delete(self, request: Request, **_: UUID) -> Response:
            entity = self.entity()
            iam.delete(iam.actor_for(self.identity, entity.tenant), entity)
            return Response(status=204)

    ListView.__name__, ItemView.__name__ = f"{name}ListView", f"{name}View"
    plural = "policies" if model is ManagedPolicy else f"{path}s"
    route(f"iam/{plural}")(ListView)
    route(f"iam/{plural}/<uuid:{path}_id>")(ItemView)


_resource(
    "group",
    IamGroup,
    IamGroupSerializer,
    NewIamGroupSerializer,
    IamGroupChangeSerializer,
    ". Its users remain",
)
_resource(
    "role",
    IamRole,
    IamRoleSerializer,
    NewIamRoleSerializer,
    IamRoleChangeSerializer,
    " and end its sessions",
)
_resource(
    "policy",
    ManagedPolicy,
    IamPolicySerializer,
    NewIamPolicySerializer,
    IamPolicyChangeSerializer,
    ", which must not be attached",
)
_resource(
    "provider",
    OidcProvider,
    IamProviderSerializer,
    NewIamProviderSerializer,
    IamProviderChangeSerializer,
    " and end its sessions",
)


@route("iam/built-in-policies")
class BuiltInPolicyListView(_IamView):
    @extend_schema(responses=page_of(BuiltInPolicySerializer))
    def get(self, request: Request) -> Response:
        """List the managed policies that every tenant has."""
        denials.require_listing(self.identity, ManagedPolicy)
        page = {"results": BUILT_IN.values(), "next_cursor": None}
        return Response(page_of(BuiltInPolicySerializer)(page).data)


@route("iam/roles/<uuid:role_id>/sessions")
class IamRoleSessionsView(_IamView):
    @extend_schema(responses={204: None})
    def delete(self, request: Request, role_id: UUID) -> Response:
        """Revoke all present sessions of a role."""
        role = iam.visible(self.identity, IamRole).get(pk=role_id)
        sessions.revoke_of_role(iam.actor_for(self.identity, role.tenant), role.name)
        return Response(status=204)


@route("iam/sessions")
class IamSessionListView(_IamView):
    @extend_schema(parameters=[TenantQuery], responses=page_of(IamSessionSerializer))
    def get(self, request: Request) -> Response:
        """List temporary credentials that have not expired."""
        query, rows = self.query(TenantQuery), iam.current_sessions(self.identity.tenants())
        rows = filtered(rows, query, tenant="user__tenant__name")
        return paginate(rows, IamSessionSerializer, query)


@route("iam/sessions/<str:session_id>")
class IamSessionView(_IamView):
    @extend_schema(summary="Revoke a temporary session", responses={204: None})
    def delete(self, request: Request, session_id: str) -> Response:
        """Revoke temporary credentials, and those that were obtained with them."""
        session = iam.current_sessions(self.identity.tenants()).get(pk=session_id)
        sessions.revoke(iam.actor_for(self.identity, session.user.tenant), session.id)
        return Response(status=204)
