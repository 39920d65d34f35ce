"""MinIO's users. Each is an IAM user with an access key whose id is the user's name.

Every service of this package takes an `Actor`. `Actor(tenant, "import")` may do everything.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from django.db.models import Q

from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, DeleteConflict, InvalidArgument
from objstore_core.tenants import credentials, key_logins
from objstore_core.tenants.iam import entities, external
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.minio import names, rights
from objstore_core.tenants.models import AccountUser, Role


@dataclass(frozen=True)
class UserInfo:
    name: str
    enabled: bool
    policies: list[str]
    groups: list[str]
    created: datetime


@change
def put(actor: Actor, name: str, secret: str, *, enabled: bool = True) -> None:
    """Create a user without permissions, or set the secret and status of an existing one.

    `EntityAlreadyExists` if another user of any tenant has an access key with this id.
    """
    if not secret:
        raise InvalidArgument("A user needs a secret key.")
    caller = actor.caller
    is_own = caller is not None and caller.key_id == caller.user_name == name and enabled
    actor = rights.for_change(actor, "CreateUser", is_own=is_own)
    user = names.lookup(actor, AccountUser, name) or entities.create(actor, AccountUser, name)
    actor.require("CreateAccessKey", user.arn, entities.facts_of(user))
    external.require_local(user)
    key = user.keys.filter(pk=name).first()
    if key is None:
        expires_at = caller.expires_at if caller and not caller.session else None
        credentials.issue_key(user, actor.name, expires_at=expires_at, key_id=name, secret=secret)
    else:
        actor.require("UpdateAccessKey", user.arn, entities.facts_of(user))
        require_outliving(actor, key.expires_at)
        if key.expires_at is not None and key.expires_at <= clock.now():
            raise InvalidArgument(f"The access key {name} has expired. Delete it first.")
        credentials.ensure(user, actor.name, key_id=name, secret=secret)
    _set_status(actor, user, enabled)


@change
def set_status(actor: Actor, name: str, *, enabled: bool) -> None:
    """Suspend a user with all its credentials, or lift that."""
    actor = rights.for_change(actor, "EnableUser" if enabled else "DisableUser")
    _set_status(actor, names.find(actor, AccountUser, name, "UpdateUser"), enabled)


@change
def remove(actor: Actor, name: str) -> None:
    """Delete a user with its keys, service accounts and memberships."""
    actor = rights.for_change(actor, "DeleteUser")
    user = names.find(actor, AccountUser, name, "DeleteUser")
    _refuse_own(actor, user)
    if user.tokens.filter(revoked=False).exists() or key_logins.other_accounts(user).exists():
        raise DeleteConflict("Remove the user's API tokens and console accounts first.")
    entities.delete(actor, AccountUser, name, force=True)


def describe(actor: Actor, name: str) -> UserInfo:
    """One user. MinIO's users may describe themselves."""
    actor = rights.for_reading(actor, "GetUser", is_own=is_caller(actor, name))
    return _info(names.find(actor, AccountUser, name, *_DESCRIBING))


def listing(actor: Actor) -> list[UserInfo]:
    """All users of the tenant but its root."""
    actor = rights.for_reading(actor, "ListUsers")
    found = entities.listing(actor, AccountUser).prefetch_related("memberships__group", "keys")
    for user in found:
        for operation in _DESCRIBING:
            actor.require(operation, user.arn, entities.facts_of(user))
    return sorted(map(_info, found), key=lambda info: info.name)


def is_caller(actor: Actor, name: str) -> bool:
    """Whether the caller is this user, and one of MinIO's kind, which manages its own keys."""
    caller = actor.caller
    if caller is None or caller.is_role or caller.user_name != name:
        return False
    return AccountUser.objects.filter(
        Q(keys=name) | Q(external__isnull=False), pk=caller.user_id
    ).exists()


def require_outliving(actor: Actor, expires_at: datetime | None) -> None:
    """An access key cannot obtain the secret of a key that expires after it."""
    caller = actor.caller
    limit = caller.expires_at if caller and not caller.session else None
    if limit is not None and (expires_at is None or expires_at > limit):
        raise AccessDenied("An access key cannot set up a key that outlives it.")


_DESCRIBING = ("GetUser", "ListAttachedUserPolicies", "ListGroupsForUser")


def _info(user: AccountUser) -> UserInfo:
    is_key_disabled = any(key.id == user.name and not key.enabled for key in user.keys.all())
    groups = sorted(membership.group.name for membership in user.memberships.all())
    enabled = not (user.suspended or is_key_disabled)
    return UserInfo(user.name, enabled, names.of_policies(user), groups, user.created)


def _set_status(actor: Actor, user: AccountUser, enabled: bool) -> None:
    if enabled and user.keys.filter(pk=user.name, enabled=False).exists():
        actor.require("UpdateAccessKey", user.arn, entities.facts_of(user))
        credentials.enable(user.name, actor.name)
    external.note_suspension(user, suspended=not enabled)
    if user.suspended != enabled:
        return
    _refuse_own(actor, user)
    is_operator = Q(role=Role.OPERATOR)
    if actor.caller is not None and (
        user.tokens.filter(is_operator, revoked=False).exists()
        or user.console_accounts.filter(is_operator | Q(login__is_superuser=True)).exists()
    ):
        raise AccessDenied("Only an operator can change a user who has an operator's credentials.")
    # UpdateUser alone only renames a user in IAM, whereas this switches its keys on or off.
    actor.require("UpdateAccessKey", user.arn, entities.facts_of(user))
    entities.save_changes(actor, user, {"suspended": not enabled}, "UpdateUser")


def _refuse_own(actor: Actor, user: AccountUser) -> None:
    if actor.caller is not None and actor.caller.user_id == user.id:
        raise InvalidArgument("A user cannot disable or remove itself.")
