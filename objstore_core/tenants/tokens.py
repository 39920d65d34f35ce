"""Issuing, checking and revoking API tokens. A secret is returned once and stored as a digest."""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Sequence
from datetime import datetime

from django.db import transaction
from django.db.models.expressions import RawSQL

from objstore_core.base import clock
from objstore_core.base.errors import ValidationError
from objstore_core.base.names import is_bucket_name
from objstore_core.tenants import audit
from objstore_core.tenants.access import GRANTS
from objstore_core.tenants.models import AccountUser, ApiToken, Role

SCOPES = tuple(GRANTS)
MAX_NAME_LENGTH = 128
MAX_BUCKETS = 100
# Lets secret scanners recognize a token.
_PREFIX = "ost_"


def issue(
    user: AccountUser,
    name: str,
    *,
    role: str = Role.TENANT_USER,
    scopes: Sequence[str] = ("admin",),
    buckets: Sequence[str] = (),
    expires_at: datetime | None = None,
    actor: str = "",
) -> tuple[ApiToken, str]:
    """A new token and its secret."""
    if not 0 < len(name) <= MAX_NAME_LENGTH or not name.isprintable():
        raise ValidationError(
            f"A token's name has 1 to {MAX_NAME_LENGTH} printable characters.", field="name"
        )
    if not scopes or not set(scopes).issubset(SCOPES):
        raise ValidationError(f"Scopes are one or more of {', '.join(SCOPES)}.", field="scopes")
    if len(buckets) > MAX_BUCKETS or not all(map(is_bucket_name, buckets)):
        raise ValidationError(f"Give at most {MAX_BUCKETS} valid bucket names.", field="buckets")
    check_expiry(expires_at)
    secret = _PREFIX + secrets.token_urlsafe(32)
    grant = {"name": name, "role": role, "scopes": sorted({*scopes}), "buckets": sorted({*buckets})}
    with transaction.atomic():
        token = ApiToken.objects.create(
            user=user, digest=_digest(secret), expires_at=expires_at, **grant
        )
        audit.record(
            actor, "token.create", str(token.id), tenant_id=user.tenant_id, user=str(user), **grant
        )
    return token, secret


def check_expiry(expires_at: datetime | None) -> None:
    if expires_at is not None and expires_at <= clock.now():
        raise ValidationError("The expiry time must be in the future.", field="expires_at")


def find(secret: str) -> ApiToken | None:
    """The token with this secret, even if it is revoked or expired."""
    check = RawSQL("verified('api_token', api_token) AND verify_user(api_token.user_id)", [])
    found = ApiToken.objects.select_related("user__tenant").annotate(is_verified=check)
    return found.filter(digest=_digest(secret)).first()


def is_valid(token: ApiToken) -> bool:
    return not token.revoked and (token.expires_at is None or clock.now() < token.expires_at)


@transaction.atomic
def revoke(token: ApiToken, actor: str = "") -> None:
    """Refuse the token from now on, also at the commit of a request in progress."""
    if ApiToken.objects.filter(pk=token.pk, revoked=False).update(revoked=True):
        audit.record(
            actor, "token.revoke", str(token.id), tenant_id=token.user.tenant_id, name=token.name
        )
    token.revoked = True


def _digest(secret: str) -> str:
    # A secret has 256 random bits, so a slow hash would add nothing.
    return hashlib.sha256(secret.encode()).hexdigest()
