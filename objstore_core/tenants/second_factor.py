"""TOTP and recovery codes for console log-ins.

django-otp's own device models store secrets in clear, and the journal would copy them to the
drives. `SecondFactor` holds an encrypted key and digests of the recovery codes instead.
"""

from __future__ import annotations

import hashlib
import secrets
from base64 import b32encode
from collections.abc import Callable
from typing import Any

from django.contrib.auth.models import User
from django.contrib.auth.signals import user_login_failed
from django.db import IntegrityError, transaction
from django.http import HttpRequest
from django_otp.oath import TOTP

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import EntityAlreadyExists, NoSuchEntity, ValidationError
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import audit
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import ConsoleAccount, Role, SecondFactor

RECOVERY_CODES = 10
CODE_REFUSED = "Enter a current, unused code from your authenticator app, or a recovery code."
_KEYS = sealed_column(SecondFactor, "secret")


def is_required(login: User) -> bool:
    """Whether the settings demand a second factor of this user."""
    return config().console.require_second_factor and (
        login.is_superuser
        or login.is_staff
        or ConsoleAccount.objects.filter(login=login, role=Role.OPERATOR).exists()
    )


def new_key(login: User) -> bytes:
    """An encrypted key, which takes effect with `enable`."""
    keyring().prepare()
    return _KEYS.seal(secrets.token_bytes(20), login.pk)


def setup_key(login: User, sealed: bytes) -> str:
    """The key as authenticator apps take it."""
    return b32encode(_KEYS.open(sealed, login.pk)).decode()


@transaction.atomic
def enable(login: User, sealed: bytes, code: str, actor: str) -> tuple[SecondFactor, list[str]]:
    """The device and its recovery codes. `code` proves that the app has the key."""
    device = SecondFactor(user=login, name="Authenticator app", secret=sealed)
    if not _accept_totp(device, code):
        raise ValidationError("The code is wrong. Check your device's clock and try again.")
    codes = _new_recovery_codes(device)
    try:
        device.save()
    except IntegrityError:
        raise EntityAlreadyExists("Two-factor authentication is already on.") from None
    audit_login(actor, "second_factor.enable", login)
    return device, codes


@transaction.atomic
def renew_recovery_codes(login: User, actor: str) -> list[str]:
    device = SecondFactor.objects.select_for_update().get(user=login)
    codes = _new_recovery_codes(device)
    device.save()
    audit_login(actor, "second_factor.renew_codes", login)
    return codes


@transaction.atomic
def disable(login: User, actor: str) -> None:
    if not SecondFactor.objects.filter(user=login).delete()[0]:
        raise NoSuchEntity(f"{login} has no second factor.")
    audit_login(actor, "second_factor.disable", login)


def verify(
    request: HttpRequest | None,
    login: Any,
    code: str,
    claim: Callable[[int, int], bool] | None = None,
) -> bool:
    """Whether a user whose password was right may log in. Each code works once.

    A wrong code counts towards the lockout. After a right one, `auth.login` marks the session.
    APIs pass `buckets.directory.claim_login_code`, so that it works once in all cells.
    """
    with transaction.atomic():
        device = SecondFactor.objects.select_for_update().filter(user=login).first()
        if device is None:
            return True
        if is_right := _accept_recovery_code(device, code) or _accept_totp(device, code):
            device.save()
    if is_right and (claim is None or claim(device.pk, device.last_step)):
        login.otp_device = device
        return True
    user_login_failed.send(__name__, credentials={"username": str(login)}, request=request)
    return False


def use_app_code(device: SecondFactor, code: str) -> bool:
    """Whether it is a current, unused code of the app. The caller has locked the device's row."""
    if is_right := _accept_totp(device, code):
        device.save()
    return is_right


def audit_login(actor: str, action: str, login: User) -> None:
    """Record a change to a log-in, for its tenant if it has one."""
    tenants = ConsoleAccount.objects.filter(login=login).values_list("user__tenant", flat=True)
    audit.record(actor, action, str(login), tenant_id=tenants.first())


def _accept_totp(device: SecondFactor, code: str) -> bool:
    digits = _normalized(code)
    if len(digits) != 6 or not digits.isdecimal():
        return False
    totp = TOTP(_KEYS.open(device.secret, device.user_id))
    totp.time = clock.timestamp()
    if not totp.verify(int(digits), tolerance=1, min_t=device.last_step + 1):
        return False
    device.last_step = totp.t()
    return True


def _accept_recovery_code(device: SecondFactor, code: str) -> bool:
    if _digest(code) not in device.recovery_digests:
        return False
    device.recovery_digests.remove(_digest(code))
    audit_login(f"console:{device.user}", "second_factor.recover", device.user)
    return True


def _new_recovery_codes(device: SecondFactor) -> list[str]:
    codes = ["-".join(secrets.token_hex(3) for _ in range(4)) for _ in range(RECOVERY_CODES)]
    device.recovery_digests = [_digest(code) for code in codes]
    return codes


def _digest(code: str) -> str:
    # 96 random bits need no slow hash.
    return hashlib.sha256(_normalized(code).encode()).hexdigest()


def _normalized(code: str) -> str:
    return "".join(filter(str.isalnum, code)).lower()
