"""The backlog of each link: filled from the change feed, and reflected in versions' status."""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterator
from uuid import UUID

from django.db import transaction

from buckets.configuration.replication import PENDING, ReplicationConfiguration
from buckets.models import BucketDocument
from core.errors import ResyncRequired
from django_common import statements
from jobs.catalogue import REPLICATION_RESYNC
from jobs.enqueue import enqueue
from jobs.models import FeedCursor
from journal import feed
from journal.changes import ObjectChange
from objects.models import Version
from replication.models import Link, Transfer

log = logging.getLogger(__name__)

CONSUMER = "replication"
# The origin of changes that replication makes. They are never passed on, so nothing loops.
ORIGIN = "replication"
FAILED_AFTER = 3

_REPLICATED = frozenset(("amended_at", "lock_until", "lock_hold"))
_KINDS = ("put", "complete", "marker", "delete", "amend")
_LOCK_KEYS = """
    SELECT pg_advisory_xact_lock(id) FROM (
        SELECT DISTINCT lock_key(bucket_id, key) AS id
          FROM version WHERE id = ANY (%s) ORDER BY 1) keys
"""
_SET_STATUS = f"""
    SELECT revise_version(v, jsonb_build_object('replication', status))
      FROM version v, LATERAL (
           SELECT CASE WHEN max(attempts) >= {FAILED_AFTER} THEN 'FAILED'
                       WHEN count(*) > 0 THEN 'PENDING' ELSE %s::text END AS status
             FROM replication_transfer WHERE version_id = v.id AND action <> 'delete') backlog
     WHERE v.id = ANY (%s) AND replication IS DISTINCT FROM 'REPLICA'
       AND replication IS DISTINCT FROM status
"""


def start() -> None:
    """Follow the feed from now on. Call it in the transaction that adds a link."""
    _lock()
    if not Link.objects.exists():
        feed.finish_resync(CONSUMER, feed.begin_resync(CONSUMER))


def resync(bucket_id: UUID) -> None:
    enqueue(REPLICATION_RESYNC, bucket_id)


def rules_of(bucket_id: UUID) -> ReplicationConfiguration | None:
    row = BucketDocument.objects.filter(
        bucket_id=bucket_id, kind=ReplicationConfiguration.KIND
    ).first()
    return None if row is None else ReplicationConfiguration.loads(row.body)


@transaction.atomic
def fill() -> tuple[int, bool]:
    """Queue the next changes: how many transfers, and whether more changes wait."""
    _lock()
    if not Link.objects.exists():
        FeedCursor.objects.filter(name=CONSUMER).delete()
        return 0, False
    try:
        batch = feed.read(CONSUMER, kinds=_KINDS, limit=2000)
    except ResyncRequired as error:
        log.warning("Replication compares all destinations: %s", error.message)
        feed.resume(CONSUMER)
        for bucket_id in sorted(set(Link.objects.values_list("bucket_id", flat=True))):
            resync(bucket_id)
        return 0, True
    by_bucket: dict[UUID, list[ObjectChange]] = {}
    for change in batch.changes:
        if isinstance(change, ObjectChange) and _action(change):
            by_bucket.setdefault(change.bucket_id, []).append(change)
    queued = [
        one for bucket_id, changes in by_bucket.items() for one in _transfers(bucket_id, changes)
    ]
    Transfer.objects.bulk_create(queued, batch_size=1000)
    feed.acknowledge(batch)
    return len(queued), batch.has_more


def lock_keys(version_ids: Collection[UUID]) -> None:
    """Call it first in a transaction: the feed orders a key's changes by when they got the lock."""
    statements.changed("SET LOCAL enable_seqscan = off; SET LOCAL jit = off")
    statements.rows(_LOCK_KEYS, list(version_ids))


def set_status(version_ids: Collection[UUID], when_sent: str | None) -> None:
    """Derive the status of locked versions from their transfers; `when_sent` if they have none."""
    statements.rows(_SET_STATUS, when_sent, list(version_ids))


def _action(change: ObjectChange) -> str | None:
    context = change.context
    if context and context.origin == ORIGIN:
        return None
    if change.kind == "amend":
        return None if _REPLICATED.isdisjoint(change.body["set"]) else "amend"
    if change.kind == "delete":
        # Each side applies its own lifecycle rules.
        return None if context and context.operation == "lifecycle" else "delete"
    return "put" if change.body.get("replication") == PENDING else None


def _transfers(bucket_id: UUID, changes: list[ObjectChange]) -> Iterator[Transfer]:
    links = dict(Link.objects.filter(bucket_id=bucket_id).values_list("destination", "id"))
    rules = rules_of(bucket_id) if links else None
    if rules is None:
        return
    amended = [change.body["id"] for change in changes if change.kind == "amend"]
    tags = dict(
        Version.objects.filter(id__in=amended).exclude(replication=None).values_list("id", "tags")
    )
    for change in changes:
        action, body = str(_action(change)), change.body
        version_id = UUID(body.get("source_id") or body["id"] if action == "delete" else body["id"])
        if action == "amend" and version_id not in tags:
            continue
        given = tags[version_id] if action == "amend" else body.get("tags", {})
        for arn, rule in rules.matching(change.key, given).items():
            wanted = {"marker": rule.delete_markers, "delete": rule.version_deletes}
            if arn in links and wanted.get(change.kind, True):
                size = body.get("size", 0) if action == "put" else 0
                yield Transfer(
                    link_id=links[arn],
                    action=action,
                    key=change.key,
                    version_id=version_id,
                    size=size,
                    since=change.at,
                )


def _lock() -> None:
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('replication'))")
