"""Buckets as Swift containers: the name map, ACL grantees, account metadata and temporary URL keys.

A container's name is its bucket's `container_name`, or else the bucket's own name.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from uuid import UUID

from django.db.models import Q

from buckets.configuration.acl import MAX_GRANTS
from buckets.configuration.container import MAX_NAME_BYTES, Grantees, check_metadata
from buckets.models import AccountMetadata, TempUrlKey
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.names import is_bucket_name, random_hex
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants.models import AccessKey, AccountUser, Tenant
from objstore_core.tenants.principal import Caller

# The metadata names of the two keys, by slot.
TEMP_URL_KEYS = {"temp-url-key": 1, "temp-url-key-2": 2}

_REFERRER_PREFIXES = (".r", ".ref", ".referer", ".referrer")


def check_name(name: str) -> None:
    size = len(name.encode())
    if size > MAX_NAME_BYTES:
        raise InvalidArgument(f"Container name length of {size} longer than {MAX_NAME_BYTES}")
    if not name or "/" in name or "\0" in name:
        raise InvalidArgument("A container name cannot be empty, or contain a slash or NUL.")


def generated_bucket_name(container: str) -> str:
    """It starts like the container's name, so that a policy for `project-*` covers it."""
    stem = re.sub("[^a-z0-9]+", "-", container.lower())[:54].strip("-")
    name = f"{stem}-{random_hex(8)}"
    return name if is_bucket_name(name) else f"container-{random_hex(16)}"


def parse_acl(text: str, *, is_write: bool) -> Grantees:
    """Read an ACL header, and bind its names to the tenants and users that have them now."""
    elements = [element.strip() for element in text.split(",") if element.strip()]
    if len(elements) > MAX_GRANTS:
        raise InvalidArgument(f"An ACL has at most {MAX_GRANTS} elements.")
    tenants, users, referrers = [], {}, []
    for element in elements:
        first, _, second = (part.strip() for part in element.partition(":"))
        if element.startswith(".") and is_write:
            raise InvalidArgument(f"Referrers not allowed in write ACL: {element}")
        if first in _REFERRER_PREFIXES:
            referrers.append(_referrer(second))
        elif element == ".rlistings":
            continue
        elif second in ("", "*") and (tenant := _tenant(first)):
            tenants.append(tenant.canonical_id)
        elif user := _user(first, second):
            users[str(user.id)] = user.tenant.canonical_id
        else:
            raise InvalidArgument(
                f"The ACL names nobody: {element}. Use TENANT, TENANT:USER, an access key id,"
                " .r:HOST or .rlistings."
            )
    return Grantees(
        text=",".join(elements),
        tenants=tenants,
        users=users,
        referrers=referrers,
        allows_public_listing=".rlistings" in elements,
    )


def merged(stored: Mapping[str, str], changes: Mapping[str, str]) -> dict[str, str]:
    """Metadata after a POST, in which an empty value removes a name. Keys are stored apart."""
    check_metadata({name: value for name, value in changes.items() if value})
    items = {**stored, **changes}
    kept = {name: value for name, value in items.items() if value and name not in TEMP_URL_KEYS}
    check_metadata(kept)
    return kept


def account_metadata(tenant_id: UUID) -> dict[str, str]:
    row = AccountMetadata.objects.filter(tenant_id=tenant_id).first()
    return {} if row is None else dict(row.items)


def change_account_metadata(tenant_id: UUID, changes: Mapping[str, str]) -> None:
    """In a transaction, which then holds the account's row lock."""
    row, _ = AccountMetadata.objects.select_for_update().get_or_create(tenant_id=tenant_id)
    row.items = merged(row.items, changes)
    row.save()


def change_keys(
    tenant_id: UUID, bucket_id: UUID | None, changes: Mapping[str, str], caller: Caller
) -> None:
    """Set or remove the temporary URL keys among the changes. Their URLs will act as `caller`."""
    for name in changes.keys() & TEMP_URL_KEYS.keys():
        place = {"tenant_id": tenant_id, "bucket_id": bucket_id, "slot": TEMP_URL_KEYS[name]}
        if not TempUrlKey.objects.filter(**place).delete()[0]:
            statements.rows("SELECT verify_temp_url_keys(%s)", tenant_id)
        if changes[name]:
            row = TempUrlKey(**place, access_key_id=caller.key_id, user_id=caller.user_id)
            row.secret = seal_key(row.id, changes[name].encode("latin-1"))
            row.save()


def seal_key(key_id: UUID, secret: bytes) -> bytes:
    return sealed_column(TempUrlKey, "secret").seal(secret, key_id)


def open_key(key_id: UUID, sealed: bytes) -> bytes:
    return sealed_column(TempUrlKey, "secret").open(sealed, key_id)


def visible_keys(tenant_id: UUID, bucket_id: UUID | None, caller: Caller | None) -> dict[str, str]:
    """Whoever knows a key can act as the user who set it, so only that user and root see it."""
    if caller is None:
        return {}
    rows = TempUrlKey.objects.filter(Q(tenant_id=tenant_id, bucket_id=bucket_id))
    mine = Q(access_key__user__tenant_id=caller.tenant_id)
    if not caller.is_root:
        mine &= Q(user_id=caller.user_id)
    if caller.key_policy is not None:  # the user's other keys may have more rights
        mine &= Q(access_key_id=caller.key_id)
    names = {slot: name for name, slot in TEMP_URL_KEYS.items()}
    return {
        names[row.slot]: open_key(row.id, bytes(row.secret)).decode("latin-1")
        for row in rows.filter(mine)
    }


def _referrer(pattern: str) -> str:
    sign = "-" if pattern.startswith("-") else ""
    host = pattern.removeprefix("-").strip().lower()
    if host != "*":
        host = host.removeprefix("*")
    if host in ("", "."):
        raise InvalidArgument("No host/domain value after referrer designation in referrer ACL")
    return sign + host


def _tenant(name: str) -> Tenant | None:
    names = (name, name.removeprefix("AUTH_"))
    tenants = Tenant.objects
    return tenants.filter(account_id__in=names).first() or tenants.filter(name=name).first()


def _user(tenant_name: str, name: str) -> AccountUser | None:
    """`TENANT:USER`, or an access key id with or without a prefix, as it is given to log in."""
    tenant = _tenant(tenant_name) if name else None
    if tenant is not None and (user := tenant.users.filter(name=name).first()):
        return user
    key = AccessKey.objects.filter(id=name or tenant_name).first()
    if key is None or tenant not in (None, key.user.tenant):
        return None
    return key.user
