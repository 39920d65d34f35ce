"""On whose behalf an IAM service runs, and whether they may."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property, wraps
from typing import Any, Concatenate, ParamSpec, TypeVar
from uuid import UUID

from django.db import connection, transaction

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied
from objstore_core.tenants import audit
from objstore_core.tenants.callers import caller_for
from objstore_core.tenants.iam.operations import OPERATIONS, Facts, Keys
from objstore_core.tenants.models import AccountUser, Tenant
from objstore_core.tenants.policy.patterns import Context
from objstore_core.tenants.policy.statements import Decision
from objstore_core.tenants.principal import MFA_TIME, Caller, mfa_keys

P = ParamSpec("P")
T = TypeVar("T")

_NO_FACTS = Facts()
_ROOT = Decision(True, "The caller is the root user.", "owner")
_OUT_OF_SESSION = Decision(False, "The session policy does not allow it.", "session_policy")


@dataclass(frozen=True)
class Actor:
    """Without a `caller` it is an administrator of the tenant, who needs no Allow."""

    tenant: Tenant
    # Its name in the audit log.
    name: str
    caller: Caller | None = None
    request_keys: Keys = field(default_factory=dict)
    # The user whose Deny statements restrict an administrator.
    restricted: AccountUser | None = None
    # The caller has the right to one of MinIO's admin calls, so that only a Deny restricts it.
    is_administrator: bool = False

    @classmethod
    def of_caller(cls, caller: Caller, request_keys: Keys) -> Actor:
        name = caller.arn if caller.is_role else f"{caller.account_id}/{caller.user_name}"
        return cls(Tenant.objects.get(pk=caller.tenant_id), name, caller, request_keys)

    @cached_property
    def _principal(self) -> Caller | None:
        """Read at the first check: under a change's lock, and before it edits any policy."""
        if self.restricted is None:
            return self.caller
        user = AccountUser.objects.select_related("tenant").filter(pk=self.restricted.pk).first()
        if user is None:
            raise AccessDenied("The user has been deleted.")
        return caller_for(user)

    def context(self, keys: Keys | None = None) -> Context:
        own = self._principal.condition_keys if self._principal else {}
        return context_of(
            {**self.request_keys, **own, **mfa_keys(self.request_keys), **(keys or {})}
        )

    def decide(self, action: str, resource: str, keys: Keys | None = None) -> Decision:
        """What the caller's own policies say."""
        caller, context = self._principal, self.context(keys)
        if caller is None or caller.is_root:
            return _ROOT
        for limit in caller.limits:
            decision = limit.decide(action, resource, context)
            if decision.is_explicit_deny if self.is_administrator else not decision.allowed:
                return _OUT_OF_SESSION
        return caller.iam_policy.decide(action, resource, context)

    def require(self, operation: str, resource: str = "*", facts: Facts = _NO_FACTS) -> None:
        """Raise unless it may call the IAM operation, such as `CreateUser`."""
        caller = self._principal
        if caller is None:
            return
        session = caller.session
        has_mfa = session is not None and MFA_TIME in session.claims and session.policy is None
        if session is not None and not (caller.is_role or has_mfa or self.is_administrator):
            raise AccessDenied("Credentials from GetSessionToken cannot call IAM without MFA.")
        if caller.key_policy is not None and not self.is_administrator:
            raise AccessDenied("The service account's policy does not allow this call.")
        needs_allow = not (self.restricted or self.is_administrator)
        row = OPERATIONS[operation]
        keys = {**row.condition_keys(facts), "aws:resourceaccount": [self.tenant.account_id]}
        for action in row.actions(facts):
            decision = self.decide(action, resource, keys)
            if not decision.allowed if needs_allow else decision.is_explicit_deny:
                error = AccessDenied(f"{caller.arn} is not authorized to perform {action}.")
                error.denial = decision.describe(action, resource, caller=caller.describe())
                raise error

    def may_be_denied(self, operations: Iterable[str]) -> bool:
        """Whether a Deny names one of the operations, for whatever resource and condition."""
        caller = self._principal
        return caller is not None and any(
            not statement.decision.allowed
            for operation in operations
            for action in OPERATIONS[operation].actions(_NO_FACTS)
            for statement in caller.iam_policy.statements_for(action)
        )

    def record(self, action: str, entity: Any, /, **detail: Any) -> None:
        """Add an audit entry such as `role.create`."""
        subject = f"{self.tenant.account_id}/{entity.name}"
        kind = entity.KIND.replace("-", "_")
        audit.record(self.name, f"{kind}.{action}", subject, tenant_id=self.tenant.id, **detail)


def connection_keys(peer: str, is_secure: bool, headers: Mapping[str, str]) -> Keys:
    """The condition keys of a request's connection. `headers` has lower-case names."""
    values = {
        "aws:sourceip": peer,
        "aws:securetransport": "true" if is_secure else "false",
        "aws:useragent": headers.get("user-agent"),
        "aws:referer": headers.get("referer"),
        "aws:requestedregion": config().s3.region,
        "aws:viaawsservice": "false",
    }
    return {key: [value] for key, value in values.items() if value}


def context_of(keys: Keys) -> Context:
    now = clock.now()
    known = {
        "aws:currenttime": (now.isoformat(),),
        "aws:epochtime": (str(int(now.timestamp())),),
        **keys,
    }
    return lambda key: known.get(key, ())


def lock_tenant(tenant_id: UUID, *, shared: bool = False) -> None:
    """Serialize a tenant's IAM changes until the transaction ends.

    This keeps limits and attachments consistent, and lets a change find every caller that it
    affects. Issuing a session takes the lock in shared mode.
    """
    function = "pg_advisory_xact_lock_shared" if shared else "pg_advisory_xact_lock"
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {function}(hashtextextended(%s, 0))", [f"iam:{tenant_id}"])


def change(service: Callable[Concatenate[Actor, P], T]) -> Callable[Concatenate[Actor, P], T]:
    """Run a service in one transaction, under its tenant's lock."""

    @wraps(service)
    def locked(actor: Actor, /, *args: P.args, **kwargs: P.kwargs) -> T:
        with transaction.atomic():
            lock_tenant(actor.tenant.id)
            return service(actor, *args, **kwargs)

    return locked
