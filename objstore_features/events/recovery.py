"""Fills the delivery queue of a rebuilt database, in the transaction of the rebuild."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from itertools import islice
from typing import Any
from uuid import UUID

from psycopg.types.json import Jsonb

from buckets.configuration.notifications import Notifications
from objstore_features.events import fan_out, records
from objstore_features.events.fan_out import Recipient
from storage_nodes.journal import changes
from storage_nodes.journal.changes import ObjectChange, RowChange
from storage_nodes.journal.format import Place
from storage_nodes.journal.rebuild.history import History
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.rebuild.tables import Connection

_TARGETS = """
    SELECT e.name, e.id, t.canonical_id, e.format, e.created
      FROM event_target e LEFT JOIN tenant t ON t.id = e.tenant_id ORDER BY e.name
"""
_RESTORE = """
    INSERT INTO event_delivery
           (id, target_id, bucket, key, record, dead, since, last_error, attempts)
    SELECT id, target_id, bucket, key, record, dead, since, last_error, 0 FROM event_saved
     WHERE target_id IN (SELECT id FROM event_target);
    SELECT setval(pg_get_serial_sequence('event_delivery', 'id'), max(id)) FROM event_saved
"""
# `snap_bucket_document` and `event` are where the rebuild has staged the journal.
_RULES = """
    SELECT payload #>> '{body,bucket_id}', payload #>> '{body,body}' FROM snap_bucket_document
     WHERE payload #>> '{body,kind}' = %s
"""
_CHANGES = """
    SELECT xid, id, payload #- '{body,extents}' FROM event
     WHERE kind = ANY (%s) AND (xid, id) > (%s, %s)
        OR payload #>> '{body,table}' = 'bucket_document' AND payload #>> '{body,row,kind}' = %s
     ORDER BY xid, id
"""
_QUEUE = """
    INSERT INTO event_delivery (target_id, bucket, key, record, dead, last_error, attempts)
    VALUES (%s, %s, %s, %s, false, '', 0)
"""
# The positions of the old database mean nothing here, and the next snapshot must hold the queue.
_RESTART = """
    INSERT INTO event_saved (id, target_id, bucket, key, record, dead, since, last_error)
    SELECT id, target_id, bucket, key, record, dead, since, last_error FROM event_delivery
    ON CONFLICT DO NOTHING;
    DELETE FROM event_checkpoint;
    INSERT INTO event_checkpoint (id, xid, change_id, complete_until) VALUES (1, 0, 0, now())
"""


def restore_queue(connection: Connection, history: History, report: Report) -> None:
    """Queue every event that may not have been delivered, and report those that cannot be made."""
    targets = connection.execute(_TARGETS).fetchall()
    if not targets:
        return
    snapshot_at = datetime.fromisoformat(str(history.about["at"]))
    saved = connection.execute("SELECT xid, change_id, complete_until FROM event_checkpoint")
    *position, complete_until = saved.fetchone() or (0, 0, None)
    if complete_until is None or complete_until < snapshot_at:
        # The changes between the two are only in the snapshot, which has no history.
        position = [0, 0]
        since = f"from {complete_until.isoformat()} " if complete_until else ""
        report.events_lost = [
            f"{name}: any that were still undelivered, of changes {since}until"
            f" {snapshot_at.isoformat()}"
            for name, *_, created in targets
            if created < snapshot_at
        ]
    connection.execute(_RESTORE)
    recipients = {name: Recipient(*rest) for name, *rest, _ in targets}
    made = _events_after(connection, Place(*position), recipients)
    while batch := list(islice(made, 1000)):
        connection.cursor().executemany(_QUEUE, batch)
    connection.execute(_RESTART)
    [(report.events_queued,)] = connection.execute(
        "SELECT count(*) FROM event_delivery WHERE NOT dead"
    )


def _events_after(
    connection: Connection, position: Place, recipients: dict[str, Recipient]
) -> Iterator[tuple[Any, ...]]:
    """Each change meets the rules of its own time, as it did in the lost database."""
    rules = {
        UUID(bucket_id): Notifications.loads(document)
        for bucket_id, document in connection.execute(_RULES, [Notifications.KIND])
    }
    with connection.cursor(name="events") as cursor:
        cursor.execute(_CHANGES, [list(records.KINDS), *position, Notifications.KIND])
        for xid, change_id, entry in cursor:
            change = changes.parse(Place(xid, change_id), {"context": None} | entry)
            if isinstance(change, RowChange):
                bucket_id = UUID(change.row["bucket_id"])
                rules.pop(bucket_id, None)
                if change.operation != "delete":
                    rules[bucket_id] = Notifications.loads(change.row["body"])
            elif isinstance(change, ObjectChange) and change.bucket_id in rules:
                for one in fan_out.of_change(change, rules[change.bucket_id], recipients):
                    yield one.target_id, one.bucket, one.key, Jsonb(one.record)
