"""The console's authenticator apps as IAM's MFA devices.

A user's devices are those of its console log-ins. An operator's also counts for every root user.
"""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.apps import apps
from django.db import transaction
from django.db.models import Q

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied, TooManyLoginFailures
from objstore_core.django_helpers import statements
from objstore_core.tenants import second_factor
from objstore_core.tenants.models import AccountUser, Role, SecondFactor


def use_code(user_id: UUID | str, serial: str, code: str) -> int:
    """The id of the device that made the code. `serial` is its ARN, or the name of its log-in.

    Call it outside a transaction, which the refusal would roll back with the count of failures.
    """
    settings, name = config().console, f"MFA of {user_id}"
    # Anybody can fail to log in under that name, but those attempts have a path.
    failures = apps.get_model("axes", "AccessAttempt").objects.filter(username=name, path_info="")
    with transaction.atomic():
        statements.one("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", name)
        failures.filter(
            attempt_time__lt=clock.now() - timedelta(seconds=settings.lockout_s)
        ).delete()
        if failures.count() >= settings.login_failures:
            raise TooManyLoginFailures("Too many wrong MFA codes. Try again later.")
        device = _locked_device(user_id, serial)
        if device is not None and second_factor.use_app_code(device, code):
            return int(device.pk)
        failures.create(username=name, failures_since_start=1)
    raise AccessDenied("The MFA code is wrong or has been used, or the device is not yours.")


def _locked_device(user_id: UUID | str, serial: str) -> SecondFactor | None:
    user = AccountUser.objects.select_related("tenant").filter(pk=user_id).first()
    if user is None or not serial.isprintable():
        return None
    for account in (user.tenant.account_id, user.tenant.name):
        serial = serial.removeprefix(f"arn:aws:iam::{account}:mfa/")
    is_usable = Q(user__account__user=user)
    if user.is_root:
        is_usable |= Q(user__is_superuser=True) | Q(user__account__role=Role.OPERATOR)
    found = SecondFactor.objects.filter(is_usable, user__username=serial, user__is_active=True)
    found = found.exclude(user__account__user__suspended=True)
    device: SecondFactor | None = found.select_for_update(of=["self"]).first()
    return device
