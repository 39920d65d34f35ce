"""Limits wrong passwords on all hosts, in the table of the console's failed log-ins."""

from __future__ import annotations

import ipaddress
from contextlib import suppress
from datetime import timedelta

from axes.models import AccessAttempt
from django.db.models import Sum

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import TooManyLoginFailures

# One application with an old password must not lock out everyone behind the same address.
ADDRESS_FACTOR = 10


def check(names: list[str], address: str, protocol: str = "LDAP") -> None:
    """Raise if one of a person's names, or the address, has failed too often."""
    most = config().console.login_failures
    recent = AccessAttempt.objects.filter(attempt_time__gte=clock.now() - _window())
    for keys, limit in ((names, most), ([_address_key(address, protocol)], most * ADDRESS_FACTOR)):
        total = recent.filter(username__in=keys).aggregate(total=Sum("failures_since_start"))
        if (total["total"] or 0) >= limit:
            raise TooManyLoginFailures()


def count(name: str, address: str, protocol: str = "LDAP") -> None:
    """Record a failure."""
    AccessAttempt.objects.filter(attempt_time__lt=clock.now() - _window()).delete()
    for key in (name, _address_key(address, protocol)):
        AccessAttempt.objects.create(username=key, failures_since_start=1)


def _window() -> timedelta:
    return timedelta(seconds=config().console.lockout_s)


def _address_key(address: str, protocol: str) -> str:
    with suppress(ValueError):
        parsed = ipaddress.IPv6Address(address)
        address = str(parsed.ipv4_mapped or ipaddress.IPv6Network((int(parsed), 64), strict=False))
    return f"{protocol} from {address[:64]}"
