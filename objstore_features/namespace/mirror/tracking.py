"""Turns the change feed into the items that each mirror still has to send."""

from __future__ import annotations

import time
from typing import Any

from django.db import transaction
from django.db.models.functions import Coalesce, Now

from objstore_core.base.errors import ResyncRequired
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import FeedCursor
from objstore_features.namespace import locks
from objstore_features.namespace.models import Mirror
from storage_nodes.journal import feed

CONSUMER = "namespace"
# Where a comparison begins: before the first version.
FROM_THE_START: dict[str, Any] = {"key": "", "rank": 0}

_RECORD = """
INSERT INTO namespace_pending AS p (mirror_id, item_id, kind, key, size, since)
SELECT m.id, x.id, min(x.kind), min(coalesce(c.key, t.key, '')),
       max(CASE WHEN c.kind IN ('put', 'complete', 'part') THEN (c.body ->> 'size')::bigint
                ELSE 0 END),
       min(c.at)
FROM change c
-- A transfer to one destination can begin or end without a change of its version's status.
LEFT JOIN LATERAL (
    SELECT id, bucket_id, key FROM version
     WHERE c.kind = 'configuration' AND c.body ->> 'table' = 'replication_transfer'
       AND c.body -> 'row' ->> 'action' <> 'delete'
       AND same(id, (c.body -> 'row' ->> 'version_id')::uuid) OFFSET 0
) t ON true
CROSS JOIN LATERAL (
    SELECT mirror_bucket_of(coalesce(c.bucket_id, t.bucket_id), c.kind, c.body)
    -- A KMS key may have been disabled.
    UNION ALL SELECT DISTINCT bucket_id FROM namespace_mirror
     WHERE c.kind = 'configuration' AND c.body ->> 'table' = 'kms_key'
) b (id)
JOIN namespace_mirror m ON m.bucket_id = b.id
CROSS JOIN LATERAL (
    SELECT (c.body ->> 'id')::uuid, 'version'
     WHERE c.kind IN ('put', 'complete', 'marker', 'delete', 'amend', 'move')
    UNION ALL SELECT (c.body ->> 'id')::uuid, 'upload' WHERE c.kind = 'upload'
    UNION ALL SELECT (c.body ->> 'upload_id')::uuid, 'upload'
     WHERE c.kind IN ('part', 'complete', 'abort')
    UNION ALL SELECT t.id, 'version' WHERE t.id IS NOT NULL
    UNION ALL SELECT b.id, 'settings' WHERE c.kind = 'configuration' AND t.id IS NULL
) x (id, kind)
WHERE (c.xid, c.id) > (%(from_xid)s::text::xid8, %(from_id)s)
  AND (c.xid, c.id) <= (%(to_xid)s::text::xid8, %(to_id)s)
GROUP BY m.id, x.id ORDER BY min(c.id)
ON CONFLICT (mirror_id, item_id) DO UPDATE SET changes = p.changes + 1, retry_at = NULL
"""
_POLL_S = 0.02


def comparing_again() -> dict[str, Any]:
    """The columns of a mirror whose other copy may lack anything until it is compared."""
    return {"scan": FROM_THE_START, "behind_since": Coalesce("behind_since", Now())}


def start() -> None:
    """Follow the feed from now on. Call it in the transaction that adds a mirror, before that."""
    locks.hold(CONSUMER)
    if not Mirror.objects.exists():
        feed.finish_resync(CONSUMER, feed.begin_resync(CONSUMER))


def record_changes() -> None:
    """Read the feed to its present end."""
    while _record_batch():
        pass


def catch_up(within_s: float) -> bool:
    """Record every change that has committed by now; false if an open transaction prevents it."""
    newest = int(statements.one("SELECT pg_snapshot_xmax(pg_current_snapshot())::text"))
    deadline = time.monotonic() + within_s
    while True:
        is_visible = feed.horizon() >= newest
        record_changes()
        if is_visible or time.monotonic() > deadline:
            return is_visible
        time.sleep(_POLL_S)


@transaction.atomic
def _record_batch() -> bool:
    locks.hold(CONSUMER)
    cursors = FeedCursor.objects.filter(name=CONSUMER)
    if not Mirror.objects.exists():
        cursors.delete()
        return False
    try:
        batch = feed.read(CONSUMER, kinds=(), limit=feed.MAX_BATCH)
    except ResyncRequired:
        _after_gap(has_cursor=cursors.exists())
        return True
    from_xid, from_id = cursors.values_list("xid", "change_id").get()
    if batch.end != (from_xid, from_id):
        bounds = {"from_xid": from_xid, "from_id": from_id, "to_xid": batch.end.xid}
        statements.changed(_RECORD, **bounds, to_id=batch.end.id)
        feed.acknowledge(batch)
    return batch.has_more


def _after_gap(has_cursor: bool) -> None:
    """The database was rebuilt, restored or failed over, so every mirror compares again."""
    if has_cursor:
        feed.resume(CONSUMER)
    else:
        feed.finish_resync(CONSUMER, feed.begin_resync(CONSUMER))
    Mirror.objects.update(has_gaps=True)
    sending = Mirror.objects.exclude(state__in=(Mirror.State.VERIFYING, Mirror.State.REMOVING))
    sending.update(**comparing_again())
    # Rows that were lost when a verification passed their keys may be back.
    Mirror.objects.filter(state=Mirror.State.VERIFYING).update(scan=FROM_THE_START)
