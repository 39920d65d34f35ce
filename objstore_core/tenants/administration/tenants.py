"""Creating, changing and deleting tenants."""

from __future__ import annotations

from typing import Any

from django.db import IntegrityError, transaction
from django.db.models import ProtectedError

from objstore_core.base.config import config
from objstore_core.base.errors import (
    DeleteConflict,
    EntityAlreadyExists,
)
from objstore_core.tenants import accounts, audit
from objstore_core.tenants.administration import logins
from objstore_core.tenants.iam import principals
from objstore_core.tenants.models import AccessKey, ConsoleAccount, Role, Tenant
from objstore_core.tenants.roles import Identity


@transaction.atomic
def create(
    by: Identity,
    name: str,
    email: str | None = None,
    display_name: str | None = None,
    access_key: str | None = None,
    secret_key: str | None = None,
) -> accounts.Created:
    by.require(Role.OPERATOR)
    created = accounts.create_tenant(
        name,
        email,
        by.actor,
        display_name=display_name,
        access_key=access_key,
        secret_key=secret_key,
    )
    if expires_at := by.limit_expiry(None):
        AccessKey.objects.filter(pk=created.access_key).update(expires_at=expires_at)
    return created


@transaction.atomic
def update(by: Identity, name: str, **changes: Any) -> Tenant:
    """Set any of `display_name`, `email` and `suspended`."""
    by.require(Role.OPERATOR)
    assert changes.keys() <= {"display_name", "email", "suspended"}
    tenant = accounts.find_tenant(name)
    accounts.check_display_name(changes.get("display_name", ""))
    if changes.get("email") is not None:
        accounts.check_email(changes["email"])
    try:
        if Tenant.objects.filter(pk=tenant.pk).update(**changes):
            audit.record(
                by.actor, "tenant.change", tenant.account_id, tenant_id=tenant.id, **changes
            )
    except IntegrityError:
        raise EntityAlreadyExists("Another tenant uses this address.", field="email") from None
    tenant.refresh_from_db()
    return tenant


@transaction.atomic
def delete(by: Identity, name: str) -> None:
    """Delete a tenant that has no buckets, with its users and their credentials."""
    by.require(Role.OPERATOR)
    tenant = Tenant.objects.select_for_update().get(pk=accounts.find_tenant(name).pk)
    if tenant.name == config().cluster.tenant or (by.user and by.user.tenant == tenant):
        raise DeleteConflict("The first tenant and the caller's own cannot be deleted.")
    principals.forget_tenant(tenant)
    for account in ConsoleAccount.objects.filter(user__tenant=tenant):
        logins.delete(by, account.pk)
    tenant.users.all().delete()
    try:
        tenant.delete()
    except ProtectedError:
        raise DeleteConflict("Delete the tenant's buckets first.") from None
    audit.record(by.actor, "tenant.delete", tenant.account_id, name=tenant.name)
