"""Sending a broker target's due events in batches.

A batch has at most one event of each key. A broker may refuse one message and accept the next, so
a key's next event is sent only after the previous one has been confirmed.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Generator, Iterable

import orjson
from django.db import transaction

from objstore_core.base import clock
from objstore_features.events import delivery, dispatch, targets
from objstore_features.events.brokers.connections import Connection, pooled
from objstore_features.events.brokers.publisher import Message
from objstore_features.events.models import Delivery, EventTarget
from objstore_features.events.senders import Destination, SendFailed

BATCH = 500
_STEP_S = 2.0


def send_due(target: EventTarget) -> Generator[int, None, None]:
    """Deliver until nothing is due, yielding each step's count. `SendFailed` for an outage."""
    destination = Destination(**targets.settings(target))
    with pooled(f"event target {target.name}", target.kind, destination) as connection:
        yield from _drain(target, connection)


def _drain(target: EventTarget, connection: Connection) -> Generator[int, None, None]:
    # Retries go last, in case one of them makes the broker drop the connection.
    while events := [*delivery.untried(target)[:BATCH], *delivery.due_retries(target)[:BATCH]]:
        delivered, failed = _send(events, connection)
        is_outage = not delivered and not any(error.is_rejection for _, error in failed)
        # In an outage the events are not at fault. One is marked, so that another goes first.
        _save(target, delivered, failed[:1] if is_outage else failed)
        if is_outage:
            connection.close()
            raise failed[0][1]
        yield len(delivered)


def _send(
    events: list[Delivery], connection: Connection
) -> tuple[list[int], list[tuple[Delivery, SendFailed]]]:
    """The delivered ids and the failures. It stops after the first batch that has a failure."""
    delivered: list[int] = []
    failed: list[tuple[Delivery, SendFailed]] = []
    until = clock.monotonic() + _STEP_S
    for batch in _batches(events):
        results = connection.publish([_message(event) for event in batch])
        for event, error in zip(batch, results, strict=True):
            if error is None:
                delivered.append(event.id)
            else:
                failed.append((event, error))
        if failed or clock.monotonic() > until:
            break
    return delivered, failed


def _batches(events: list[Delivery]) -> Iterable[list[Delivery]]:
    """The first event of every key, then the second of every key, and so on."""
    seen: Counter[tuple[str, str]] = Counter()
    batches: dict[int, list[Delivery]] = defaultdict(list)
    for event in events:
        seen[event.bucket, event.key] += 1
        batches[seen[event.bucket, event.key]].append(event)
    return batches.values()


def _message(event: Delivery) -> Message:
    body, headers = dispatch.message_of(event), None
    if "EventName" in body:
        headers = {"minio-bucket": event.bucket, "minio-event": body["EventName"]}
    return Message(f"{event.bucket}/{event.key}", orjson.dumps(body), headers)


def _save(
    target: EventTarget, delivered: list[int], failed: list[tuple[Delivery, SendFailed]]
) -> None:
    delivery.record_progress(
        target, delivered, delivery.describe_failure(*failed[0]) if failed else ""
    )
    if failed:
        with transaction.atomic():
            for event, error in failed:
                delivery.record_failure(event, error)
