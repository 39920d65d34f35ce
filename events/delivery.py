"""The delivery queue: at least once, in order for each key, with retries and dead letters."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta

from django.db import transaction
from django.db.models import Count, Exists, Min, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from core import clock
from core.config import config
from core.observability import metrics
from events.models import Delivery, EventTarget
from events.senders import Send, SendFailed
from tenants import audit

BATCH = 200
MAX_BACKOFF_S = 30
MAX_REJECTIONS = 5
# So many failures in a row count as an outage, whatever the target answers.
_OUTAGE_FAILURES = 20
_BATCH_S = 2.0
_PRUNE_ROWS = 10_000


@dataclass(frozen=True)
class Backlog:
    queued: int
    dead_letters: int
    lag_s: float


def due(target: EventTarget) -> QuerySet[Delivery]:
    """In order, without the keys that have an event waiting for its retry."""
    waiting = Delivery.objects.filter(
        target=target, bucket=OuterRef("bucket"), key=OuterRef("key"), retry_at__gt=Now()
    )
    return target.delivery_set.filter(~Exists(waiting), dead=False).order_by("id")


def send_batch(target: EventTarget, send: Send) -> int | None:
    """Deliver the next events; how many, or None if none is due. `SendFailed` for an outage."""
    events = list(due(target)[:BATCH])
    delivered: list[int] = []
    held_back: set[tuple[str, str]] = set()
    failures, deadline = 0, clock.monotonic() + _BATCH_S
    try:
        for event in events:
            if (event.bucket, event.key) in held_back or clock.monotonic() > deadline:
                continue
            try:
                send({"Records": [event.record]})
                delivered.append(event.id)
                failures, target.last_error = 0, ""
            except SendFailed as error:
                _record_failure(target, event, error)
                held_back.add((event.bucket, event.key))
                failures += 1
                if error.is_outage or failures >= _OUTAGE_FAILURES:
                    raise
    finally:
        Delivery.objects.filter(id__in=delivered).delete()
        EventTarget.objects.filter(pk=target.pk).update(last_error=target.last_error)
        metrics.events_delivered.add((target.name,), by=len(delivered))
    return len(delivered) if events else None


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
        "arn": target.arn,
        "tenant": target.tenant.name if target.tenant else None,
        "address": target.address,
        **vars(backlog(target)),
        "last_error": target.last_error,
    }


def measure() -> None:
    """Set the gauges of all targets."""
    found = {target.name: backlog(target) for target in EventTarget.objects.all()}
    metrics.events_queued.values = {(name,): one.queued for name, one in found.items()}
    metrics.events_dead.values = {(name,): one.dead_letters for name, one in found.items()}
    metrics.events_lag.values = {(name,): one.lag_s for name, one in found.items()}


def _record_failure(target: EventTarget, event: Delivery, error: SendFailed) -> None:
    attempts, target.last_error = event.attempts + 1, str(error)[:500]
    next_try: dict[str, object] = {
        "retry_at": Now() + timedelta(seconds=min(2 ** min(event.attempts, 10), MAX_BACKOFF_S))
    }
    if error.is_rejection and attempts >= MAX_REJECTIONS:
        next_try = {"retry_at": None, "dead": True, "since": Now()}
    Delivery.objects.filter(pk=event.pk).update(
        attempts=attempts, last_error=target.last_error, **next_try
    )


def _older(age_s: float, *, dead: bool) -> QuerySet[Delivery]:
    old = Delivery.objects.filter(dead=dead, since__lt=Now() - timedelta(seconds=age_s))
    return Delivery.objects.filter(pk__in=old.order_by("since").values("pk")[:_PRUNE_ROWS])
