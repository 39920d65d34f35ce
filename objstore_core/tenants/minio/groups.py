"""MinIO's groups. A disabled group has an inline policy that denies its members everything."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from objstore_core.base.errors import DeleteConflict
from objstore_core.tenants.iam import entities, permissions
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.models import IamGroup
from objstore_core.tenants.minio import names, rights
from objstore_core.tenants.models import AccountUser
from objstore_core.tenants.policy.parser import VERSIONS

DISABLED = "minio-group-disabled"
_DENY_ALL = json.dumps(
    {"Version": VERSIONS[0], "Statement": [{"Effect": "Deny", "Action": "*", "Resource": "*"}]}
)


@dataclass(frozen=True)
class GroupInfo:
    name: str
    enabled: bool
    members: list[str]
    policies: list[str]
    created: datetime


@change
def add_members(actor: Actor, name: str, members: Sequence[str]) -> None:
    """Add existing users to a group, which is created if it is missing. `members` may be empty."""
    actor = rights.for_change(actor, "AddUserToGroup")
    if names.lookup(actor, IamGroup, name) is None:
        entities.create(actor, IamGroup, name)
    names.find(actor, IamGroup, name, "AddUserToGroup")
    for member in members:
        permissions.add_member(actor, name, names.find(actor, AccountUser, member).name)


@change
def remove_members(actor: Actor, name: str, members: Sequence[str]) -> None:
    """Take users out of a group. Those who are not in it are skipped."""
    actor = rights.for_change(actor, "RemoveUserFromGroup")
    names.find(actor, IamGroup, name, "RemoveUserFromGroup")
    for member in members:
        permissions.remove_member(actor, name, names.find(actor, AccountUser, member).name)


@change
def remove(actor: Actor, name: str) -> None:
    """Delete a group that has no members."""
    actor = rights.for_change(actor, "RemoveUserFromGroup")
    if names.find(actor, IamGroup, name, "DeleteGroup").memberships.exists():
        raise DeleteConflict("Remove the group's members first.", kind=IamGroup.KIND)
    entities.delete(actor, IamGroup, name, force=True)


@change
def set_status(actor: Actor, name: str, *, enabled: bool) -> None:
    """While a group is disabled, its members lose all access, as they do at MinIO."""
    actor = rights.for_change(actor, "EnableGroup" if enabled else "DisableGroup")
    group = names.find(actor, IamGroup, name, "DeleteGroupPolicy" if enabled else "PutGroupPolicy")
    if enabled and DISABLED in group.inline_policies:
        permissions.delete_inline(actor, IamGroup, name, DISABLED)
    elif not enabled and group.inline_policies.get(DISABLED) != _DENY_ALL:
        permissions.put_inline(actor, IamGroup, name, DISABLED, _DENY_ALL)


def describe(actor: Actor, name: str) -> GroupInfo:
    """One group, with its members."""
    actor = rights.for_reading(actor, "GetGroup")
    group = names.find(actor, IamGroup, name, "GetGroup", "ListAttachedGroupPolicies")
    members = sorted(entities.members(group).values_list("name", flat=True))
    enabled = DISABLED not in group.inline_policies
    return GroupInfo(name, enabled, members, names.of_policies(group), group.created)


def listing(actor: Actor) -> list[str]:
    """The names of the tenant's groups."""
    found = entities.listing(rights.for_reading(actor, "ListGroups"), IamGroup)
    return sorted(found.values_list("name", flat=True))
