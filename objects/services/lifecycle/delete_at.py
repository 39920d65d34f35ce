"""Deletes current versions whose `X-Delete-At` has passed, as a lifecycle rule would."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import orjson
from django.db import transaction

from buckets import directory
from buckets.models import Bucket
from buckets.values import BucketView
from objects.maintenance import missing_rows
from objects.maintenance.indexes import EXPIRING
from objects.services import table_guard
from objects.services.lifecycle.expiry import BATCH_KEYS, COMMIT, PLAN_PROBES
from objstore_core.base import request_context
from objstore_core.base.names import new_id
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements

# A position is a time and a version id. Times have ten digits, so they sort as text.
START = ("", "00000000-0000-0000-0000-000000000000")

# With `now()`, unlike `clock_timestamp()`, the index scan ends at the first time in the future.
_NOW = "floor(extract(epoch FROM trusted_time(now())))::bigint::text"
_DUE = f"""
    SELECT headers ->> 'x-delete-at', id, bucket_id, key, EXISTS (
               SELECT FROM bucket_document d
                WHERE d.bucket_id = version.bucket_id AND d.kind = 'iceberg' OFFSET 0)
      FROM version
     WHERE {EXPIRING} AND (headers ->> 'x-delete-at', id) > (%s, %s::uuid)
       AND headers ->> 'x-delete-at' <= {_NOW}
       AND (is_latest AND headers ->> 'x-delete-at' <= {_NOW}) IS TRUE  -- see sql/rechecks.sql
       AND NOT lock_hold AND retention_holds(lock_until) IS NOT TRUE
     ORDER BY 1, 2 LIMIT {BATCH_KEYS}
"""


def expire_page(after: tuple[str, str]) -> tuple[int, tuple[str, str] | None]:
    """Delete one page of due objects. Returns how many, and the position to go on from.

    Each delete is conditional on its version still being the newest of its key. It names no
    version, so it adds a marker in a versioned bucket. A busy key waits for the next pass.
    """
    page = statements.rows(_DUE, *after)
    if not page:
        return 0, None
    position, waiting = (page[-1][0], str(page[-1][1])), directory.unconfirmed_ids()
    due = _unguarded([row for row in page if row[2] not in waiting])
    if not due:
        return 0, position
    # Events and replication then treat the delete as an expiration.
    context = request_context.current.get() or request_context.RequestContext("")
    with request_context.acting_as(replace(context, operation="lifecycle")):
        fields = request_context.current_fields()
    buckets = list({bucket_id for _, _, bucket_id, _ in due})
    missing_rows.require_current(buckets, (version_id for _, version_id, _, _ in due))
    batch = {
        "decisions": [{"bucket": bucket_id} for bucket_id in buckets],
        "rows": [
            {
                "kind": "delete",
                "decision": buckets.index(bucket_id),
                "conditions": {"id": version_id},
                "context": fields,
            }
            for _, version_id, bucket_id, _ in due
        ],
        "bodies": [{"id": new_id(), "bucket_id": one[2], "key": one[3]} for one in due],
    }
    with transaction.atomic():
        statements.changed(PLAN_PROBES)
        count = statements.rows(COMMIT, orjson.dumps(batch).decode()).count(("done",))
    metrics.swift_expired.add(by=count)
    return count, position


def _unguarded(page: list[Any]) -> list[Any]:
    """The rows without their last column, which marks a warehouse. A table's files are left out."""
    warehouses = Bucket.objects.filter(id__in={row[2] for row in page if row[4]})
    guards = {one.id: table_guard.for_job(BucketView.of(one)) for one in warehouses}
    return [row[:4] for row in page if not (row[2] in guards and guards[row[2]].protects(row[3]))]
