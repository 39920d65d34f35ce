"""What the rows say about the store as a whole, as metrics. The dispatcher measures now and then.

Here: gauges read from tables. Not here: counters, which the process that counts keeps.
"""

from __future__ import annotations

from importlib import import_module

from redis.exceptions import RedisError

from buckets.directory import IS_AT_HOME
from objects.services.reports import availability
from objects.services.tiers import report as tier_report
from objects.services.tiers.access import report as access_report
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.observability import metrics
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_core.django_helpers import statements
from objstore_core.jobs import feed_status, instance, queries
from objstore_core.jobs.catalogue import AUDIT, FAMILIES
from objstore_core.jobs.models import STATES, CopyHold, FeedCursor
from objstore_features.backup import status as backup_status
from objstore_features.cdn import purges as cdn_purges
from objstore_features.events import delivery
from objstore_features.identity import status as identity_status
from objstore_features.inventory import schedule as inventory_schedule
from objstore_features.namespace import status as namespace_status
from objstore_features.replication.transfers import links
from storage_nodes.cluster import database_disks, exposure, holds, lost_data, survey
from storage_nodes.models import Drive, Node

MEASURE_EVERY_S = 10.0
# While no job is published and nobody reads the metrics.
IDLE_MEASURE_EVERY_S = 60.0
# More buckets than this are not listed one by one: a label per bucket has its price.
MOST_BUCKETS = 1000
_REDIS_TIMEOUT_S = 2.0

USAGE = """
SELECT b.name, u.objects, u.bytes FROM usage u JOIN bucket b ON b.id = u.bucket_id
ORDER BY u.bytes DESC LIMIT %(most)s
"""
QUOTAS = f"""
WITH used AS (
    SELECT b.name, b.tenant_id, b.quota_bytes, b.quota_objects, coalesce(u.objects, 0) AS objects,
           b.id, manifest_bucket(b.tenant_id, b.container_name) AS shares_with,
           coalesce(u.bytes, 0) + (
               SELECT coalesce(sum(p.size), 0) FROM upload x JOIN part p ON p.upload_id = x.id
               WHERE x.bucket_id = b.id AND x.state = 'open') AS bytes
    FROM bucket b JOIN tenant t ON t.id = b.tenant_id LEFT JOIN usage u ON u.bucket_id = b.id
    WHERE (coalesce(b.quota_bytes, b.quota_objects, t.quota_bytes, t.quota_objects) IS NOT NULL
           OR shares_quota(b.tenant_id, b.container_name))
      AND {IS_AT_HOME}
), scopes AS (
    SELECT 'bucket' AS scope, name, u.bytes + coalesce(s.bytes, 0) AS bytes,
           u.objects + coalesce(s.objects, 0) AS objects, quota_bytes, quota_objects
    FROM used u LEFT JOIN (SELECT shares_with, sum(bytes) AS bytes, sum(objects) AS objects
                           FROM used GROUP BY 1) s ON s.shares_with = u.id
    UNION ALL
    SELECT 'tenant', t.name, sum(u.bytes), sum(u.objects), t.quota_bytes, t.quota_objects
    FROM used u JOIN tenant t ON t.id = u.tenant_id GROUP BY t.id
)
SELECT scope, name, unit, coalesce(amount::float8 / nullif(most, 0), 1)
FROM scopes, LATERAL (VALUES ('bytes', bytes, quota_bytes), ('objects', objects, quota_objects))
    q (unit, amount, most)
WHERE most IS NOT NULL ORDER BY 4 DESC LIMIT %(most)s
"""
DRIVES = "SELECT state, count(*) FROM drive GROUP BY state"
# A node without drives, as all that are given up for good, is missed by nobody.
NODES = """
SELECT state, count(*) FROM node n
WHERE EXISTS (SELECT FROM drive d WHERE d.node_id = n.id AND d.state <> 'removed') GROUP BY state
"""
_CHECK_AGE = """
SELECT extract(epoch FROM now() - coalesce(max(checked), pg_postmaster_start_time()))
  FROM metadata_check
"""
ROOM = "SELECT id, size_bytes, free_bytes FROM drive WHERE state <> 'removed'"
_TRASH = """
SELECT d.id, (sum(trash_bytes) OVER (PARTITION BY n.host, coalesce(device, -d.id)))::bigint
FROM drive d JOIN node n ON n.id = d.node_id WHERE d.state <> 'removed'
"""
# Replicated policies are never coded, however long they lie.
ENCODE_LAG = """
SELECT extract(epoch FROM now() - min(sealed_at)) FROM segment
WHERE state = 'sealed' AND layout = 'replicated' AND storage_policy LIKE 'ec-%%'
"""


class Gauges:
    """Measures when it is time to, and writes this process's numbers down."""

    def __init__(self) -> None:
        self._measure_at = self._idle_until = 0.0

    def keep(self, *, is_idle: bool = False) -> None:
        """Called each round; does nothing most of the time."""
        if not is_idle:
            self._idle_until = 0.0
        now = clock.monotonic()
        if now < self._measure_at:
            return
        self._measure_at = now + MEASURE_EVERY_S
        directory = config().home / "run" / "metrics"
        if now >= self._idle_until or metrics.has_readers(directory):
            measure()
            _ping_redis()
            self._idle_until = now + IDLE_MEASURE_EVERY_S
        metrics.write(directory, "dispatcher")


def measure() -> None:
    """Set every gauge from the rows as they are now."""
    counts = queries.counts()
    metrics.jobs_waiting.values = {
        (family, state): counts.get((family, state), 0) for family in FAMILIES for state in STATES
    }
    metrics.memory_budget.set(config().memory.limit)
    access_report.measure()
    # Waiting records have a job, so a store that audits nothing is spared the query.
    if metrics.audit_lag.values or any(counts.get((AUDIT.name, state)) for state in STATES):
        import_module("objstore_features.audit.status").measure()
    availability.measure()
    backup_status.measure()
    cdn_purges.measure()
    identity_status.measure()
    database_disks.publish()
    delivery.measure()
    inventory_schedule.measure()
    links.measure()
    namespace_status.measure()
    tier_report.measure()
    usage = statements.rows(USAGE, most=MOST_BUCKETS)
    metrics.objects_stored.values = {(name,): objects for name, objects, _ in usage}
    metrics.bytes_stored.values = {(name,): size for name, _, size in usage}
    quotas = statements.rows(QUOTAS, most=MOST_BUCKETS)
    metrics.quota_used.values = {row[:3]: row[3] for row in quotas}
    counted = dict(statements.rows(DRIVES))
    metrics.drives.values = {(state,): counted.get(state, 0) for state in Drive.State.values}
    found = dict(statements.rows(NODES))
    metrics.nodes.values = {(state,): found.get(state, 0) for state in Node.State.values}
    room = statements.rows(ROOM)
    metrics.drive_size.values = {(str(number),): size for number, size, _ in room}
    metrics.drive_free.values = {(str(number),): free for number, _, free in room}
    metrics.drive_trash.values = {(str(number),): size for number, size in statements.rows(_TRASH)}
    _publish_survey()
    _publish_losses()
    lag_s = statements.rows(ENCODE_LAG)[0][0]
    metrics.encode_lag.set(0.0 if lag_s is None else float(lag_s))
    metrics.hosts.set(exposure.host_count())
    metrics.journal_tolerance.values = {
        (name,): -1 if spare is None else spare for name, spare in exposure.of_journal().items()
    }
    hold = holds.current()
    metrics.drives_in_doubt.values = {
        ("ahead",): len(hold.ahead),
        ("unverified",): len(hold.unverified),
    }
    metrics.metadata_damaged.set(int(bool(hold.damage)))
    metrics.metadata_check_age.set(float(statements.one(_CHECK_AGE)))
    metrics.copy_holds.set(CopyHold.objects.count())
    metrics.ownership_held.set(int(bool(instance.hold())))
    metrics.journal_lag.set(feed_status.journal_lag_s())
    blocker, consumers = feed_status.blocker(), feed_status.consumers()
    metrics.feed_blocked.set(blocker.blocked_s if blocker else 0.0)
    metrics.feed_lag.values = {(one.name,): one.lag_s for one in consumers}
    metrics.feed_expired.values = {
        (one.name,): int(one.state == FeedCursor.EXPIRED) for one in consumers
    }


def _ping_redis() -> None:
    if not (url := config().redis.url):
        return
    try:
        with RedisAddress.parse(url).client(timeout_s=_REDIS_TIMEOUT_S) as client:
            client.ping()
    except RedisError, OSError:
        metrics.redis_up.set(0)
    else:
        metrics.redis_up.set(1)


def _publish_survey() -> None:
    found = survey.latest()
    if found is None:
        metrics.stored_tolerance.values = {}
        return
    metrics.scrub_overdue.set(found["scrub"]["overdue"])
    if "erasure_overdue" in found:  # not if a worker of an earlier release took the survey
        metrics.erasure_overdue.set(found["erasure_overdue"])
    metrics.inconsistent_segments.set(found["scrub"]["inconsistent"])
    tolerance = found["stored"]["tolerance"].items()
    metrics.stored_tolerance.values = {(name,): n for name, n in tolerance if n is not None}
    metrics.compression_saved.set(found["space"].get("saved_bytes", 0))
    metrics.space_used.values = {
        (use,): found["space"][f"{use}_bytes"] for use in ("live", "staged", "garbage", "trash")
    }


def _publish_losses() -> None:
    lost = lost_data.counts()
    metrics.lost_objects.values = {("version",): lost["versions"], ("part",): lost["parts"]}
    if lost["segments"]:
        metrics.stored_tolerance.values = {(name,): -1 for name in exposure.DOMAINS}
