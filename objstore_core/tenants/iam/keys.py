"""Access keys under IAM's rules. Without a user name, each service acts on the caller."""

from __future__ import annotations

from objstore_core.base.errors import NoSuchEntity, ValidationError
from objstore_core.tenants import credentials
from objstore_core.tenants.iam import entities, limits
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.models import AccessKey, AccountUser


def find_user(actor: Actor, name: str | None, operation: str) -> AccountUser:
    caller = actor.caller
    if name is not None and not (caller and caller.is_root and name == caller.user_name):
        return entities.find(actor, AccountUser, name, operation)
    if caller is None or caller.is_role:
        raise ValidationError("A user name is required.")
    user = AccountUser.objects.select_related("tenant").get(pk=caller.user_id)
    actor.require(operation, user.arn, entities.facts_of(user))
    return user


@change
def create(actor: Actor, user_name: str | None) -> tuple[AccessKey, str]:
    """A new key and its secret. It does not outlive an access key that created it."""
    user, caller = find_user(actor, user_name, "CreateAccessKey"), actor.caller
    limits.check_count("access keys of a user", user.keys.count() + 1, limits.KEYS_PER_USER)
    expires_at = caller.expires_at if caller and not caller.session else None
    issued = credentials.issue_key(user, actor.name, expires_at=expires_at)
    return credentials.find_key(issued.access_key), issued.secret_key


@change
def enable(actor: Actor, user_name: str | None, key_id: str, enabled: bool) -> None:
    _require_own(find_user(actor, user_name, "UpdateAccessKey"), key_id)
    credentials.enable(key_id, actor.name, enabled=enabled)


@change
def delete(actor: Actor, user_name: str | None, key_id: str) -> None:
    _require_own(find_user(actor, user_name, "DeleteAccessKey"), key_id)
    credentials.delete(key_id, actor.name)


def _require_own(user: AccountUser, key_id: str) -> None:
    if not user.keys.filter(pk=key_id).exists():
        raise NoSuchEntity(f"The user has no access key {key_id[:128]!r}.")
