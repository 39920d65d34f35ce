"""On whose behalf an IAM service runs, and whether they may."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import wraps
from typing import Any, Concatenate, ParamSpec, TypeVar
from uuid import UUID

from django.db import connection, transaction

from core import clock
from core.errors import AccessDenied
from tenants import audit
from tenants.iam.operations import OPERATIONS, Facts, Keys
from tenants.models import Tenant
from tenants.policy.patterns import Context
from tenants.policy.statements import Decision
from tenants.principal import Caller

P = ParamSpec("P")
T = TypeVar("T")

_NO_FACTS = Facts()
_ROOT = Decision(True, "The caller is the root user.", "owner")
_OUT_OF_SESSION = Decision(False, "The session policy does not allow it.", "session_policy")


@dataclass(frozen=True)
class Actor:
    """Without a `caller` it is an administrator of the tenant, whom no policy restricts."""

    tenant: Tenant
    # Its name in the audit log.
    name: str
    caller: Caller | None = None
    request_keys: Keys = field(default_factory=dict)

    @classmethod
    def of_caller(cls, caller: Caller, request_keys: Keys) -> Actor:
        name = caller.arn if caller.is_role else f"{caller.account_id}/{caller.user_name}"
        return cls(Tenant.objects.get(pk=caller.tenant_id), name, caller, request_keys)

    def context(self, keys: Keys | None = None) -> Context:
        own = self.caller.condition_keys if self.caller else {}
        return context_of({**self.request_keys, **own, **(keys or {})})

    def decide(self, action: str, resource: str, keys: Keys | None = None) -> Decision:
        """What the caller's own policies say."""
        caller, context = self.caller, self.context(keys)
        if caller is None or caller.is_root:
            return _ROOT
        limit = caller.session.policy if caller.session else None
        if limit is not None and not limit.decide(action, resource, context).allowed:
            return _OUT_OF_SESSION
        return caller.iam_policy.decide(action, resource, context)

    def require(self, operation: str, resource: str = "*", facts: Facts = _NO_FACTS) -> None:
        """Raise unless it may call the IAM operation, such as `CreateUser`."""
        caller = self.caller
        if caller is None:
            return
        if caller.session is not None and not caller.is_role:
            raise AccessDenied("Credentials from GetSessionToken cannot call IAM.")
        row = OPERATIONS[operation]
        keys = {**row.condition_keys(facts), "aws:resourceaccount": [self.tenant.account_id]}
        for action in row.actions(facts):
            if not self.decide(action, resource, keys).allowed:
                raise AccessDenied(f"{caller.arn} is not authorized to perform {action}.")

    def record(self, action: str, entity: Any, /, **detail: Any) -> None:
        """Add an audit entry such as `role.create`."""
        subject = f"{self.tenant.account_id}/{entity.name}"
        kind = entity.KIND.replace("-", "_")
        audit.record(self.name, f"{kind}.{action}", subject, tenant_id=self.tenant.id, **detail)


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
