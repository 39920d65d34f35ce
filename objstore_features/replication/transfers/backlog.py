"""The backlog of each link, and the status of versions. Triggers write it (sql/backlog.sql)."""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterable, Iterator
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import F

from buckets.configuration.replication import ReplicationConfiguration
from buckets.models import BucketDocument
from objstore_core.base.errors import ResyncRequired
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import REPLICATION_RESYNC
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FeedCursor
from objstore_features.replication.models import Link, Resync, Transfer
from storage_nodes.journal import feed
from storage_nodes.journal.changes import ObjectChange

log = logging.getLogger("replication.backlog")

CONSUMER = "replication"
# The origin of changes that replication makes. They are never passed on, so nothing loops.
ORIGIN = "replication"
# `replication_status` in sql/backlog.sql has the same number.
FAILED_AFTER = 3
# More transfers than a link can send in the seconds that a rebuild or a failover loses.
_MAYBE_SENT = 10_000

_REPLICATED = frozenset(("amended_at", "lock_until", "lock_hold"))
_LOCK_KEYS = """
    SELECT pg_advisory_xact_lock(id) FROM (
        SELECT lock_key(bucket_id, key) AS id FROM version WHERE among(id, %s)
        UNION SELECT lock_key(%s, key) FROM unnest(%s::text[]) key ORDER BY 1) keys
"""
_LOCK_BUCKET = "SELECT pg_advisory_xact_lock_shared(high, low) FROM lock_bucket(%s)"
_AMEND_AGAIN = """
    SELECT adopt_version(v), (SELECT count(queue_transfer(link_id, 'amend', v, false))
                                FROM wanted_links(v, v.tags) WHERE NOT is_tracked)
      FROM version v WHERE among(id, %s) AND replication IS NOT NULL
"""


def start() -> None:
    """Follow the feed from now on. Call it in the transaction that adds a link."""
    lock()
    if not Link.objects.exists():
        feed.finish_resync(CONSUMER, feed.begin_resync(CONSUMER))


@transaction.atomic
def resync(bucket_id: UUID, backfill: Iterable[str] = ()) -> None:
    """Queue a pass over the bucket. `backfill` names destinations that get existing objects."""
    lock()
    earlier = Resync.objects.filter(bucket_id=bucket_id).values_list("backfill", flat=True).first()
    wanted = {"token": uuid4(), "backfill": sorted({*backfill, *(earlier or ())})}
    Resync.objects.update_or_create(bucket_id=bucket_id, defaults=wanted)
    enqueue(REPLICATION_RESYNC, bucket_id)


def rules_of(bucket_id: UUID) -> ReplicationConfiguration | None:
    row = BucketDocument.objects.filter(
        bucket_id=bucket_id, kind=ReplicationConfiguration.KIND
    ).first()
    return None if row is None else ReplicationConfiguration.loads(row.body)


@transaction.atomic
def fill() -> tuple[int, bool]:
    """Read the change feed: how many transfers it added, and whether more changes wait.

    A gap in it shows that the database was rebuilt or restored. Its changes matter only to links of
    an earlier release, for which no trigger has queued them.
    """
    lock()
    if not Link.objects.exists():
        FeedCursor.objects.filter(name=CONSUMER).delete()
        return 0, False
    untracked = set(Link.objects.filter(is_tracked=False).values_list("bucket_id", flat=True))
    try:
        batch = feed.read(CONSUMER, kinds=("delete", "amend") if untracked else (), limit=2000)
    except ResyncRequired as error:
        log.warning("Replication checks all backlogs: %s", error.message)
        feed.resume(CONSUMER)
        _after_gap()
        return 0, True
    changes = [
        change
        for change in batch.changes
        if isinstance(change, ObjectChange)
        and change.bucket_id in untracked
        and _is_replicated(change)
    ]
    amended = [change.version_id for change in changes if change.kind == "amend"]
    if amended:
        statements.rows(_AMEND_AGAIN, amended)
    deletes = Transfer.objects.bulk_create(_deletes(changes))
    feed.acknowledge(batch)
    if not batch.has_more:
        begun = Resync.objects.filter(bucket_id__in=untracked).values_list("bucket_id", flat=True)
        for bucket_id in sorted(untracked.difference(begun)):
            resync(bucket_id)
    return len(amended) + len(deletes), batch.has_more


def lock_keys(version_ids: Collection[UUID], bucket_id: UUID, keys: Collection[str] = ()) -> None:
    """Lock these keys of a bucket, and those of these versions. Call it first in a transaction.

    The feed orders a key's changes by when they got the lock, and so does the backlog. The bucket's
    shared lock keeps out edits of its rules, and large batches, which lock no single key.
    """
    statements.changed("SET LOCAL enable_seqscan = off; SET LOCAL jit = off")
    statements.rows(_LOCK_KEYS, list(version_ids), bucket_id, list(keys))
    statements.rows(_LOCK_BUCKET, bucket_id)


def set_status(version_ids: Collection[UUID]) -> None:
    """Derive the status of versions whose keys are locked from their transfers and selections."""
    statements.rows("SELECT settle_replications(%s::uuid[])", list(version_ids))


def lock() -> None:
    """Until the transaction ends, nobody else edits links, requests a resync or reads the feed."""
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('replication'))")


def _after_gap() -> None:
    for link in Link.objects.all():
        oldest = link.transfer_set.order_by("id").values("id")[:_MAYBE_SENT]
        Transfer.objects.filter(id__in=oldest, attempted_at=None).update(attempted_at=F("since"))
    for bucket_id in sorted(set(Link.objects.values_list("bucket_id", flat=True))):
        resync(bucket_id)


def _is_replicated(change: ObjectChange) -> bool:
    context = change.context
    if context and (context.origin == ORIGIN or context.operation == "lifecycle"):
        return False
    return change.kind == "delete" or not _REPLICATED.isdisjoint(change.body["set"])


def _deletes(changes: list[ObjectChange]) -> Iterator[Transfer]:
    deletes = [change for change in changes if change.kind == "delete"]
    for link in Link.objects.filter(is_tracked=False) if deletes else ():
        rules = rules_of(link.bucket_id)
        for change in deletes:
            if rules is None or change.bucket_id != link.bucket_id:
                continue
            rule = rules.matching(change.key, {}).get(link.destination)
            if rule is not None and rule.version_deletes:
                yield Transfer(
                    link=link,
                    action=Transfer.Action.DELETE,
                    key=change.key,
                    version_id=change.body.get("source_id") or change.body["id"],
                    is_marker=not change.body["size"],  # the change does not say; a marker waits
                    since=change.at,
                )
