"""Who makes a request: an access key, an API token, a console user or the system.

An anonymous request has no caller. Each caller has a credential id, by which look-ups find it and
commits check it again: the id of an access key, or one made by `token_credential` or
`console_credential`. Those contain colons, which an access key's id cannot.
"""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from tenants.policy.statements import EVERYONE, Policy


class Caller:
    """One credential with its user and tenant, as of one revision. Cached; never changed."""

    __slots__ = (
        "account_id",
        "arn",
        "canonical_id",
        "display_name",
        "enabled",
        "expires_at",
        "is_root",
        "key_id",
        "names",
        "own_names",
        "policy",
        "scope",
        "secret",
        "suspended",
        "tenant_id",
        "user_id",
        "user_name",
    )

    def __init__(
        self,
        *,
        key_id: str,
        secret: str,
        enabled: bool,
        expires_at: datetime | None,
        user_id: UUID,
        user_name: str,
        is_root: bool,
        policy: Policy,
        tenant_id: UUID,
        account_id: str,
        canonical_id: str,
        display_name: str,
        suspended: bool,
        scope: Policy | None = None,
        tenant_name: str = "",
    ) -> None:
        self.key_id = key_id
        self.secret = secret
        self.enabled = enabled
        self.expires_at = expires_at
        self.user_id = user_id
        self.user_name = user_name
        self.is_root = is_root
        self.policy = policy
        self.tenant_id = tenant_id
        self.account_id = account_id
        self.canonical_id = canonical_id
        self.display_name = display_name
        self.suspended = suspended
        # A token can do only what both its user and its scope allow.
        self.scope = scope
        self.arn = f"arn:aws:iam::{account_id}:" + ("root" if is_root else f"user/{user_name}")
        # How a bucket policy can name this user; and this user or its whole tenant.
        self.own_names = (EVERYONE, self.arn, self.arn.replace(account_id, tenant_name, 1))
        self.names = (*self.own_names, account_id, canonical_id, f"arn:aws:iam::{tenant_name}:root")

    def __repr__(self) -> str:
        # Never the secret: a Caller may end up in a traceback.
        return f"Caller({self.key_id}, {self.account_id}/{self.user_name})"

    def may_sign(self, now: float) -> bool:
        """Whether the key counts at all at that time (seconds since 1970): enabled, not expired,
        nobody above it suspended.
        """
        return (
            self.enabled
            and not self.suspended
            and (self.expires_at is None or now < self.expires_at.timestamp())
        )


# Background jobs and management commands. No policy restricts it.
SYSTEM = Caller(
    key_id="system:",
    secret="",
    enabled=True,
    expires_at=None,
    user_id=UUID(int=0),
    user_name="system",
    is_root=True,
    policy=Policy([]),
    tenant_id=UUID(int=0),
    account_id="",
    canonical_id="",
    display_name="system",
    suspended=False,
)


def token_credential(token_id: UUID, user_id: UUID) -> str:
    """A token acting as a tenant's user: its own user, or any user for an operator's token."""
    return f"token:{token_id}:{user_id}"


def console_credential(login_id: int, user_id: UUID) -> str:
    """A console user acting as a tenant's user: the linked one, or any user for an operator."""
    return f"console:{login_id}:{user_id}"


def is_access_key(credential: str) -> bool:
    return ":" not in credential
