"""The delivery queue: at least once, in order for each key, with retries and dead letters."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta

from django.db import transaction
from django.db.models import Count, Exists, Min, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from objstore_core.base import backoff, clock
from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from objstore_core.jobs import trusted_clock
from objstore_core.tenants import audit
from objstore_features.events.models import Delivery, EventTarget
from objstore_features.events.senders import SendFailed

MAX_BACKOFF_S = 30
MAX_REJECTIONS = 5
_PRUNE_ROWS = 10_000


@dataclass(frozen=True)
class Backlog:
    queued: int
    dead_letters: int
    lag_s: float


def untried(target: EventTarget) -> QuerySet[Delivery]:
    """In order, without the keys that have a failing event."""
    held = Delivery.objects.filter(
        target=target, bucket=OuterRef("bucket"), key=OuterRef("key"), retry_at__isnull=False
    )
    return target.delivery_set.filter(~Exists(held), dead=False).order_by("id")


def failing(target: EventTarget) -> QuerySet[Delivery]:
    """The events whose last attempt failed, and that are still being retried."""
    return target.delivery_set.filter(retry_at__isnull=False)


def due_retries(target: EventTarget) -> QuerySet[Delivery]:
    """The failing events whose back-off is over, longest overdue first."""
    waiting = failing(target).filter(retry_at__lte=Now())
    return waiting.exclude(target__retries_after__gt=Now()).order_by("retry_at", "id")


def has_due(target: EventTarget) -> bool:
    return untried(target).exists() or due_retries(target).exists()


def prune() -> None:
    """Give up events that are too old, and delete dead letters that are."""
    settings = config().events
    _older(settings.retry_s, dead=False).update(
        dead=True, retry_at=None, since=Now(), last_error="Not delivered in time."
    )
    _older(settings.dead_letter_s, dead=True).delete()


@transaction.atomic
def retry(events: QuerySet[Delivery], subject: str, actor: str) -> int:
    """Queue the dead letters among these events again."""
    count = events.filter(dead=True).update(dead=False, attempts=0, since=Now())
    audit.record(actor, "events.retry", subject, events=count)
    return count


@transaction.atomic
def discard(events: QuerySet[Delivery], subject: str, actor: str) -> int:
    """Delete the dead letters among these events."""
    count, _ = events.filter(dead=True).delete()
    audit.record(actor, "events.discard", subject, events=count)
    return count


def backlog(target: EventTarget) -> Backlog:
    alive = Q(dead=False)
    found = target.delivery_set.aggregate(
        queued=Count("id", filter=alive), all=Count("id"), oldest=Min("since", filter=alive)
    )
    lag_s = (clock.now() - found["oldest"]).total_seconds() if found["oldest"] else 0.0
    return Backlog(found["queued"], found["all"] - found["queued"], round(max(0.0, lag_s), 1))


def status(target: EventTarget) -> dict[str, object]:
    """A target as commands and the REST API show it."""
    return {
        "name": target.name,
        "kind": target.kind,
        "format": target.format,
        "arn": target.arn,
        "tenant": target.tenant.name if target.tenant else None,
        "address": target.address,
        **vars(backlog(target)),
        "failing": failing(target).count(),
        "last_error": target.last_error,
    }


def measure() -> None:
    """Set the gauges of all targets."""
    found = {target.name: backlog(target) for target in EventTarget.objects.all()}
    metrics.events_queued.values = {(name,): one.queued for name, one in found.items()}
    metrics.events_dead.values = {(name,): one.dead_letters for name, one in found.items()}
    metrics.events_lag.values = {(name,): one.lag_s for name, one in found.items()}


def record_progress(target: EventTarget, delivered: list[int], error: str) -> None:
    """Take the delivered events off the queue, and set or clear the target's last error."""
    Delivery.objects.filter(id__in=delivered).delete()
    row = EventTarget.objects.filter(pk=target.pk)
    if error:
        row.update(last_error=error)
    elif delivered and not failing(target).exists():
        row.exclude(last_error="").update(last_error="")
    metrics.events_delivered.add((target.name,), by=len(delivered))


def describe_failure(event: Delivery, error: SendFailed) -> str:
    """The text of a target's last error."""
    return f"{event.bucket}/{event.key}: {str(error)[:500]}"


def record_failure(event: Delivery, error: SendFailed) -> None:
    """Schedule the event's retry, or make it a dead letter."""
    attempts = event.attempts + 1
    next_try: dict[str, object] = {
        "retry_at": Now() + timedelta(seconds=backoff.delay_s(attempts, 1, MAX_BACKOFF_S))
    }
    if error.is_rejection and attempts >= MAX_REJECTIONS:
        next_try = {"retry_at": None, "dead": True, "since": Now()}
    Delivery.objects.filter(pk=event.pk).update(
        attempts=attempts, last_error=str(error)[:500], **next_try
    )


def _older(age_s: float, *, dead: bool) -> QuerySet[Delivery]:
    age_s += trusted_clock.doubt_s()
    old = Delivery.objects.filter(dead=dead, since__lt=Now() - timedelta(seconds=age_s))
    return Delivery.objects.filter(pk__in=old.order_by("since").values("pk")[:_PRUNE_ROWS])
