"""What happened without an operator. Each notice is audited, and alerts until it is dismissed."""

from __future__ import annotations

from django.db import transaction

from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_features.namespace.models import Notice

Kind = Notice.Kind

_DISMISSIBLE = (Kind.CONFLICT, Kind.FAILOVER)
_MAX_LISTED = 20


def add(kind: str, subject: str, text: str, occasion: object = "") -> None:
    """The same text for the same occasion is recorded only once."""
    statements.one("SELECT namespace_notify(%s, %s, %s, %s)", kind, subject, text, str(occasion))


def remove(kind: str, subject: str) -> None:
    Notice.objects.filter(kind=kind, subject=subject).delete()


def are_dismissible() -> bool:
    return Notice.objects.filter(kind__in=_DISMISSIBLE).exists()


@transaction.atomic
def dismiss(actor: str) -> int:
    """Notices whose cause lasts stay. Returns how many were dismissed."""
    count, _ = Notice.objects.filter(kind__in=_DISMISSIBLE).delete()
    audit.record(actor, "namespace.dismiss", "notices", count=count)
    return count


def lines() -> list[str]:
    """For `namespace status`: the newest first, and those whose cause lasts before all."""
    newest = Notice.objects.order_by("-created")
    found = [one.text for one in newest.exclude(kind__in=_DISMISSIBLE)[:_MAX_LISTED]]
    past = newest.filter(kind__in=_DISMISSIBLE)
    found += [f"{one.created:%Y-%m-%d %H:%M:%S} UTC: {one.text}" for one in past[:_MAX_LISTED]]
    if count := past.count():
        found.append(
            f"`objstore namespace dismiss` clears this cell's {counted(count, 'notice')} of"
            " conflicts and failovers. The audit log keeps each one."
        )
    return found
