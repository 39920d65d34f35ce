"""Access keys: issuing, listing, rotating, disabling, deleting them.

Promise: a secret is told once, when its key is issued; the database holds it sealed. A key that was
disabled, deleted or has expired is refused from the next request on.
"""

from __future__ import annotations

import re
import secrets
import string
from datetime import datetime, timedelta

from django.db import IntegrityError, transaction

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import EntityAlreadyExists, NoSuchEntity, ValidationError
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import audit, key_logins
from objstore_core.tenants.iam.models import IamSession, ServiceAccount
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import AccessKey, AccountUser, Audit, KeyUse
from objstore_core.tenants.principal import is_access_key
from objstore_core.tenants.values import Issued, KeyView

# Base 32 as AWS writes it: nothing that looks like something else.
_ID_ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
_SECRET_ALPHABET = string.ascii_letters + string.digits
_ID = re.compile(r"[A-Za-z0-9._+=@-]{3,128}")
# The ids of temporary credentials, and the names that logs give to requests without a key.
_RESERVED_ID = re.compile(r"ASIA[A-Z2-7]{16}|anonymous|system")
ROTATE = "key.rotate"
MAX_NAME_LENGTH = 64
_MIN_SECRET, _MAX_SECRET = 8, 128


def add_key(
    user: AccountUser,
    *,
    key_id: str | None = None,
    secret: str | None = None,
    expires_at: datetime | None = None,
    name: str = "",
) -> Issued:
    """Give `user` a new key, inside the caller's transaction. A missing id or secret is generated.

    Ids are unique in the whole store. `EntityAlreadyExists` does not say whose a taken one is.
    """
    key_id = key_id or "OS" + _random(_ID_ALPHABET, 18)
    secret = secret or _random(_SECRET_ALPHABET, 40)
    if user.is_root and key_id == config().cluster.access_key:
        _check_configured_id(key_id)
    elif not _ID.fullmatch(key_id):
        raise ValidationError(
            "An access key id must be 3 to 128 letters, digits or . _ + = @ - characters."
        )
    if _RESERVED_ID.fullmatch(key_id) or not is_access_key(key_id):
        raise ValidationError(f"The access key id {key_id} is reserved. Choose another.")
    _check_name(name)
    sealed = _sealed(secret, key_id)
    try:
        with transaction.atomic():
            AccessKey.objects.create(
                id=key_id, user=user, secret=sealed, expires_at=expires_at, name=name
            )
    except IntegrityError:
        raise EntityAlreadyExists(f"There is already an access key {key_id}.") from None
    # A session issued while an earlier key of this id was being deleted must not come back.
    IamSession.objects.filter(source_key_id=key_id).delete()
    key_logins.end_sessions(user, key_id)
    # An earlier release leaves these rows behind when it deletes a key.
    KeyUse.objects.filter(key_id=key_id).delete()
    ServiceAccount.objects.filter(key_id=key_id).delete()
    return Issued(
        access_key=key_id,
        secret_key=secret,
        user=user.name,
        tenant=user.tenant.name,
        expires_at=expires_at,
    )


def issue_key(
    user: AccountUser,
    actor: str = "",
    *,
    expires_at: datetime | None = None,
    key_id: str | None = None,
    secret: str | None = None,
    name: str = "",
) -> Issued:
    """Give `user` one more key. `key_id` and `secret` are as for `add_key`."""
    with transaction.atomic():
        issued = add_key(user, key_id=key_id, secret=secret, expires_at=expires_at, name=name)
        audit.record(
            actor, "key.create", issued.access_key, tenant_id=user.tenant_id, user=str(user)
        )
    return issued


def ensure(
    user: AccountUser, actor: str = "", *, key_id: str | None = None, secret: str | None = None
) -> Issued:
    """The user's key of that id, made where there is none, with that secret if one is given."""
    with transaction.atomic():
        key = AccessKey.objects.filter(pk=key_id, user=user).first()
        if key is None:
            issued = add_key(user, key_id=key_id, secret=secret)
            audit.record(
                actor, "key.create", issued.access_key, tenant_id=user.tenant_id, user=str(user)
            )
            return issued
        kept = keyring().open(bytes(key.secret), key.id)
        if secret and secret != kept:
            key.secret = _sealed(secret, key.id)
            key.save(update_fields=["secret"])
            IamSession.objects.filter(source_key=key).delete()
            key_logins.end_sessions(user, key.id)
            audit.record(actor, "key.replace_secret", key.id, tenant_id=user.tenant_id)
    return Issued(
        access_key=key.id,
        secret_key=secret or kept,
        user=user.name,
        tenant=user.tenant.name,
        expires_at=key.expires_at,
    )


def present(user: AccountUser, key_id: str) -> Issued | None:
    """What a key of the user has become by rotation, with its secret; None unless that is served.

    For whoever was told the key itself, and nobody else.
    """
    while rotated := Audit.objects.filter(action=ROTATE, subject=key_id).last():
        key_id = rotated.detail["successor"]
    served = AccessKey.objects.filter(user=user, enabled=True).exclude(expires_at__lte=clock.now())
    key = served.filter(pk=key_id).first()
    if key is None:
        return None
    return Issued(
        access_key=key.id,
        secret_key=keyring().open(bytes(key.secret), key.id),
        user=user.name,
        tenant=user.tenant.name,
        expires_at=key.expires_at,
    )


def rotate(key_id: str, actor: str = "", *, now: datetime, keep_s: float = 0) -> Issued:
    """Issue a successor with the same name, expiry, rate limit and service account policy.

    The old key is disabled, at once or when `keep_s` seconds have passed.
    """
    with transaction.atomic():
        old = find_key(key_id)
        if old.expires_at is not None and old.expires_at <= now:
            raise ValidationError(f"The key {key_id} has expired. Create a new key instead.")
        issued = add_key(old.user, expires_at=old.expires_at, name=old.name)
        if old.rate_limit is not None:
            AccessKey.objects.filter(pk=issued.access_key).update(rate_limit=old.rate_limit)
        if account := ServiceAccount.objects.filter(key=old).first():
            account.key_id = issued.access_key
            account.save(force_insert=True)
        if keep_s > 0:
            until = now + timedelta(seconds=keep_s)
            old.expires_at = until if old.expires_at is None else min(old.expires_at, until)
        else:
            old.enabled = False
        old.save(update_fields=["enabled", "expires_at"])
        audit.record(
            actor,
            ROTATE,
            key_id,
            tenant_id=old.user.tenant_id,
            successor=issued.access_key,
            keep_s=keep_s,
        )
    return issued


def enable(key_id: str, actor: str = "", *, enabled: bool = True) -> KeyView:
    """Enable or disable a key."""
    with transaction.atomic():
        key = find_key(key_id)
        key.enabled = enabled
        key.save(update_fields=["enabled"])
        audit.record(
            actor, "key.enable" if enabled else "key.disable", key_id, tenant_id=key.user.tenant_id
        )
    return KeyView.of(key)


@transaction.atomic
def rename(key_id: str, name: str, actor: str = "") -> None:
    """Set the name by which people know a key. Names need not be unique."""
    _check_name(name)
    key = find_key(key_id)
    key.name = name
    key.save(update_fields=["name"])
    ServiceAccount.objects.filter(key=key).update(name=name)
    audit.record(actor, "key.rename", key_id, tenant_id=key.user.tenant_id, name=name)


@transaction.atomic
def set_expiry(key_id: str, expires_at: datetime | None, actor: str = "") -> None:
    """Set when a key expires; None for never. Sessions that would outlast it end now."""
    key = find_key(key_id)
    key.expires_at = expires_at
    key.save(update_fields=["expires_at"])
    if expires_at is not None:
        IamSession.objects.filter(source_key=key, expires_at__gt=expires_at).delete()
    shown = expires_at and expires_at.isoformat()
    audit.record(actor, "key.expiry", key_id, tenant_id=key.user.tenant_id, expires_at=shown)


def disable(key_id: str, actor: str = "") -> KeyView:
    """Refuse a key from the next request on."""
    return enable(key_id, actor, enabled=False)


def delete(key_id: str, actor: str = "") -> None:
    """Forget a key and its secret."""
    with transaction.atomic():
        key = find_key(key_id)
        key.delete()
        audit.record(actor, "key.delete", key_id, tenant_id=key.user.tenant_id)


def find_key(key_id: str) -> AccessKey:
    """The key of that id, with its user and tenant."""
    found = AccessKey.objects.select_related("user__tenant").filter(pk=key_id).first()
    if found is None:
        raise NoSuchEntity(f"There is no access key {key_id}.")
    return found


def list_keys(user: AccountUser | None = None, *, tenant: str | None = None) -> list[KeyView]:
    """All keys, those of a user, or those of a tenant's users."""
    found = AccessKey.objects.select_related("user__tenant", "service_account", "use")
    found = found.order_by("created", "id")
    if user is not None:
        found = found.filter(user=user)
    if tenant is not None:
        found = found.filter(user__tenant__name=tenant)
    return [KeyView.of(key) for key in found]


def _check_configured_id(key_id: str) -> None:
    """The first root key may come from MinIO. A comma would end it in an Authorization header."""
    if not 3 <= len(key_id) <= 128 or not key_id.isprintable() or "," in key_id:
        raise ValidationError(
            "The root access key id must be 3 to 128 printable characters, without a comma."
        )


def _check_name(name: str) -> None:
    if len(name) > MAX_NAME_LENGTH or not name.isprintable():
        message = f"A key's name is at most {MAX_NAME_LENGTH} printable characters."
        raise ValidationError(message, field="name")


def _sealed(secret: str, key_id: str) -> bytes:
    if not _MIN_SECRET <= len(secret) <= _MAX_SECRET or not secret.isprintable():
        raise ValidationError(
            f"A secret must be {_MIN_SECRET} to {_MAX_SECRET} printable characters long."
        )
    return keyring().seal_column(sealed_column(AccessKey, "secret"), secret, key_id)


def _random(alphabet: str, length: int) -> str:
    return "".join(secrets.choice(alphabet) for _ in range(length))
