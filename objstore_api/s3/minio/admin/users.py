"""The calls of `mc admin user` and `mc admin group`."""

from __future__ import annotations

from typing import Any

from objstore_api.s3.minio.admin.wire import Fields, Request, Route, is_enabled, status_text
from objstore_core.tenants.minio import groups, users


def add_user(request: Request) -> None:
    fields = Fields(request.body, "secretKey", "status")
    name, enabled = request.query.required("accessKey"), is_enabled(fields.text("status") or "on")
    users.put(request.actor, name, fields.text("secretKey"), enabled=enabled)


def remove_user(request: Request) -> None:
    users.remove(request.actor, request.query.required("accessKey"))


def set_user_status(request: Request) -> None:
    enabled = is_enabled(request.query.get("status"))
    users.set_status(request.actor, request.query.required("accessKey"), enabled=enabled)


def user_info(request: Request) -> dict[str, Any]:
    return _user(users.describe(request.actor, request.query.required("accessKey")))


def list_users(request: Request) -> dict[str, Any]:
    return {user.name: _user(user) for user in users.listing(request.actor)}


def update_group_members(request: Request) -> None:
    fields = Fields(request.body, "group", "members", "isRemove", "groupStatus")
    actor, name, members = request.actor, fields.text("group"), fields.texts("members")
    if not fields.get("isRemove", bool):
        groups.add_members(actor, name, members)
    elif members:
        groups.remove_members(actor, name, members)
    else:
        groups.remove(actor, name)
        return
    if status := fields.text("groupStatus"):
        groups.set_status(actor, name, enabled=is_enabled(status))


def set_group_status(request: Request) -> None:
    enabled = is_enabled(request.query.get("status"))
    groups.set_status(request.actor, request.query.required("group"), enabled=enabled)


def group_info(request: Request) -> dict[str, Any]:
    group = groups.describe(request.actor, request.query.required("group"))
    return {
        "name": group.name,
        "status": status_text(group.enabled),
        "members": group.members,
        "policy": ",".join(group.policies),
        "updatedAt": group.created,
    }


def list_groups(request: Request) -> list[str]:
    return groups.listing(request.actor)


def _user(user: users.UserInfo) -> dict[str, Any]:
    shown = {
        "policyName": ",".join(user.policies),
        "status": status_text(user.enabled),
        "memberOf": user.groups,
        "updatedAt": user.created,
    }
    return {name: value for name, value in shown.items() if value}


ROUTES = {
    "PUT add-user": Route(add_user, ("accessKey",), "request"),
    "DELETE remove-user": Route(remove_user, ("accessKey",)),
    "PUT set-user-status": Route(set_user_status, ("accessKey", "status")),
    "GET user-info": Route(user_info, ("accessKey",)),
    "GET list-users": Route(list_users, (), "reply"),
    "PUT update-group-members": Route(update_group_members),
    "PUT set-group-status": Route(set_group_status, ("group", "status")),
    "GET group": Route(group_info, ("group",)),
    "GET groups": Route(list_groups),
}
