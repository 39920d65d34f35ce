"""Keeps this cell's bucket policies bound to the users, roles and tenants that they name.

The directory rewrites its own policies when an ARN changes or becomes free. Any other cell finds
those changes by comparing what each id was called with what it is called now.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from django.db.models import Q

from objstore_core.tenants.iam import principals
from objstore_core.tenants.iam.models import IamRole
from objstore_core.tenants.iam.principals import ArnChange, ArnChanges
from objstore_core.tenants.models import AccountUser, Tenant
from objstore_core.tenants.policy.principals import names_in

# By table and id: the tenant's name, its account id, and the ARN's last part, which a tenant lacks.
Names = dict[str, dict[str, tuple[str, str, str | None]]]

_KINDS: dict[str, tuple[str, Any]] = {
    "account_user": ("user", AccountUser.objects.filter(is_root=False)),
    "iam_role": ("role", IamRole.objects.all()),
}
_TENANT = "tenant"
_TABLES = (*_KINDS, _TENANT)


@contextmanager
def following(
    rows: Mapping[str, Sequence[Mapping[str, Any]]], gone: Mapping[str, Sequence[object]]
) -> Iterator[None]:
    """Surrounds applying these changes of the directory, in their transaction."""
    touched = {
        table: Q(pk__in=[*(row["id"] for row in rows.get(table, ())), *gone.get(table, ())])
        for table in _TABLES
    }
    before = _names(touched)
    yield
    if changes := _changes_since(before):
        principals.rewrite_bucket_policies(changes)


def bindings_of(policy: str) -> Names:
    """Whom a policy may mean in this cell. Call `hold_arns` before reading the policy."""
    words = {word for name in names_in(policy) for word in re.split("[:/]", name)}
    words = {word for word in words if word.isprintable()}
    tenants = Tenant.objects.filter(Q(name__in=words) | Q(account_id__in=words))
    named = Q(tenant__in=tenants, name__in=words)
    return _names(dict.fromkeys(_KINDS, named) | {_TENANT: Q(pk__in=tenants)})


def translate(policy: str, bindings: Names) -> str:
    """Another cell's policy, for a cell whose copy of the identities may be newer or older."""
    return _changes_since(bindings).apply(policy)


def _changes_since(before: Names) -> ArnChanges:
    now = _names({table: Q(pk__in=list(before[table])) for table in _TABLES})
    changes = []
    for table in _TABLES:
        for id_, (name, account_id, old) in before[table].items():
            tenant, present = Tenant(name=name, account_id=account_id), now[table].get(id_)
            if present is None:
                changes.append(ArnChange(tenant, old))
            elif table == _TENANT and present[0] != name:  # deleted, but it owns something here
                changes.append(ArnChange(tenant))
            elif present[2] != old:
                changes.append(ArnChange(tenant, old, present[2]))
    return ArnChanges(tuple(changes))


def _names(wanted: Mapping[str, Q]) -> Names:
    tenants = Tenant.objects.filter(wanted[_TENANT]).values_list("id", "name", "account_id")
    found: Names = {_TENANT: {str(id_): (name, account, None) for id_, name, account in tenants}}
    for table, (kind, entities) in _KINDS.items():
        columns = ("id", "tenant__name", "tenant__account_id", "path", "name")
        found[table] = {
            str(id_): (tenant, account, f"{kind}{path}{name}")
            for id_, tenant, account, path, name in entities.filter(wanted[table]).values_list(
                *columns
            )
        }
    return found
