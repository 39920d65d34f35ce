"""Deleting or transitioning what a lifecycle action selected."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import orjson
from django.db import transaction

from buckets.values import BucketView
from objects.maintenance import missing_rows
from objects.services.lifecycle.actions import Action
from objects.services.lifecycle.selection import Due, still_due, unguarded
from objects.services.lifecycle.transitions import move_bodies
from objstore_core.base import request_context
from objstore_core.base.errors import StaleRevision
from objstore_core.base.names import new_id
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements

# Keys locked by one transaction. An upload can have 10,000 parts, so each has its own.
BATCH_KEYS = 256

_COMMIT_KINDS = {"expire": "delete", "abort_upload": "abort"}
_LOCK_BUCKET = "SELECT pg_advisory_xact_lock_shared(high, low) FROM lock_bucket(%s)"
_BUSY_KEYS = """
    SELECT key FROM json_array_elements_text(%s) key
     WHERE NOT pg_try_advisory_xact_lock(lock_key(%s, key))
"""
# The commit function is written for the planner settings of the data path.
PLAN_PROBES = """
    SET LOCAL enable_seqscan = off; SET LOCAL enable_hashjoin = off; SET LOCAL jit = off;
    SET LOCAL enable_mergejoin = off; SET LOCAL plan_cache_mode = force_generic_plan
"""
COMMIT = "SELECT outcome FROM commit_versions(%s::jsonb, '{}', '{}', '{}', '{}', '{}', false)"


def expire(bucket: BucketView, action: Action, candidates: Sequence[Due]) -> int:
    """Apply the action to the candidates that are still due, and return how many.

    Each transaction locks its keys and repeats the selection, so an object that was overwritten,
    retagged or locked survives. A key that is being written waits for the next pass. Raises
    `StaleRevision` if the bucket's configuration has changed.
    """
    size = 1 if action.kind == "abort_upload" else BATCH_KEYS
    count, candidates = 0, unguarded(bucket, action, candidates)
    if candidates:
        # After the selection, so that an outdated row cannot have been selected unnoticed.
        missing_rows.require_current([bucket.id], (one.id for one in candidates))
        if action.kind == "abort_upload":
            missing_rows.require_all_uploads()
    for start in range(0, len(candidates), size):
        expired = _expire_batch(bucket, action, candidates[start : start + size])
        metrics.lifecycle_objects.add((action.kind,), by=len(expired))
        metrics.lifecycle_bytes.add((action.kind,), by=sum(one.size for one in expired))
        count += len(expired)
    return count


@transaction.atomic
def _expire_batch(bucket: BucketView, action: Action, candidates: Sequence[Due]) -> list[Due]:
    statements.changed(PLAN_PROBES)
    statements.rows(_LOCK_BUCKET, bucket.id)
    if statements.one("SELECT revision FROM bucket WHERE id = %s", bucket.id) != bucket.revision:
        raise StaleRevision()
    keys = orjson.dumps([one.key for one in candidates]).decode()
    busy = {key for (key,) in statements.rows(_BUSY_KEYS, keys, bucket.id)}
    due = still_due(bucket.id, action, [one for one in candidates if one.key not in busy])
    if not due:
        return []
    if action.target:
        kind, targets = "move", move_bodies(bucket, action.target, due)
    else:
        kind = _COMMIT_KINDS.get(action.kind, "delete_version")
        targets = [_target(bucket, kind, one) for one in due]
    row: dict[str, Any] = {"kind": kind, "decision": 0}
    if context := request_context.current_fields():
        row["context"] = context
    batch = {
        "decisions": [{"bucket": bucket.id}],
        "rows": [row] * len(due),
        "bodies": [
            {"bucket_id": bucket.id, "key": one.key, **target}
            for one, target in zip(due, targets, strict=True)
        ],
    }
    outcomes = statements.rows(COMMIT, orjson.dumps(batch).decode())
    return [one for one, outcome in zip(due, outcomes, strict=True) if outcome == ("done",)]


def _target(bucket: BucketView, kind: str, due: Due) -> dict[str, Any]:
    if kind == "delete":
        return {"id": new_id()} if bucket.versioning else {}  # of the delete marker
    if kind == "abort":
        return {"upload_id": due.id}
    return {"version_id": None if due.is_null else due.id}
