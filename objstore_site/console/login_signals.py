"""Passes the log-ins of the dashboard, the admin site and REST sessions to the audit log."""

from __future__ import annotations

from typing import Any

from django.contrib.auth.models import User
from django.contrib.auth.signals import user_logged_in, user_login_failed
from django.dispatch import receiver
from django.http import HttpRequest

from objstore_core.tenants import login_audit
from objstore_site.console import peers


@receiver(user_logged_in)
def _accepted(request: HttpRequest | None, user: User, **_: Any) -> None:
    _record(request, user.get_username(), is_accepted=True)


@receiver(user_login_failed)
def _refused(credentials: dict[str, Any], request: HttpRequest | None = None, **_: Any) -> None:
    _record(request, str(credentials.get("username", "")), is_accepted=False)


def _record(request: HttpRequest | None, name: str, *, is_accepted: bool) -> None:
    logins = User.objects.filter(username=name if name.isprintable() else "")
    known, tenant_id = logins.values_list("username", "account__user__tenant").first() or ("", None)
    address = peers.address(request) if request else None
    subject = f"console:{known}" if known else None
    login_audit.record("console", subject, tenant_id, address or "", is_accepted=is_accepted)
