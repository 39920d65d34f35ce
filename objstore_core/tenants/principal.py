"""Who makes a request: an access key, an API token, a console user or the system.

An anonymous request has no caller. Each caller has a credential id, by which look-ups find it and
commits check it again: the id of an access key, or one made by `token_credential`,
`console_credential` or `signing_credential`. Those have prefixes that an access key's id cannot.
"""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import InvalidToken
from objstore_core.tenants.policy.login_keys import FOLDER_NAME, LOGIN_NAME
from objstore_core.tenants.policy.statements import EVERYONE, Policy
from objstore_core.tenants.policy.tags import tag_keys

RESERVED_PREFIXES = ("console:", "role:", "session:", "system:", "token:", "user:")
# See `objstore_core.tenants.table_credentials`.
TABLE_CREDENTIAL = "session:table:"
# The claim of a session that began with an MFA code: when that was, in Unix time.
MFA_TIME = "objstore:multifactorauthtime"


@dataclass(frozen=True, kw_only=True, slots=True)
class Session:
    """What temporary credentials add to a caller."""

    access_key: str
    token_digest: str
    # The name of a role's session; None for credentials from GetSessionToken.
    name: str | None
    issued_at: datetime
    # The session can do only what both this and its role allow.
    policy: Policy | None
    claims: Mapping[str, Sequence[str]]
    # It came from a log-in at an identity source, without a policy that narrows it.
    is_full_login: bool = False


class TableScope(NamedTuple):
    """What credentials from the Iceberg catalog are confined to."""

    bucket_id: str
    # The levels of the table's name, joined by slashes.
    name: str
    prefixes: Sequence[str]
    is_writable: bool


class RateLimit(NamedTuple):
    """The requests per second of the tenant, key or bucket (`scope`) with that id."""

    scope: str
    name: str
    rate: float


class Caller:
    """One credential with its user and tenant, as of one revision. Cached; never changed."""

    __slots__ = (
        "account_id",
        "arn",
        "canonical_id",
        "condition_keys",
        "display_name",
        "enabled",
        "expires_at",
        "has_full_policy",
        "has_root_user",
        "iam_policy",
        "is_root",
        "is_unrestricted",
        "key_id",
        "key_policy",
        "names",
        "own_names",
        "policy",
        "rate_limits",
        "scope",
        "secret",
        "session",
        "suspended",
        "table",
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
        path: str = "/",
        tags: Mapping[str, str] | None = None,
        iam_policy: Policy | None = None,
        session: Session | None = None,
        rate_limits: tuple[RateLimit, ...] = (),
        key_policy: Policy | None = None,
        person_keys: Mapping[str, Sequence[str]] | None = None,
    ) -> None:
        self.key_id = key_id
        self.secret = secret
        self.enabled = enabled
        self.expires_at = expires_at
        self.user_id = user_id
        self.user_name = user_name
        self.has_root_user = is_root
        # A service account of the root that has a policy is named like the root, but lacks its
        # exemptions.
        self.is_root = is_root and key_policy is None
        self.policy = policy
        self.tenant_id = tenant_id
        self.account_id = account_id
        self.canonical_id = canonical_id
        self.display_name = display_name
        self.suspended = suspended
        # A token can do only what both its user and its scope allow.
        self.scope = scope
        # `policy` decides about S3, and this about IAM and STS.
        self.iam_policy = iam_policy or Policy([])
        self.session = session
        self.rate_limits = rate_limits
        # A service account, and a session from it, can do only what this allows too.
        self.key_policy = key_policy
        # For a table's credentials: their scope, and the caller whose policies decide within it.
        self.table: tuple[TableScope, Caller] | None = None
        # The root, with a credential that nothing limits.
        self.is_unrestricted = self.is_root and enabled and not (suspended or scope or session)
        # The credential may do all that `policy` allows.
        self.has_full_policy = enabled and not (suspended or scope or self.limits)
        # For a role's session, `user_id` and `user_name` are those of the role.
        kind = "role" if self.is_role else "user"
        self.arn = f"arn:aws:iam::{account_id}:" + ("root" if is_root else kind + path + user_name)
        self.condition_keys = _condition_keys(self, tags or {}, person_keys or {})
        arns = [self.arn]
        if session is not None and self.is_role:
            self.arn = f"arn:aws:sts::{account_id}:assumed-role/{user_name}/{session.name}"
            arns.append(self.arn)
        # How a bucket policy can name this user; and this user or its whole tenant.
        self.own_names = (EVERYONE, *arns, *(a.replace(account_id, tenant_name, 1) for a in arns))
        self.names = (*self.own_names, account_id, canonical_id, f"arn:aws:iam::{tenant_name}:root")

    def __repr__(self) -> str:
        # Never the secret: a Caller may end up in a traceback.
        return f"Caller({self.key_id}, {self.account_id}/{self.user_name})"

    def describe(self) -> dict[str, object]:
        """Who it is, as JSON values."""
        kind = "role" if self.is_role else "user"
        return {
            "kind": kind,
            "id": str(self.user_id),
            "name": self.user_name,
            "is_root": self.has_root_user,
            "tenant_id": str(self.tenant_id),
        }

    @property
    def limits(self) -> list[Policy]:
        """The policies of the key and of the session. Each must allow what the caller does."""
        policies = (self.key_policy, self.session.policy if self.session else None)
        return [policy for policy in policies if policy is not None]

    @property
    def is_role(self) -> bool:
        return self.session is not None and self.session.name is not None


class _Age(Sequence[str]):
    """The seconds since a time, as the only value of a condition key of a cached caller."""

    def __init__(self, since: str) -> None:
        self._since = int(since)

    def __len__(self) -> int:
        return 1

    def __getitem__(self, index: Any) -> Any:
        return (str(max(0, int(clock.timestamp()) - self._since)),)[index]


def mfa_keys(claims: Mapping[str, Sequence[str]]) -> dict[str, Sequence[str]]:
    """The condition keys that follow from `MFA_TIME`, if that is among the claims."""
    if MFA_TIME not in claims:
        return {}
    age = _Age(claims[MFA_TIME][0])
    return {"aws:multifactorauthpresent": ("true",), "aws:multifactorauthage": age}


def _condition_keys(
    caller: Caller, tags: Mapping[str, str], person_keys: Mapping[str, Sequence[str]]
) -> dict[str, Sequence[str]]:
    """The condition keys that depend on the caller alone."""
    kind, user_id, session = "User", str(caller.user_id), caller.session
    if caller.has_root_user:
        kind, user_id = "Account", caller.account_id
    elif session is not None and caller.is_role:
        kind, user_id = "AssumedRole", f"{user_id}:{session.name}"
    keys: dict[str, Sequence[str]] = {
        "aws:principalaccount": (caller.account_id,),
        "aws:principalarn": (caller.arn,),
        "aws:principalisawsservice": ("false",),
        "aws:principaltype": (kind,),
        "aws:userid": (user_id,),
        "aws:username": (caller.user_name,) if kind == "User" else (),
        "sts:authentication": ("true" if session else "false",),
        **tag_keys("aws:principaltag", tags),
    }
    keys |= {LOGIN_NAME: keys["aws:username"], FOLDER_NAME: keys["aws:username"], **person_keys}
    if session is not None:
        keys |= session.claims
        keys |= {"aws:multifactorauthpresent": ("false",), **mfa_keys(session.claims)}
        keys["aws:tokenissuetime"] = (session.issued_at.isoformat(),)
    return keys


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


def ssh_credential(key_id: UUID, user_id: UUID) -> str:
    """An SSH key acting as its user. Earlier releases reserve this prefix, and refuse the rest."""
    return f"token:ssh-{key_id}:{user_id}"


def console_credential(login_id: int, user_id: UUID) -> str:
    """A console user acting as a tenant's user: the linked one, or any user for an operator."""
    return f"console:{login_id}:{user_id}"


def is_access_key(credential: str) -> bool:
    return ":" not in credential or not credential.startswith(RESERVED_PREFIXES)


def signing_credential(access_key: str, security_token: str | None) -> str:
    """The credential that a signature names: with a security token, a temporary one."""
    if security_token and security_token.startswith(TABLE_CREDENTIAL):
        return security_token
    return f"session:{access_key}" if security_token else access_key


def digest_of_token(security_token: str) -> str:
    return hashlib.sha256(security_token.encode(errors="replace")).hexdigest()


def check_security_token(caller: Caller | None, token: str | None) -> None:
    """Raise `InvalidToken` unless temporary credentials, and only they, come with their token."""
    session = caller.session if caller else None
    if session is None and not token:
        return
    if session is None or not hmac.compare_digest(
        session.token_digest, digest_of_token(token or "")
    ):
        raise InvalidToken()
