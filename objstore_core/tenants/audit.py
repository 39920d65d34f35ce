"""The audit trail of management actions."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.dispatch import receiver

from objstore_core.django_helpers import trail
from objstore_core.tenants.models import Audit


def record(
    actor: str, action: str, subject: str, *, tenant_id: UUID | None = None, **detail: Any
) -> None:
    """Note who did what to whom; commits, or vanishes, with what was done.

    The admins of `tenant_id` can read the entry.
    """
    Audit.objects.create(
        actor=actor, action=action, subject=subject, detail=detail, tenant_id=tenant_id
    )


@receiver(trail.done)
def _hear(actor: str, action: str, subject: str, detail: dict[str, Any], **_: Any) -> None:
    record(actor, action, subject, **detail)
