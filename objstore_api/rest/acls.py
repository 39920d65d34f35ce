"""The JSON form of an access control list, for buckets and objects."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from rest_framework import serializers

from buckets.configuration.acl import CANNED, GROUPS, MAX_GRANTS, PERMISSIONS, Acl
from buckets.grantees import AclDescription, RequestedGrant, resolve_acl
from objstore_api.rest.serializers import Shape


class GrantSerializer(Shape):
    type = serializers.ChoiceField(["tenant", "id", "email", "uri"])
    grantee = serializers.CharField(help_text="A tenant's name, canonical id or email, or a group.")
    permission = serializers.ChoiceField(PERMISSIONS)
    display_name = serializers.CharField(read_only=True, allow_null=True)


class AclSerializer(Shape):
    owner = serializers.CharField(read_only=True)
    canned = serializers.ChoiceField(list(CANNED), required=False, write_only=True)
    grants = serializers.ListField(child=GrantSerializer(), required=False, max_length=MAX_GRANTS)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        if len(attrs) != 1:
            raise serializers.ValidationError("Give either canned or grants.")
        return attrs


def parse_acl(given: Mapping[str, Any], *, of_object: bool = False) -> Acl:
    if "canned" in given:
        return Acl.from_canned(given["canned"], of_object=of_object)
    return resolve_acl(
        [RequestedGrant(one["type"], one["grantee"], one["permission"]) for one in given["grants"]]
    )


def render_acl(acl: AclDescription) -> dict[str, Any]:
    grants = [
        {
            "type": "uri" if grantee in GROUPS else "id",
            "grantee": grantee,
            "permission": permission,
            "display_name": acl.display_names.get(grantee),
        }
        for grantee, permission in acl.grants
    ]
    return {"owner": acl.owner, "grants": grants}
