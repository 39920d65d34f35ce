"""Makes repair yield to clients while all data would still have a spare shard after another loss.

A worker rests after a repair for a multiple of the time that it took, so repair keeps a fixed share
of its full speed on any hardware, and always finishes.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from uuid import UUID

from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES, REPAIR
from objstore_core.jobs.models import READY, Job
from objstore_core.jobs.step import NotYet, Step
from objstore_features.activity.recorder import FLUSH_EVERY_S, LATENCY_BOUNDS_S, WHOLE_STORE

# With this many shards more than it needs, a segment still has a spare one after the next loss.
SAFE_SPARE_SHARDS = 2
REST_FACTOR = 3
MAX_REST_S = 10.0
# The mean number of requests in progress from which clients count as active.
ACTIVE_REQUESTS = 0.25
_CHECK_EVERY_S = 1.0

# A repair's priority is its number of spare shards, or 100 more once it has had to wait.
_URGENT = [spare + waited for spare in range(SAFE_SPARE_SHARDS) for waited in (0, 100)]
# Sent and unsent jobs are asked for separately, because each kind has its own index.
_CAN_WAIT = """
WITH due AS NOT MATERIALIZED (
    SELECT * FROM job WHERE state = 'ready' AND run_at <= statement_timestamp()
), sent AS (
    SELECT family, priority, sent_at FROM due
     WHERE family = ANY (%(pool)s) AND sent_at IS NOT NULL
       AND NOT EXISTS (SELECT FROM paused_job_types() p WHERE p.name = due.family)
)
SELECT EXISTS (SELECT FROM sent WHERE family = %(repair)s)
   AND NOT EXISTS (
       SELECT FROM sent WHERE CASE WHEN family = %(repair)s THEN priority = ANY (%(urgent)s)
           ELSE sent_at < statement_timestamp() - make_interval(secs => %(max_rest_s)s) END)
   AND NOT EXISTS (
       SELECT FROM due
        WHERE family = %(repair)s AND sent_at IS NULL AND priority = ANY (%(urgent)s))
"""
# Of this minute, and of the last one until this one's first requests have been saved.
_REQUESTS_IN_PROGRESS = """
SELECT sum(requests * duration_s) / greatest(1, extract(epoch FROM statement_timestamp() - min(at)))
  FROM traffic_sample, unnest(latencies, %(durations_s)s::float8[]) AS bucket (requests, duration_s)
 WHERE tenant_id = %(tenant)s AND step_s = 60
   AND at BETWEEN statement_timestamp() - make_interval(secs => %(within_s)s)
              AND statement_timestamp()
"""


def let_urgent_pass(job_id: UUID, cursor: object) -> Iterator[Step]:
    """Send a repair that can wait to the back of the broker's queue if an urgent one is in it.

    All repairs ahead of the urgent one would otherwise run without a rest. The cursor records
    that a job has given way, which it does only once.
    """
    urgent = Job.objects.filter(family=REPAIR.name, priority__in=_URGENT)
    if (
        cursor is None
        and urgent.filter(state=READY, sent_at__isnull=False).exists()
        and not urgent.filter(pk=job_id).exists()
        and has_active_clients()
    ):
        yield Step(done=0, cursor="gave way")
        raise NotYet("a more urgent repair goes first", after_s=0)


def rest(worked_s: float, spare_shards: int, step: Step) -> Iterator[Step]:
    """Wait after the repair of a segment that had `spare_shards`, yielding `step` meanwhile."""
    left_s = min(worked_s * REST_FACTOR, MAX_REST_S) if spare_shards >= SAFE_SPARE_SHARDS else 0
    while left_s > 0 and has_active_clients() and _can_wait():
        time.sleep(min(left_s, _CHECK_EVERY_S))
        left_s -= _CHECK_EVERY_S
        yield step


def has_active_clients() -> bool:
    """Whether clients have kept the store busy for about the last minute."""
    [(mean,)] = statements.rows(
        _REQUESTS_IN_PROGRESS,
        durations_s=[*LATENCY_BOUNDS_S, LATENCY_BOUNDS_S[-1]],
        tenant=WHOLE_STORE,
        within_s=60 + 2 * FLUSH_EVERY_S,
    )
    return bool(mean and mean >= ACTIVE_REQUESTS)


def _can_wait() -> bool:
    """Whether more repairs follow, none is urgent, and no other job is starved of this worker."""
    [(can_wait,)] = statements.rows(
        _CAN_WAIT,
        pool=[name for name, family in FAMILIES.items() if not family.external],
        repair=REPAIR.name,
        urgent=_URGENT,
        max_rest_s=MAX_REST_S,
    )
    return bool(can_wait)
