"""Setting the quotas and rate limits of tenants, buckets and access keys. None is no limit."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Model

from objstore_core.base.errors import InvalidArgument
from objstore_core.base.settings import values
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_core.tenants.models import AccessKey, Tenant

Changes = Mapping[str, int | None]

# The least and the greatest value of each limit.
RANGES = {
    "quota_bytes": (0, 1 << 60),
    "quota_objects": (0, 10**15),
    "rate_limit": (1, 10**7),
}
_NO_LIMIT = ("", "none", "off", "unlimited")
_COUNT = re.compile(r"[0-9]{1,20}|[0-9]{1,3}([,_ ][0-9]{3}){1,6}")


def parse(name: str, text: str) -> int | None:
    """A limit as people type it: `10GiB`, `1,000,000`, `100/s` or `none`."""
    text = text.strip().lower()
    if text in _NO_LIMIT:
        return None
    if name == "quota_bytes":
        try:
            return _checked(name, values.size(text))
        except ValueError:
            raise InvalidArgument("Give a size such as 10GiB, or none.", field=name) from None
    text = text.removesuffix("/s") if name == "rate_limit" else text
    if not _COUNT.fullmatch(text):
        raise InvalidArgument("Give a whole number, or none.", field=name)
    return _checked(name, int(re.sub(r"\D", "", text)))


def size_text(size_bytes: int) -> str:
    """The shortest exact form that `parse` reads."""
    for power, unit in reversed(list(enumerate("KMGTP", start=1))):
        if size_bytes and size_bytes % 1024**power == 0:
            return f"{size_bytes // 1024**power} {unit}iB"
    return str(size_bytes)


def describe(row: Model) -> dict[str, Any]:
    """The limits of a tenant, bucket or key, and what counts against its quotas."""
    shown = {name: getattr(row, name) for name in RANGES if hasattr(row, name)}
    if "quota_bytes" in shown:
        used = statements.rows("SELECT * FROM quota_usage(%s, %s)", row._meta.db_table, row.pk)
        shown["used_bytes"], shown["used_objects"] = used[0]
    return shown


@transaction.atomic
def set_for_tenant(tenant: Tenant, changes: Changes, actor: str) -> None:
    if changes.keys() - {"rate_limit"}:
        statements.rows("SELECT hold_tenant_buckets(%s)", tenant.id)
    save(tenant, changes, actor, "tenant.limits", tenant.account_id, tenant.id)


@transaction.atomic
def set_for_key(key: AccessKey, changes: Changes, actor: str) -> None:
    save(key, changes, actor, "key.limits", key.id, key.user.tenant_id)


def save(
    row: Model, changes: Changes, actor: str, action: str, subject: str, tenant_id: UUID
) -> None:
    """Store and audit the changes, in the caller's transaction."""
    if not changes:
        return
    for name, value in changes.items():
        setattr(row, name, None if value is None else _checked(name, value))
    row.save(update_fields=list(changes))
    audit.record(actor, action, subject, tenant_id=tenant_id, **changes)


def _checked(name: str, value: int) -> int:
    least, most = RANGES[name]
    if not least <= value <= most:
        raise InvalidArgument(f"The limit must be from {least} to {most:,}.", field=name)
    return value
