"""The SSH public keys with which users log in to SFTP."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.owners import OWNER_LOOKUPS, NewOwned, Owned, OwnerQuery
from objstore_api.rest.pagination import filtered, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape
from objstore_api.rest.views import ApiView
from objstore_core.tenants.administration import denials, keys
from objstore_core.tenants.models import Role
from objstore_features.identity import ssh_keys


class SshKeyFields(Shape):
    public_key = serializers.CharField(help_text="The line of an OpenSSH `.pub` file.")
    root = serializers.CharField(  # type: ignore[assignment]  # fields leave the class
        required=False, help_text="`BUCKET` or `BUCKET/FOLDER`, to which the key is confined."
    )
    expires_at = serializers.DateTimeField(required=False, allow_null=True)


class NewSshKeySerializer(NewOwned, SshKeyFields):
    name = serializers.CharField(required=False, help_text="Default: the key's comment.")


class SshKeySerializer(Owned, SshKeyFields):
    id = serializers.UUIDField()
    name = serializers.CharField()
    login = serializers.CharField(help_text="The user name for an SFTP client.")
    fingerprint = serializers.CharField()
    revoked = serializers.BooleanField()
    created = serializers.DateTimeField()


@route("ssh-keys")
class SshKeyListView(ApiView):
    role = Role.TENANT_USER

    @extend_schema(parameters=[OwnerQuery], responses=page_of(SshKeySerializer))
    def get(self, request: Request) -> Response:
        """List SSH keys."""
        query = self.query(OwnerQuery)
        owners = denials.permitted(self.identity, self.identity.users(), "ListAccessKeys")
        rows = filtered(self.identity.ssh_keys().filter(user__in=owners), query, **OWNER_LOOKUPS)
        return paginate(rows, SshKeySerializer, query)

    @extend_schema(request=NewSshKeySerializer, responses={201: SshKeySerializer})
    def post(self, request: Request) -> Response:
        """Register an SSH key. It expires no later than the caller's token."""
        by, given = self.identity, self.body(NewSshKeySerializer)
        tenant, user = given.pop("tenant", self.chosen_tenant), given.pop("user", None)
        given["expires_at"] = by.limit_expiry(given.get("expires_at"))
        key = ssh_keys.add(by.actor, keys.owner_of_new_key(by, tenant, user), **given)
        return Response(SshKeySerializer(key).data, status=201)


@route("ssh-keys/<uuid:ssh_key_id>")
class SshKeyView(ApiView):
    role = Role.TENANT_USER

    @extend_schema(responses=SshKeySerializer)
    def get(self, request: Request, ssh_key_id: UUID) -> Response:
        """Describe an SSH key."""
        key = self.identity.ssh_keys().get(pk=ssh_key_id)
        denials.require(self.identity, key.user, "ListAccessKeys")
        return Response(SshKeySerializer(key).data)

    @extend_schema(responses={204: None})
    def delete(self, request: Request, ssh_key_id: UUID) -> Response:
        """Revoke an SSH key. Its connections end, and it stays listed."""
        key = self.identity.ssh_keys().get(pk=ssh_key_id)
        denials.require(self.identity, key.user, "DeleteAccessKey")
        ssh_keys.revoke(self.identity.actor, key)
        return Response(status=204)
