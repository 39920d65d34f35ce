"""What operators did, for the audit trail.

Here: saying it. Not here: keeping it; the floor above does (objstore_core.tenants.audit), which
hears of it here.
"""

from __future__ import annotations

from typing import Any

from django.dispatch import Signal

done = Signal()


def tell(actor: str, action: str, subject: str, **detail: Any) -> None:
    """Say who did what to whom; the entry commits, or vanishes, with what was done."""
    done.send(None, actor=actor, action=action, subject=subject, detail=detail)
