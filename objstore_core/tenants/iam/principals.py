"""Keeps the principals of bucket policies and trust policies bound to whom they named when saved.

Policies name principals by ARN. When an ARN changes or becomes free, the policies of every tenant
are rewritten in the same transaction. Triggers then raise their revisions and journal them.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import reduce
from operator import or_

from django.db import connection
from django.db.models import Q
from django.dispatch import Signal

from objstore_core.base.errors import ValidationError
from objstore_core.tenants import audit
from objstore_core.tenants.iam.models import IamRole, iam_arn
from objstore_core.tenants.models import AccountUser, Tenant
from objstore_core.tenants.policy import principals
from objstore_core.tenants.policy.statements import EVERYONE

# Appended to the ARN of a deleted principal. No name has a colon, so nobody can take that ARN.
DELETED = ":deleted"
# In the audit log. The change may come from another tenant, whose users are not shown.
ACTOR = "system"

_MAX_CONDITIONS = 20
_WILDCARD = re.compile(r"[*?]")
_ARN = re.compile(r"arn:aws:(?P<service>iam|sts)::(?P<account>[^:]+)(:(?P<resource>.*))?", re.S)

# Sent with `change`, an `ArnChange` or `ArnChanges`, for the packages above that store policies.
arn_changed = Signal()


@dataclass(frozen=True)
class ArnChange:
    """A user or role that has moved or is deleted, or else a tenant that is deleted."""

    tenant: Tenant
    # The last parts of ARNs, such as `user/sales/ann`. Without `new` it is deleted.
    old: str | None = None
    new: str | None = None

    def candidates(self, column: str) -> Q:
        """Selects the rows whose policy may be affected. JSON can hide a name in escapes."""
        has = f"{column}__contains"
        names = Q(**{has: self.tenant.account_id}) | Q(**{has: self.tenant.name})
        if self.old is not None:
            names &= Q(**{has: self.old.rpartition("/")[2]})
        return names | Q(**{has: "\\u"})

    def apply(self, text: str) -> str:
        return principals.rewritten(text, self._rewrite)

    def _rewrite(self, name: str, is_denied: bool) -> str:
        arn = _ARN.fullmatch(name)
        if arn is None or arn["account"] not in (self.tenant.account_id, self.tenant.name):
            return name
        resource = arn["resource"] or ""
        if self.new is not None:
            return iam_arn(arn["account"], self.new) if resource == self.old else name
        if is_denied or name.endswith(DELETED):
            # A Deny keeps the name, so that creating a principal again does not lift it.
            return name
        if self.old is None:
            return name.replace(f"::{self.tenant.name}:", f"::{self.tenant.account_id}:", 1)
        sessions = f"assumed-role/{self.old.rpartition('/')[2]}/"
        is_session = self.old.startswith("role/") and resource.startswith(sessions)
        return name + DELETED if resource == self.old or is_session else name


@dataclass(frozen=True)
class ArnChanges:
    """Changes whose order is unknown. Each is about the principal that had its ARN before all."""

    changes: tuple[ArnChange, ...]

    def __bool__(self) -> bool:
        return bool(self.changes)

    def candidates(self, column: str) -> Q:
        if len(self.changes) > _MAX_CONDITIONS:
            return Q()
        return reduce(or_, (change.candidates(column) for change in self.changes))

    def apply(self, text: str) -> str:
        names = " ".join(principals.names_in(text))
        relevant = [one for one in self.changes if (one.old or "").rpartition("/")[2] in names]

        def rewrite(name: str, is_denied: bool) -> str:
            results = (one._rewrite(name, is_denied) for one in relevant)
            return next((result for result in results if result != name), name)

        return principals.rewritten(text, rewrite)


def rewrite_bucket_policies(changes: ArnChanges) -> None:
    """In a cell that copies the directory. Trust policies arrive there already rewritten."""
    _lock(shared=False)
    arn_changed.send(ArnChange, change=changes)


def follow_move(old_arn: str, entity: AccountUser | IamRole) -> None:
    """Make policies name a renamed or moved user or role by its new ARN."""
    if entity.arn == old_arn:
        return
    if _WILDCARD.search(entity.arn) and not _WILDCARD.search(old_arn):
        raise ValidationError(
            "The new path must not contain * or ?, because no policy could name it.", field="path"
        )
    _apply(ArnChange(entity.tenant, _resource(old_arn), _resource(entity.arn)))


def forget(entity: AccountUser | IamRole) -> None:
    """Keep what policies grant to a deleted user or role from a later one of the same name."""
    _apply(ArnChange(entity.tenant, _resource(entity.arn)))


def forget_tenant(tenant: Tenant) -> None:
    """Make policies name a deleted tenant by its account id, since its name can be taken again."""
    _apply(ArnChange(tenant))


def hold_arns() -> None:
    """Keep all ARNs as they are until the transaction that saves a policy ends."""
    _lock(shared=True)


def find_unknown(text: str, previous: str | None) -> str | None:
    """A principal that names nobody, unless the `previous` policy named it too."""
    added = principals.names_in(text) - (principals.names_in(previous) if previous else set())
    return next((name for name in sorted(added - {EVERYONE}) if not _exists(name)), None)


def names_somebody(name: str) -> bool:
    """Whether a principal exists. Unlike a policy's save, this also looks up a tenant's name."""
    arn = _ARN.fullmatch(name)
    if not _exists(name):
        return False
    return (
        not arn
        or Tenant.objects.filter(Q(account_id=arn["account"]) | Q(name=arn["account"])).exists()
    )


def _exists(name: str) -> bool:
    arn = _ARN.fullmatch(name)
    account = arn["account"] if arn else name.removesuffix(":root")
    resource = arn["resource"] if arn and arn["resource"] else "root"
    kind, _, rest = resource.partition("/")
    is_session = kind in ("assumed-role", "federated-user")
    if "\0" in name or (arn is not None and (arn["service"] == "sts") != is_session):
        return False
    if resource == "root":
        # A tenant's name is not looked up: Ceph, where this form comes from, accepts any.
        is_id = re.fullmatch(r"[0-9]{12}|[0-9a-f]{64}", account) is not None
        return (
            not is_id
            or Tenant.objects.filter(Q(account_id=account) | Q(canonical_id=account)).exists()
        )
    tenants = Tenant.objects.filter(Q(account_id=account) | Q(name=account))
    if kind == "federated-user":
        return tenants.exists()
    roles = IamRole.objects.filter(tenant__in=tenants)
    if kind == "assumed-role":
        role, _, session = rest.partition("/")
        return bool(session) and not name.endswith(DELETED) and roles.filter(name=role).exists()
    rows = (
        roles if kind == "role" else AccountUser.objects.filter(tenant__in=tenants, is_root=False)
    )
    path, _, own_name = f"/{rest}".rpartition("/")
    return rows.filter(path=f"{path}/", name=own_name).exists()


def _resource(arn: str) -> str:
    return arn.split(":", 5)[5]


def _apply(change: ArnChange) -> None:
    _lock(shared=False)
    for role in IamRole.objects.select_related("tenant").filter(change.candidates("trust_policy")):
        text = change.apply(role.trust_policy)
        if text != role.trust_policy:
            IamRole.objects.filter(pk=role.pk).update(trust_policy=text)
            subject = f"{role.tenant.account_id}/{role.name}"
            audit.record(ACTOR, "role.change", subject, tenant_id=role.tenant_id, trust_policy=text)
    arn_changed.send(ArnChange, change=change)


def _lock(*, shared: bool) -> None:
    """One lock for the store, because policies name principals of other tenants."""
    function = "pg_advisory_xact_lock_shared" if shared else "pg_advisory_xact_lock"
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {function}(hashtextextended('iam:principals', 0))")
