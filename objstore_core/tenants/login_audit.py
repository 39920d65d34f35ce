"""Records log-ins in the store's audit log."""

from __future__ import annotations

import logging
from datetime import timedelta
from uuid import UUID

from django.db import DatabaseError, transaction
from django.db.models.functions import Now

from objstore_core.tenants import audit
from objstore_core.tenants.models import AccessKey, Audit

log = logging.getLogger(__name__)

ACTIONS = ACCEPTED, REFUSED = "login.accepted", "login.refused"
# Strangers can cause refusals, and some clients log in for each request.
MAX_PER_MINUTE = 10
# For each name. No other entries of the log are ever pruned.
MAX_REFUSALS = 10_000


def record(
    protocol: str, name: str | None, tenant_id: UUID | None, address: str, *, is_accepted: bool
) -> None:
    """Pass no `name` unless it is known to exist, because people type passwords there by mistake.

    A full database must not keep operators out, so a failure to record is only logged.
    """
    action, subject = ACCEPTED if is_accepted else REFUSED, name or "unknown"
    detail = {"protocol": protocol, "address": address}
    last_minute = (Now() - timedelta(minutes=1), Now())
    alike = Audit.objects.filter(subject=subject, action=action, at__range=last_minute)
    alike = alike.filter(detail__contains=detail if is_accepted else {"protocol": protocol})
    try:
        with transaction.atomic():
            if alike.count() < MAX_PER_MINUTE:
                actor = subject if is_accepted else "anonymous"
                audit.record(actor, action, subject, tenant_id=tenant_id, **detail)
                if not is_accepted:
                    _prune_refusals(subject)
    except DatabaseError as error:
        log.warning("Cannot record %s of %s from %s: %s", action, subject, address, error)


def record_key(protocol: str, key_id: str, address: str, *, is_accepted: bool) -> None:
    """`record` for what a client gave as its access key id."""
    keys = AccessKey.objects.filter(pk=key_id if key_id.isprintable() else "")
    tenant_id = keys.values_list("user__tenant", flat=True).first()
    record(protocol, key_id if tenant_id else None, tenant_id, address, is_accepted=is_accepted)


def _prune_refusals(subject: str) -> None:
    newest_first = Audit.objects.filter(subject=subject, action=REFUSED).order_by("-id")
    Audit.objects.filter(pk__in=newest_first.values("pk")[MAX_REFUSALS:]).delete()
