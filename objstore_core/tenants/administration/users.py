"""Creating, changing and deleting the users of a tenant."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db import IntegrityError, transaction

from objstore_core.base.errors import (
    AccessDenied,
    EntityAlreadyExists,
    MalformedPolicyDocument,
    ValidationError,
)
from objstore_core.tenants import accounts, audit
from objstore_core.tenants.administration import denials, iam, logins
from objstore_core.tenants.iam import entities, external, principals
from objstore_core.tenants.iam.actors import lock_tenant
from objstore_core.tenants.models import AccountUser, Role, Tenant
from objstore_core.tenants.policy.parser import validate_user_policy
from objstore_core.tenants.roles import Identity


@transaction.atomic
def create(by: Identity, tenant: str | None, name: str, policy: Any) -> AccountUser:
    """A user without any credential."""
    by.require(Role.TENANT_ADMIN)
    owner = by.acting_user(tenant).tenant
    accounts.check_name("user", name)
    _check_policy(policy)
    user = AccountUser(tenant=owner, name=name, policy=policy)
    denials.require(by, user, "CreateUser", *(["PutUserPolicy"] if policy["Statement"] else []))
    return add(owner, name, policy, by.actor)


@transaction.atomic
def add(tenant: Tenant, name: str, policy: Any, actor: str) -> AccountUser:
    """Save a new user whose name and policy the caller has validated and authorized."""
    try:
        user = AccountUser.objects.create(tenant=tenant, name=name, policy=policy)
    except IntegrityError:
        raise EntityAlreadyExists(f"There is already a user {name!r}.", field="name") from None
    audit.record(actor, "user.create", _subject(user), tenant_id=user.tenant_id, policy=policy)
    return user


@transaction.atomic
def update(by: Identity, user_id: UUID, **changes: Any) -> AccountUser:
    """Set `policy` and `suspended`, and what `iam.update` takes."""
    wanted = {name: changes.pop(name) for name in changes.keys() - {"policy", "suspended"}}
    if wanted:
        # IAM's lock comes before the row's, as in every IAM service.
        lock_tenant(by.users().get(pk=user_id).tenant_id)
    user = _changeable(by, user_id)
    if changes.get("policy", user.policy) != user.policy:
        denials.require(by, user, "PutUserPolicy")
    if changes.get("suspended", user.suspended) != user.suspended:
        denials.require(by, user, "UpdateUser")
    if "suspended" in changes:
        external.note_suspension(user, suspended=changes["suspended"])
    if wanted:
        iam.update(iam.actor_for(by, user.tenant), user, **wanted)
    if "policy" in changes:
        _check_policy(changes["policy"])
    if AccountUser.objects.filter(pk=user.pk).update(**changes):
        audit.record(by.actor, "user.change", _subject(user), tenant_id=user.tenant_id, **changes)
    user.refresh_from_db()
    return user


@transaction.atomic
def delete(by: Identity, user_id: UUID) -> None:
    """Delete a user with its keys, tokens and console accounts."""
    by.require(Role.TENANT_ADMIN)
    lock_tenant(by.users().get(pk=user_id).tenant_id)
    user = _changeable(by, user_id)
    denials.require(by, user, "DeleteUser")
    entities.require_emptying(iam.actor_for(by, user.tenant), user)
    principals.forget(user)
    for account in user.console_accounts.all():
        logins.delete(by, account.pk)
    user.delete()
    audit.record(by.actor, "user.delete", _subject(user), tenant_id=user.tenant_id)


def _changeable(by: Identity, user_id: UUID) -> AccountUser:
    by.require(Role.TENANT_ADMIN)
    user = by.users().select_for_update(of=["self"]).get(pk=user_id)
    if user.is_root:
        raise ValidationError("A root user cannot be changed or deleted.")
    if (
        user.tokens.filter(revoked=False).exclude(role__in=by.roles).exists()
        or user.console_accounts.exclude(pk__in=by.console_accounts()).exists()
    ):
        raise AccessDenied("Only an operator can change a user who has an operator's credentials.")
    return user


def _check_policy(policy: Any) -> None:
    try:
        validate_user_policy(policy)
    except MalformedPolicyDocument as error:
        raise MalformedPolicyDocument(error.message, field="policy") from None


def _subject(user: AccountUser) -> str:
    return f"{user.tenant.account_id}/{user.name}"
