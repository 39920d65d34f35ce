"""What takes the space on the drives, and reclaiming it on request."""

from collections.abc import Collection
from typing import Any

from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import RECLAIM
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.tenants import audit
from storage_nodes.maintenance.layouts import FINAL, NEEDED, SHARD_BYTES

# Deleted bytes inside segments are measured in this many segments, and extrapolated beyond.
SAMPLE = 100

_RAW = f"{SHARD_BYTES} * cardinality(array_remove(drives, 0))"
_SAVED = f"(size - stored_size) / {NEEDED} * cardinality(drives)"
_TOTALS = f"""
SELECT count(*) FILTER (WHERE {FINAL}), sum({_RAW}) FILTER (WHERE {FINAL}),
       sum({_RAW}) FILTER (WHERE NOT {FINAL}), sum({_SAVED})
  FROM segment WHERE state <> 'dead'
"""
_LIVE_FRACTION = f"""
SELECT sum(raw * least(1, (
           SELECT coalesce(sum(bytes), 0) FROM (
               SELECT DISTINCT "offset", coalesce(segment_record_length(record_size), length) bytes
                 FROM extent WHERE segment_id = sample.id) referenced) / size))
       / nullif(sum(raw), 0)
  FROM (SELECT id, size, {_RAW} AS raw FROM segment WHERE {FINAL} AND size > 0
         ORDER BY uuid_hash(id) LIMIT {SAMPLE}) sample
"""
_RETIRED = f"""
SELECT sum({_RAW}) FROM (
    SELECT r.layout, r.drives, s.size, s.storage_policy,
           CASE WHEN r.epoch = s.epoch THEN s.stored_size END AS stored_size
      FROM retired_layout r JOIN segment s ON s.id = r.segment_id WHERE trashed_at IS NULL) retired
"""
_TRASH = "SELECT sum(trash_bytes) FROM drive WHERE state NOT IN ('gone', 'removed')"


def usage() -> dict[str, Any]:
    """Bytes on the drives, including parity and copies."""
    count, final, staged, saved = (int(value or 0) for value in statements.rows(_TOTALS)[0])
    live = int(final * (statements.one(_LIVE_FRACTION) or 0))
    return {
        "live_bytes": live,
        "staged_bytes": staged,
        "garbage_bytes": final - live + retired_bytes(),
        "trash_bytes": int(statements.one(_TRASH) or 0),
        "saved_bytes": saved,
        "estimated": count > SAMPLE,
    }


def retired_bytes() -> int:
    """Of the files that wait to be moved to the trash."""
    return int(statements.one(_RETIRED) or 0)


def saved_bytes(policies: Collection[str]) -> int:
    """What compression saves under these policies. Re-encoding needs that space for a while."""
    condition = "state = 'stored' AND storage_policy = ANY (%s)"
    total = statements.one(f"SELECT sum({_SAVED}) FROM segment WHERE {condition}", list(policies))
    return int(total or 0)


@transaction.atomic
def reclaim(*, actor: str) -> Job:
    """Queue the job that frees staged, garbage and trash bytes."""
    enqueue(RECLAIM)
    audit.record(actor, "cluster.reclaim", "store")
    return Job.objects.get(family=RECLAIM.name, key="")
