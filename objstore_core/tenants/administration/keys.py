"""Access keys and API tokens. Neither gets a higher role or a longer life than its creator."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from uuid import UUID

from django.db import transaction

from objstore_core.base import clock
from objstore_core.tenants import credentials, tokens
from objstore_core.tenants.administration import denials
from objstore_core.tenants.models import AccessKey, AccountUser, ApiToken, Role
from objstore_core.tenants.roles import Identity
from objstore_core.tenants.values import Issued


def create_key(
    by: Identity,
    tenant: str | None,
    user: str | None = None,
    expires_at: datetime | None = None,
    access_key: str | None = None,
    secret_key: str | None = None,
    name: str = "",
) -> Issued:
    """A new key. Its id and its secret are generated unless they are given."""
    owner = owner_of_new_key(by, tenant, user)
    tokens.check_expiry(expires_at)
    return credentials.issue_key(
        owner,
        by.actor,
        expires_at=by.limit_expiry(expires_at),
        key_id=access_key,
        secret=secret_key,
        name=name,
    )


def owner_of_new_key(by: Identity, tenant: str | None, user: str | None) -> AccountUser:
    """The named user, if `by` may give it an access key or an SSH key."""
    by.require(Role.TENANT_USER)
    owner = _owner(by, tenant, user)
    denials.require_new_credential(by, owner)
    return owner


@transaction.atomic
def rotate_key(by: Identity, key_id: str, keep_s: float = 0) -> Issued:
    key = _key(by, key_id, "UpdateAccessKey")
    denials.require_new_credential(by, key.user)
    issued = credentials.rotate(key.id, by.actor, now=clock.now(), keep_s=keep_s)
    if expires_at := by.limit_expiry(issued.expires_at):
        AccessKey.objects.filter(pk=issued.access_key).update(expires_at=expires_at)
    return replace(issued, expires_at=expires_at)


def enable_key(by: Identity, key_id: str, enabled: bool) -> None:
    """Users can disable their keys, but cannot undo what an admin has disabled."""
    key_id = _key(by, key_id, "UpdateAccessKey").id
    if enabled:
        by.require(Role.TENANT_ADMIN)
    credentials.enable(key_id, by.actor, enabled=enabled)


def rename_key(by: Identity, key_id: str, name: str) -> None:
    """Set the name by which people know a key."""
    credentials.rename(_key(by, key_id, "UpdateAccessKey").id, name, by.actor)


def delete_key(by: Identity, key_id: str) -> None:
    credentials.delete(_key(by, key_id, "DeleteAccessKey").id, by.actor)


def create_token(
    by: Identity,
    tenant: str | None,
    *,
    name: str,
    scopes: Sequence[str],
    user: str | None = None,
    role: str = Role.TENANT_USER,
    buckets: Sequence[str] = (),
    expires_at: datetime | None = None,
) -> tuple[ApiToken, str]:
    # This demands the scope admin on all buckets, so no new token can have more.
    by.require(role)
    owner = _owner(by, tenant, user)
    denials.require_new_credential(by, owner)
    return tokens.issue(
        owner,
        name,
        role=role,
        scopes=scopes,
        buckets=buckets,
        expires_at=by.limit_expiry(expires_at),
        actor=by.actor,
    )


def revoke_token(by: Identity, token_id: UUID) -> None:
    by.require(Role.TENANT_USER)
    token = by.tokens().get(pk=token_id)
    denials.require(by, token.user, "DeleteAccessKey")
    tokens.revoke(token, by.actor)


def _owner(by: Identity, tenant: str | None, user: str | None) -> AccountUser:
    """An operator acts as root, but root's credentials would outlast a departure from a source."""
    found, own = by.find_user(tenant, user), by.user
    if own and not user and own.tenant_id == found.tenant_id and hasattr(own, "external"):
        return own
    return found


def _key(by: Identity, key_id: str, operation: str) -> AccessKey:
    by.require(Role.TENANT_USER)
    key = by.keys().get(pk=key_id)
    denials.require(by, key.user, operation)
    return key
