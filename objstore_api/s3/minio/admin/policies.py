"""The calls of `mc admin policy`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import orjson

from objstore_api.s3.minio.admin.wire import Fields, Request, Route
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument, MalformedPolicyDocument
from objstore_core.tenants.minio import policies


def add_policy(request: Request) -> None:
    try:
        document = request.body.decode()
    except UnicodeDecodeError:
        raise MalformedPolicyDocument("Invalid policy: it is not UTF-8.") from None
    policies.put(request.actor, request.query.required("name"), document, exact=True)


def remove_policy(request: Request) -> None:
    policies.remove(request.actor, request.query.required("name"))


def policy_info(request: Request) -> object:
    version = request.query.get("v")
    if version not in ("", "2"):
        raise InvalidArgument("The parameter v must be 2.")
    policy = policies.describe(request.actor, request.query.required("name"))
    document = orjson.Fragment(policy.document)
    if not version:
        return document
    return {
        "PolicyName": policy.name,
        "Policy": document,
        "CreateDate": policy.created,
        "UpdateDate": policy.updated,
    }


def list_policies(request: Request) -> dict[str, Any]:
    return {one.name: orjson.Fragment(one.document) for one in policies.listing(request.actor)}


def set_policies(request: Request) -> None:
    query = request.query
    wanted = [name.strip() for name in query.get("policyName").split(",") if name.strip()]
    holder = query.required("userOrGroup")
    policies.set_attached(request.actor, holder, wanted, is_group=query.flag("isGroup"))


def attach(request: Request) -> dict[str, Any]:
    return {"policiesAttached": _associate(request, policies.attach), "updatedAt": clock.now()}


def detach(request: Request) -> dict[str, Any]:
    return {"policiesDetached": _associate(request, policies.detach), "updatedAt": clock.now()}


def policy_entities(request: Request) -> dict[str, Any]:
    users, groups, names = (request.query.all(name) for name in ("user", "group", "policy"))
    return entities_of(policies.attachments(request.actor), users, groups, names)


def entities_of(
    found: policies.Attachments, users: list[str], groups: list[str], names: list[str]
) -> dict[str, Any]:
    """Without any name, it lists the users and groups of every attached policy."""
    if not (users or groups or names):
        names = [name for held in (*found.users.values(), *found.groups.values()) for name in held]

    def of_groups(wanted: list[str]) -> list[dict[str, Any]]:
        held = {group: found.groups.get(group) for group in sorted(wanted)}
        return [{"group": group, "policies": held[group]} for group in held if held[group]]

    by_user = [
        {
            "user": user,
            "policies": found.users[user],
            "memberOfMappings": of_groups(found.memberships[user]),
        }
        for user in sorted(found.users.keys() & users)
    ]
    by_policy = [
        {
            "policy": name,
            "users": sorted(user for user, held in found.users.items() if name in held),
            "groups": sorted(group for group, held in found.groups.items() if name in held),
        }
        for name in sorted(set(names))
    ]
    return {
        "timestamp": clock.now(),
        "userMappings": [one for one in by_user if one["policies"] or one["memberOfMappings"]],
        "groupMappings": of_groups(groups),
        "policyMappings": [one for one in by_policy if one["users"] or one["groups"]],
    }


def _associate(request: Request, service: Callable[..., list[str]]) -> list[str]:
    fields = Fields(request.body, "policies", "user", "group")
    user, group = fields.text("user"), fields.text("group")
    if bool(user) == bool(group):
        raise InvalidArgument("Name either a user or a group.")
    changed = service(request.actor, user or group, fields.texts("policies"), is_group=bool(group))
    if not changed:
        # mc takes MinIO's code for this as success.
        raise InvalidArgument("The policy change is already in effect.", kind="attachment")
    return changed


ROUTES = {
    "PUT add-canned-policy": Route(add_policy, ("name",)),
    "DELETE remove-canned-policy": Route(remove_policy, ("name",)),
    "GET info-canned-policy": Route(policy_info, ("name", "v")),
    "GET list-canned-policies": Route(list_policies),
    "PUT set-user-or-group-policy": Route(set_policies, ("policyName", "userOrGroup", "isGroup")),
    "POST idp/builtin/policy/attach": Route(attach, (), "both"),
    "POST idp/builtin/policy/detach": Route(detach, (), "both"),
    "GET idp/builtin/policy-entities": Route(policy_entities, ("user", "group", "policy"), "reply"),
}
