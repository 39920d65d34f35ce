"""From the change feed into the delivery queue, in the transaction that moves the cursor.

Changes of the rules come through the same feed, so each event meets the rules of its own time.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from typing import NamedTuple
from uuid import UUID

from django.db import transaction

from buckets.configuration.notifications import MINIO_EVENTS, NotificationRule, Notifications
from buckets.models import BucketDocument
from objstore_core.base.errors import ResyncRequired
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import FeedCursor
from objstore_core.tenants import audit
from objstore_features.events import minio_records, records
from objstore_features.events.models import Delivery, EventTarget, Subscription
from storage_nodes.journal import feed
from storage_nodes.journal.changes import Change, ObjectChange, RowChange

log = logging.getLogger("objstore_events.fan_out")

CONSUMER = "events"


class Recipient(NamedTuple):
    """A target, and the canonical id of the only tenant that may use it, if there is one."""

    target_id: UUID
    owner: str | None
    format: str = EventTarget.Format.S3


def start() -> None:
    """Follow the feed from now on. Call it in the transaction that adds a target."""
    lock()
    if not EventTarget.objects.exists():
        feed.finish_resync(CONSUMER, feed.begin_resync(CONSUMER))
        _load_rules()


@transaction.atomic
def queue_batch() -> tuple[int, bool]:
    """Queue the events of the next changes: how many, and whether more changes wait."""
    lock()
    targets = recipients()
    if not targets:
        FeedCursor.objects.filter(name=CONSUMER).delete()
        return 0, False
    try:
        batch = feed.read(CONSUMER, kinds=(*records.KINDS, "configuration"))
    except ResyncRequired as error:
        _resume(error.message)
        return 0, True
    queued = Delivery.objects.bulk_create(_deliveries(batch.changes, targets), batch_size=1000)
    feed.acknowledge(batch)
    return len(queued), batch.has_more


def recipients() -> dict[str, Recipient]:
    """All targets, by name."""
    rows = EventTarget.objects.values_list("name", "id", "tenant__canonical_id", "format")
    return {name: Recipient(target_id, owner, style) for name, target_id, owner, style in rows}


def _deliveries(changes: list[Change], targets: dict[str, Recipient]) -> Iterator[Delivery]:
    buckets = {change.bucket_id for change in changes if isinstance(change, ObjectChange)}
    known = {
        row.pk: Notifications.loads(row.document)
        for row in Subscription.objects.filter(pk__in=buckets)
    }
    for change in changes:
        if isinstance(change, RowChange):
            if change.table == "bucket_document" and change.row["kind"] == Notifications.KIND:
                _follow_rules(change, known)
        elif isinstance(change, ObjectChange) and change.bucket_id in known:
            yield from of_change(change, known[change.bucket_id], targets)


def of_change(
    change: ObjectChange, rules: Notifications, targets: dict[str, Recipient]
) -> Iterator[Delivery]:
    """The unsaved deliveries that the rules ask for."""
    for rule in rules.rules:
        target = targets.get(rule.target)
        if target is None or target.owner not in (None, rules.owner):
            continue  # removed by force, or given to another tenant
        is_minio = target.format == EventTarget.Format.MINIO
        if event := _selected_event(change, rule, is_minio):
            make = minio_records.record if is_minio else records.record
            record = make(change, event, rules.bucket, rules.owner, rule.id)
            yield Delivery(
                target_id=target.target_id, bucket=rules.bucket, key=change.key, record=record
            )


def _selected_event(change: ObjectChange, rule: NotificationRule, is_minio: bool) -> str | None:
    """The name under which the rule sends the change, if it does."""
    of_s3, of_minio = records.event_name(change), minio_records.event_name(change)
    if of_s3 and rule.matches(of_s3, change.key):
        return of_minio if is_minio else of_s3
    if of_minio and rule.matches(of_minio, change.key):
        # For a target in S3's format, the patterns that S3 has keep S3's meaning.
        is_named = of_minio in MINIO_EVENTS and (
            of_minio in rule.events or of_minio.startswith("s3:ObjectTransition:")
        )
        return of_minio if is_minio or is_named else None
    return None


def _follow_rules(change: RowChange, known: dict[UUID, Notifications]) -> None:
    row = Subscription(bucket_id=UUID(change.row["bucket_id"]), document=change.row["body"])
    if change.operation == "delete":
        known.pop(row.bucket_id, None)
        row.delete()
    else:
        known[row.bucket_id] = Notifications.loads(row.document)
        row.save()


def _resume(reason: str) -> None:
    """Events cannot be made again from the store's state, so a gap can only be reported."""
    feed.resume(CONSUMER)
    _load_rules()
    log.warning("Events may have been missed: %s", reason)
    audit.record("system", "events.gap", CONSUMER, reason=reason)


def _load_rules() -> None:
    Subscription.objects.all().delete()
    Subscription.objects.bulk_create(
        Subscription(bucket_id=row.bucket_id, document=row.body)
        for row in BucketDocument.objects.filter(kind=Notifications.KIND)
    )


def lock() -> None:
    """Until this transaction ends, nobody else adds to the queue or moves the cursor."""
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('events'))")
