"""The record of deleted versions, which commits write and the journal keeps (sql/merge.sql).

Only a tombstone shows that a version was deleted. That one copy lacks it shows nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from uuid import UUID

import orjson

from objstore_core.django_helpers import statements
from objstore_features.namespace.mirror.items import Row

# A cell that is restored to an earlier time than this may bring deleted versions back.
KEEP = timedelta(days=90)

_FIND = """
SELECT x.id, t.is_expiry FROM unnest(%s::uuid[], %s::text[]) AS x (id, key), LATERAL (
    SELECT is_expiry FROM namespace_tombstone WHERE id = tombstone_id(%s, x.key, x.id) OFFSET 0) t
"""
# The tombstone of a delete that found nothing has no lock, whatever the version had.
_UNCHECKED_LOCK = """
SELECT FROM bucket b, unnest(%s::uuid[], %s::text[]) AS x (id, key), LATERAL (
    SELECT FROM missed_delete
     WHERE same(bucket_id, b.id) AND same(key, x.key) AND version_id = x.id LIMIT 1) m, LATERAL (
    SELECT * FROM namespace_tombstone WHERE id = tombstone_id(b.id, x.key, x.id) OFFSET 0) t
WHERE b.id = %s AND b.object_lock AND t.lock_until IS NULL AND t.hold_changed_at IS NULL LIMIT 1
"""
_VERDICTS = """
SELECT sent.id, mirror_stays_deleted(sent, %s::timestamptz)
FROM jsonb_populate_recordset(NULL::version, %s::jsonb) sent
"""
# Without `is_null`: the commit applies a key's tombstone, because it gives the version its own.
_LOCK_COLUMNS = ("id", "key", "lock_mode", "lock_until", "lock_hold", "hold_changed_at")
# They stay while any copy of their bucket is out of step, however long that takes.
_PRUNE = """
DELETE FROM namespace_tombstone WHERE id = ANY (ARRAY(
    SELECT id FROM namespace_tombstone t WHERE created < trusted_time(now()) - %s
       AND NOT EXISTS (SELECT FROM namespace_bucket e
                       WHERE e.id = t.bucket_id AND e.failed_from NOT IN ('', e.standby))
       AND NOT EXISTS (SELECT FROM namespace_mirror m WHERE m.bucket_id = t.bucket_id AND (
           m.purpose <> 'standby' OR m.behind_since IS NOT NULL OR m.last_error <> ''))
    ORDER BY created LIMIT 5000))
"""


def find(bucket_id: UUID | str, versions: Sequence[Sequence[str]]) -> dict[str, bool]:
    """Of versions given as id and key, those with a tombstone, and whether a job deleted each."""
    if not versions:
        return {}
    ids, keys = ([one[column] for one in versions] for column in (0, 1))
    return {str(id_): by_job for id_, by_job in statements.rows(_FIND, ids, keys, bucket_id)}


def prove_deleted(bucket_id: UUID, versions: Sequence[Sequence[str]]) -> bool:
    """Whether each has a tombstone, and damage cannot have hidden its lock from the delete."""
    if len(find(bucket_id, versions)) < len(versions):
        return False
    ids, keys = ([one[column] for one in versions] for column in (0, 1))
    return not (versions and statements.rows(_UNCHECKED_LOCK, ids, keys, bucket_id))


def staying_deleted(bucket_id: str, rows: list[Row], unsent_since: str | None) -> dict[str, bool]:
    """Of another copy's versions, those with a tombstone; false if a lock brings one back."""
    sent = [{name: row[name] for name in _LOCK_COLUMNS} | {"bucket_id": bucket_id} for row in rows]
    found = statements.rows(_VERDICTS, unsent_since, orjson.dumps(sent).decode()) if sent else []
    return {str(id_): verdict for id_, verdict in found if verdict is not None}


def prune() -> None:
    statements.changed(_PRUNE, KEEP)
