"""A role grants management, and a Deny in the acting user's own policies takes it away again.

Each operation is checked as the IAM operations that would do the same
(`objstore_core.tenants.iam.operations`). Operators and root users are not restricted.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from django.db.models import QuerySet

from objstore_core.base.errors import AccessDenied
from objstore_core.tenants.iam import entities
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.entities import Entity
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy, OidcProvider
from objstore_core.tenants.models import AccountUser, Role, Tenant
from objstore_core.tenants.roles import Identity

# One description in REST has what all of these reveal.
_DESCRIBING: dict[type[Entity], Sequence[str]] = {
    AccountUser: (
        "GetUser", "GetUserPolicy", "ListUserPolicies", "ListAttachedUserPolicies", "ListUserTags",
    ),
    IamGroup: ("GetGroup", "GetGroupPolicy", "ListGroupPolicies", "ListAttachedGroupPolicies"),
    IamRole: (
        "GetRole", "GetRolePolicy", "ListRolePolicies", "ListAttachedRolePolicies", "ListRoleTags",
    ),
    ManagedPolicy: ("GetPolicy", "GetPolicyVersion", "ListPolicyVersions", "ListPolicyTags"),
    OidcProvider: ("GetOpenIDConnectProvider", "ListOpenIDConnectProviderTags"),
}  # fmt: skip


def actor_of(by: Identity, tenant: Tenant) -> Actor:
    """The identity as IAM's services take it. The caller has checked its role."""
    return Actor(tenant, by.actor, request_keys=by.request_keys, restricted=_restricted(by))


def require(by: Identity, entity: Entity, *operations: str) -> None:
    """Raise `AccessDenied` if one of the operations on the entity is denied."""
    _require(actor_of(by, entity.tenant), entity, operations)


def require_new_credential(by: Identity, owner: AccountUser, *operations: str) -> None:
    """`require` for a key, token or password, each of which counts as `CreateAccessKey`.

    No policy restricts the root user, so its credentials would get around a Deny for any user.
    """
    actor, operations = actor_of(by, owner.tenant), ("CreateAccessKey", *operations)
    _require(actor, owner, operations)
    if owner.is_root and actor.may_be_denied(operations):
        for user in entities.rows(owner.tenant, AccountUser):
            _require(actor, user, operations)


def require_description(by: Identity, entity: Entity) -> None:
    """Raise `AccessDenied` if reading some part of the entity is denied."""
    require(by, entity, *_DESCRIBING[type(entity)])


def require_listing(by: Identity, model: type[Entity]) -> None:
    """Raise `AccessDenied` if listing the entities of this kind is denied."""
    if user := _restricted(by):
        entities.listing(actor_of(by, user.tenant), model)


def listed(by: Identity, rows: QuerySet[Any]) -> QuerySet[Any]:
    """The entities that it may describe, if it may list their kind."""
    if by.role != Role.TENANT_USER:  # who sees only itself
        require_listing(by, rows.model)
    return permitted(by, rows, *_DESCRIBING[rows.model])


def permitted(by: Identity, rows: QuerySet[Any], *operations: str) -> QuerySet[Any]:
    """The entities on which no operation is denied. `AccessDenied` if that leaves out all."""
    user = _restricted(by)
    if user is None or not (actor := actor_of(by, user.tenant)).may_be_denied(operations):
        return rows
    refusals: dict[object, AccessDenied] = {}
    candidates = list(rows.all())
    for entity in candidates:
        try:
            _require(actor, entity, operations)
        except AccessDenied as error:
            refusals[entity.pk] = error
    if refusals and len(refusals) == len(candidates):
        raise refusals[candidates[0].pk]
    return rows.exclude(pk__in=refusals)


def _restricted(by: Identity) -> AccountUser | None:
    return None if by.is_operator or by.user is None or by.user.is_root else by.user


def _require(actor: Actor, entity: Entity, operations: Iterable[str]) -> None:
    for operation in operations:
        actor.require(operation, entity.arn, entities.facts_of(entity))
