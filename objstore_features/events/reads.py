"""Queues the `s3:ObjectAccessed` events of reads for their targets."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction

from buckets.configuration.notifications import Notifications
from objects.read_events import Read
from objstore_core.base.observability import metrics
from objstore_core.base.request_context import RequestContext
from objstore_features.events import fan_out, records
from objstore_features.events.models import Delivery
from storage_nodes.journal.changes import ObjectChange
from storage_nodes.journal.format import Place

# Anybody who may read could otherwise fill the database while a target is down.
MAX_BACKLOG = 100_000


def as_change(entry: dict[str, Any]) -> ObjectChange:
    """What `Read.to_entry` made. A read has no position in the feed and no sequence number."""
    context = RequestContext(*entry["context"]) if entry["context"] else None
    at, bucket_id = datetime.fromisoformat(entry["at"]), UUID(entry["bucket"])
    return ObjectChange(
        Place(0, 0), records.READ, at, context, entry["body"], bucket_id, entry["key"], 0
    )


@transaction.atomic
def queue(reads: Sequence[Read]) -> None:
    """Events for a target that has `MAX_BACKLOG` undelivered ones are dropped."""
    recipients = fan_out.recipients()
    events: list[Delivery] = []
    for read in reads:
        if (rules := read.bucket.configuration.get(Notifications)) is not None:
            change = as_change(read.to_entry(with_metadata=True))
            events += fan_out.of_change(change, rules, recipients)
    full = {target for target in {event.target_id for event in events} if _is_full(target)}
    kept = [event for event in events if event.target_id not in full]
    metrics.read_events_dropped.add(by=len(events) - len(kept))
    if kept:
        fan_out.lock()
        Delivery.objects.bulk_create(kept, batch_size=1000)


def _is_full(target_id: UUID) -> bool:
    return Delivery.objects.filter(target_id=target_id)[MAX_BACKLOG - 1 : MAX_BACKLOG].exists()
