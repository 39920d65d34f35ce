"""Sending a target's due events, so that a slow or failing event holds back only its own key.

Events go out one at a time and in order while the target answers promptly. When one takes long,
those of other keys overtake it.
"""

from __future__ import annotations

from collections.abc import Generator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from datetime import timedelta
from typing import Any

from django.db.models import Q
from django.db.models.functions import Now

from objstore_core.base import clock
from objstore_features.events import delivery, minio_records
from objstore_features.events.models import Delivery, EventTarget
from objstore_features.events.senders import Send, SendFailed

BATCH = 200
# Requests to one webhook at a time. Retries get half of them, so new events always find one.
MAX_IN_FLIGHT = 8
# How long an event is waited for before the next starts: the first slow one, and further ones.
OVERTAKE_AFTER_S = 1.0
_OVERTAKE_AGAIN_AFTER_S = 0.05
# So many new events failing in a row count as an outage, whatever the target answers. As many
# retries failing in a row only pause the other retries.
OUTAGE_FAILURES = 20
OUTAGE_WAIT_S = 20.0
_BATCH_S = 2.0


def send_due(target: EventTarget, send: Send) -> Generator[int, None, None]:
    """Deliver until nothing is due, yielding each batch's count. `SendFailed` for an outage."""
    # A connection to Redis or a broker carries one message at a time.
    most = MAX_IN_FLIGHT if target.kind == EventTarget.Kind.WEBHOOK else 1
    with ThreadPoolExecutor(most, "deliver") as threads:
        dispatcher = _Dispatcher(target, send, threads, most)
        try:
            while dispatcher.send_batch():
                yield dispatcher.save()
                if dispatcher.outage is not None:
                    raise dispatcher.outage
        finally:
            dispatcher.finish()


def message_of(event: Delivery) -> dict[str, Any]:
    """The record in the envelope of its format."""
    record = event.record
    if record.get("eventSource") != minio_records.SOURCE:
        return {"Records": [record]}
    key = f"{event.bucket}/{event.key}"
    return {"EventName": record["eventName"], "Key": key, "Records": [record]}


class _Dispatcher:
    """Only `send` runs on the pool's threads, and each call of it has a deadline."""

    def __init__(
        self, target: EventTarget, send: Send, threads: ThreadPoolExecutor, most: int
    ) -> None:
        self._target, self._send, self._threads, self._most = target, send, threads, most
        self._in_flight: dict[Future[None], Delivery] = {}
        self._delivered: list[int] = []
        self._new_failures = self._retry_failures = 0
        self._error = ""
        self.outage: SendFailed | None = None

    def send_batch(self) -> bool:
        """Start the next events, or wait briefly for those in flight. False if there are none."""
        events = self._next_events()
        if not events:
            had_work = bool(self._in_flight)
            self._collect(timeout_s=0.2)
            return had_work
        held_back: set[tuple[str, str]] = set()
        until = clock.monotonic() + _BATCH_S
        for event in events:
            while len(self._in_flight) >= self._most:
                self._collect(timeout_s=None)
            if self.outage is not None or (event is not events[0] and clock.monotonic() > until):
                break
            key = (event.bucket, event.key)
            may_start = key not in held_back and (event.retry_at is None or self._may_retry())
            if not (may_start and self._start(event)):
                held_back.add(key)
        return True

    def save(self) -> int:
        """Take the delivered events off the queue, and return how many they were."""
        delivered, self._delivered = self._delivered, []
        delivery.record_progress(self._target, delivered, self._error)
        self._error = ""
        return len(delivered)

    def finish(self) -> None:
        while self._in_flight:
            self._collect(timeout_s=None)
        self.save()

    def _next_events(self) -> list[Delivery]:
        is_busy = Q(pk__in=[])
        for event in self._in_flight.values():
            is_busy |= Q(bucket=event.bucket, key=event.key)
        if self._retry_failures >= OUTAGE_FAILURES:
            self._retry_failures = 0  # the target's row has the pause now
        retries = delivery.due_retries(self._target).exclude(is_busy)[: BATCH // 4]
        new = delivery.untried(self._target).exclude(is_busy)[:BATCH]
        return [*(retries if self._may_retry() else ()), *new]

    def _may_retry(self) -> bool:
        retrying = sum(event.retry_at is not None for event in self._in_flight.values())
        return retrying < max(1, self._most // 2) and self._retry_failures < OUTAGE_FAILURES

    def _start(self, event: Delivery) -> bool:
        """Whether the event has been delivered already, so that its key's next one may follow."""
        is_prompt = not self._in_flight
        sending = self._threads.submit(self._send, message_of(event))
        self._in_flight[sending] = event
        wait([sending], OVERTAKE_AFTER_S if is_prompt else _OVERTAKE_AGAIN_AFTER_S)
        self._collect(timeout_s=0)
        return sending not in self._in_flight and sending.exception() is None

    def _collect(self, timeout_s: float | None) -> None:
        for sending in wait(self._in_flight, timeout_s, FIRST_COMPLETED).done:
            event = self._in_flight.pop(sending)
            try:
                sending.result()
            except SendFailed as error:
                self._failed(event, error)
                continue
            self._delivered.append(event.id)
            self._new_failures = 0
            if event.retry_at is not None:
                self._retry_failures = 0

    def _failed(self, event: Delivery, error: SendFailed) -> None:
        delivery.record_failure(event, error)
        self._error = delivery.describe_failure(event, error)
        if event.retry_at is None:
            self._new_failures += 1
        else:
            self._retry_failures += 1
        if error.is_outage or self._new_failures >= OUTAGE_FAILURES:
            self.outage = error
        elif self._retry_failures >= OUTAGE_FAILURES:
            until = Now() + timedelta(seconds=OUTAGE_WAIT_S)
            EventTarget.objects.filter(pk=self._target.pk).update(retries_after=until)
