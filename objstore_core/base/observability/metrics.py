"""The one table of metrics, and counters cheap enough for the hot path.

Here: every metric's name, kind, labels and meaning; counting; writing this process's numbers down;
summing those of all processes into the text Prometheus reads. Not here: the port that serves it
(objstore_site).

A process counts in plain dictionaries and writes them to `$home/run/metrics/NAME-PID-….json` now
and then. It holds a lock beside that file for as long as it lives: process ids mean nothing to
another container. Counters of processes that ended are folded into `retired.json`, so that sums
never fall. Gauges are summed over living processes; those of the store as a whole are the word of
whoever measured last, and nobody's when that is more than `FRESH_S` ago.

Once a store has slept, a process whose counters are unchanged writes to `memory_directory` instead.
"""

# ruff: noqa: E501  one line per entry, whatever its length

from __future__ import annotations

import fcntl
import os
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import accumulate
from pathlib import Path
from secrets import token_hex
from typing import Any

import orjson
from prometheus_client import Metric as MetricFamily
from prometheus_client import generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.registry import Collector

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.observability import memory_directory
from objstore_core.base.observability.peers import Peers

Labels = tuple[str, ...]
Numbers = dict[str, dict[Labels, Any]]

COUNTER, GAUGE, HISTOGRAM = "counter", "gauge", "histogram"
# A gauge that every process would measure alike: not to be summed.
STATE = "state"
FRESH_S = 60.0
_ALIVE, _RETIRED = ".alive", "retired.json"
# Seconds; wide at the top for large bodies.
BOUNDS = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 60)


class Metric:
    """One line of the table. `values` maps label values to a number (or bucket counts and a sum).

    What has no labels, or the one label of `known` values, is shown as 0 before it is counted:
    Prometheus takes a series that begins at 1 for one that never rose.
    """

    __slots__ = ("doc", "kind", "known", "labels", "lowest", "name", "values")

    def __init__(
        self,
        name: str,
        kind: str,
        doc: str,
        *labels: str,
        known: tuple[str, ...] = (),
        lowest: bool = False,
    ) -> None:
        assert name not in table, name
        assert not known or len(labels) == 1, name
        self.name = name
        self.kind = kind
        self.doc = doc
        self.labels = labels
        # The lowest value of any process counts, instead of the latest.
        self.lowest = lowest
        self.known: list[Labels] = [(value,) for value in known] if labels else [()]
        self.values: dict[Labels, Any] = {}
        table[name] = self

    def add(self, labels: Labels = (), by: float = 1) -> None:
        try:
            self.values[labels] += by
        except KeyError:
            self.values[labels] = by

    def set(self, value: float, labels: Labels = ()) -> None:
        self.values[labels] = value

    def observe(self, seconds: float, labels: Labels = ()) -> None:
        self.observe_many((seconds,), labels)

    def observe_many(self, durations_s: Sequence[float], labels: Labels = ()) -> None:
        row = self.values.get(labels)
        if row is None:
            row = self.values[labels] = [0] * (len(BOUNDS) + 1) + [0.0]
        for seconds in durations_s:
            row[bisect_left(BOUNDS, seconds)] += 1
        row[-1] += sum(durations_s)

    def value(self, labels: Labels = ()) -> Any:
        return self.values.get(labels, 0)


table: dict[str, Metric] = {}
CACHES = ("access_keys", "buckets", "bodies")

# fmt: off
requests = Metric("s3_requests_total", COUNTER, "Requests completed or aborted.", "method", "operation", "status")
duration = Metric("s3_request_duration_seconds", HISTOGRAM, "Time from the request headers to the last response byte.", "method", "operation")
in_flight = Metric("s3_requests_in_flight", GAUGE, "Requests being served.")
buffer_limit = Metric("objstore_buffer_limit_bytes", GAUGE, "Size of each pool of memory for bodies.", "pool")
buffer_used = Metric("objstore_buffer_used_bytes", GAUGE, "Memory that is reserved from each pool.", "pool")
queued_requests = Metric("objstore_queued_requests", GAUGE, "Requests that wait, by the pool that they wait for.", "pool")
queue_wait = Metric("objstore_queue_wait_seconds", HISTOGRAM, "Time that queued requests waited for a pool.", "pool")
queue_refusals = Metric("objstore_queue_refusals_total", COUNTER, "Requests refused because a queue was full or took too long.", "pool", known=("requests", "transfers", "uploads"))
spooled = Metric("objstore_spooled_bytes", GAUGE, "Bytes of slow uploads in temporary files.")
connections = Metric("objstore_connections", GAUGE, "Open connections on the S3, Swift and cell ports.")
connections_evicted = Metric("objstore_connections_evicted_total", COUNTER, "Idle connections closed to make room for new ones.")
rest_requests = Metric("objstore_rest_requests_total", COUNTER, "REST requests completed or aborted.", "operation", "status")
rest_duration = Metric("objstore_rest_request_duration_seconds", HISTOGRAM, "Time from a REST request's headers to the last response byte.", "operation")
graphql_operations = Metric("objstore_graphql_operations_total", COUNTER, "GraphQL queries and mutations executed, by whether a field failed.", "type", "outcome")
graphql_cost = Metric("objstore_graphql_cost_total", COUNTER, "The computed cost of executed GraphQL operations.", "type")
graphql_refused = Metric("objstore_graphql_refused_total", COUNTER, "GraphQL requests refused as invalid or over a limit.", "code")
graphql_errors = Metric("objstore_graphql_field_errors_total", COUNTER, "GraphQL fields that failed.", "code")
put_objects = Metric("s3_put_object_total", COUNTER, "PutObject requests that succeeded.")
get_objects = Metric("s3_get_object_total", COUNTER, "GetObject requests that succeeded.")
delete_objects = Metric("s3_delete_object_total", COUNTER, "DeleteObject requests that succeeded.")
head_objects = Metric("s3_head_object_total", COUNTER, "HeadObject requests that succeeded.")
list_objects = Metric("s3_list_objects_total", COUNTER, "Object and version listings served.")
objects_stored = Metric("s3_objects_stored_total", STATE, "Objects in each of the 1000 largest buckets, as of the last usage update.", "bucket")
bytes_stored = Metric("s3_bytes_stored_total", STATE, "Bytes in each of the 1000 largest buckets, as of the last usage update.", "bucket")
swift_requests = Metric("objstore_swift_requests_total", COUNTER, "Swift requests completed or aborted.", "operation", "status")
swift_duration = Metric("objstore_swift_request_duration_seconds", HISTOGRAM, "Time from a Swift request's headers to the last response byte.", "operation")
swift_bytes = Metric("objstore_swift_bytes_total", COUNTER, "Bytes of Swift request (`in`) and response (`out`) bodies.", "direction")
swift_expired = Metric("objstore_swift_expired_objects_total", COUNTER, "Objects deleted because their `X-Delete-At` had passed.")
sftp_requests = Metric("objstore_sftp_requests_total", COUNTER, "Calls of the store for SFTP clients, by the HTTP status that S3 would give.", "operation", "status")
sftp_duration = Metric("objstore_sftp_request_duration_seconds", HISTOGRAM, "Duration of those calls.", "operation")
sftp_bytes = Metric("objstore_sftp_bytes_total", COUNTER, "Bytes of files that SFTP clients wrote (`in`) and read (`out`).", "direction")
sftp_logins = Metric("objstore_sftp_logins_total", COUNTER, "SFTP log-ins that were `accepted`, `refused` or `throttled`. Each key that a client offers counts.", "outcome")
upload_bytes = Metric("s3_upload_bytes_total", COUNTER, "Bytes of request bodies.")
download_bytes = Metric("s3_download_bytes_total", COUNTER, "Bytes of response bodies.")
auth_success = Metric("s3_auth_success_total", COUNTER, "Requests authenticated.")
auth_failure = Metric("s3_auth_failure_total", COUNTER, "Requests whose authentication failed.")
certificate_expiry = Metric("objstore_tls_certificate_expiry_timestamp_seconds", STATE, "Unix time at which the first of the HTTPS certificates in use expires.", lowest=True)
cache_hits = Metric("s3_cache_hits_total", COUNTER, "Cache hits.", "cache_type", known=CACHES)
cache_misses = Metric("s3_cache_misses_total", COUNTER, "Cache misses, including stale entries.", "cache_type", known=CACHES)
cache_size = Metric("s3_cache_size_bytes", GAUGE, "Approximate cache size in bytes.", "cache_type")
errors = Metric("s3_errors_total", COUNTER, "Error responses.", "error_type", "operation")
coalesced = Metric("s3_coalesced_requests_total", COUNTER, "Uncached reads that shared another request's read.")
rate_accepted = Metric("s3_rate_limit_accepted_total", COUNTER, "Requests admitted under the in-flight and rate limits.")
rate_rejected = Metric("s3_rate_limit_rejected_total", COUNTER, "Requests rejected by the in-flight limit or a rate limit.")
rate_refusals = Metric("objstore_rate_limit_refusals_total", COUNTER, "Requests rejected by a rate limit.", "scope", known=("tenant", "key", "bucket", "adaptive"))
rate_fallbacks = Metric("objstore_rate_limit_fallbacks_total", COUNTER, "Requests whose rate limits were checked without Redis.")
adaptive_limited = Metric("objstore_adaptive_limit_active", GAUGE, "Processes whose adaptive rate limit was in force at their last request.")
quota_refusals = Metric("objstore_quota_refusals_total", COUNTER, "Writes refused by a quota.", "scope", known=("bucket", "tenant"))
quota_used = Metric("objstore_quota_used_ratio", STATE, "Usage as a share of each of the 1000 fullest quotas, as of the last usage update.", "scope", "name", "unit")
commit_batches = Metric("objstore_commit_batches_total", COUNTER, "Commit batches completed.")
commit_rows = Metric("objstore_commit_rows_total", COUNTER, "Key and upload changes processed in commit batches.")
commit_unknown = Metric("objstore_commit_unknown_total", COUNTER, "Changes whose outcome had to be looked up after a lost commit response.")
lookup_batches = Metric("objstore_lookup_batches_total", COUNTER, "Batched lookup queries sent.")
lookup_rows = Metric("objstore_lookup_rows_total", COUNTER, "Lookups in batched queries.")
segments_sealed = Metric("objstore_segments_sealed_total", COUNTER, "Pack segments sealed, including empty ones.", "why", known=("full", "due", "copies", "placement", "stop", "lease"))
segments_shared = Metric("objstore_segments_shared_total", COUNTER, "Inline erasure-coded segments shared by several uploads.")
namespace_forwarded = Metric("objstore_namespace_forwarded_total", COUNTER, "Requests forwarded to another cell: `served`, `stale` (by a standby copy) or `unreachable`.", "cell", "outcome")
namespace_bytes = Metric("objstore_namespace_forwarded_bytes_total", COUNTER, "Bytes of forwarded request (`out`) and response (`in`) bodies.", "direction")
namespace_mirrored = Metric("objstore_namespace_mirrored_bytes_total", COUNTER, "Bytes sent to another cell by moves and standby copies.", "cell")
namespace_fence = Metric("objstore_namespace_fence_seconds", HISTOGRAM, "How long moving buckets refused writes while their last changes were sent.")
namespace_cell_up = Metric("objstore_namespace_cell_up", STATE, "1 if the cell has reported to the directory cell in the last 15 seconds.", "cell")
namespace_directory_silence = Metric("objstore_namespace_directory_silence_seconds", STATE, "Time since this cell last received the changes of the namespace directory.")
namespace_standby_lag = Metric("objstore_namespace_standby_lag_seconds", STATE, "Age of the oldest change of this cell's buckets that a standby copy lacks.")
namespace_stuck = Metric("objstore_namespace_stuck_buckets", STATE, "Moves and standby copies that are held up, closed copies, lost buckets, buckets that wait for another cell, and buckets with settings that cannot be applied.")
namespace_notices = Metric("objstore_namespace_notices", STATE, "Conflicts, automatic failovers and losses that no operator has dismissed or resolved.", "kind")
namespace_lease_site_up = Metric("objstore_namespace_lease_site_up", STATE, "1 if that site's member of the lease service answers this cell.", "site")
replication_lag = Metric("objstore_replication_lag_seconds", STATE, "Age of the oldest change that a destination lacks.", "bucket", "destination")
replication_objects = Metric("objstore_replication_pending_objects", STATE, "Changes that a destination lacks.", "bucket", "destination")
replication_bytes = Metric("objstore_replication_pending_bytes", STATE, "Bytes that a destination lacks.", "bucket", "destination")
replication_failed = Metric("objstore_replication_failed_objects", STATE, "Changes that failed three times or more.", "bucket", "destination")
replicated_bytes = Metric("objstore_replicated_bytes_total", COUNTER, "Bytes of objects sent to replication destinations.")
imported_bytes = Metric("objstore_imported_bytes_total", COUNTER, "Bytes of objects imported from other stores.")
inventory_reports = Metric("objstore_inventory_reports_total", COUNTER, "Inventory reports completed.")
inventory_rows = Metric("objstore_inventory_rows_total", COUNTER, "Rows of completed inventory reports.")
inventory_waiting = Metric("objstore_inventory_reports_waiting", STATE, "Inventory reports that cannot be written to their destination.")
cdn_purges = Metric("objstore_cdn_purges_total", COUNTER, "Purges that a CDN accepted, repeats included.", "cdn")
cdn_purge_failures = Metric("objstore_cdn_purge_failures_total", COUNTER, "Purge requests that failed.", "cdn")
cdn_purges_queued = Metric("objstore_cdn_purges_queued", STATE, "Purges that are due.", "cdn")
cdn_purge_lag = Metric("objstore_cdn_purge_lag_seconds", STATE, "Age of the oldest change that is not purged.", "cdn")
events_delivered = Metric("objstore_events_delivered_total", COUNTER, "Events that a target accepted.", "target")
read_events_dropped = Metric("objstore_read_events_dropped_total", COUNTER, "Events of reads that were dropped, because a queue was full or a server failed.")
event_listeners = Metric("objstore_event_listeners", GAUGE, "Clients that are listening for events.")
events_queued = Metric("objstore_events_queued", STATE, "Events waiting for delivery.", "target")
events_dead = Metric("objstore_events_dead_letters", STATE, "Events that were given up.", "target")
events_lag = Metric("objstore_events_lag_seconds", STATE, "Age of the oldest event waiting for delivery.", "target")
tier_moves = Metric("objstore_tier_moves_total", COUNTER, "Versions that were moved, restored or re-encoded, or failed to be.", "type", "result")
tier_bytes = Metric("objstore_tier_bytes_total", COUNTER, "Bytes written to and read from remote tiers.", "tier", "direction")
kms_operations = Metric("objstore_kms_operations_total", COUNTER, "Data keys that a provider wrapped or unwrapped, or failed to.", "provider", "operation", "result")
audit_delivered = Metric("objstore_audit_delivered_total", COUNTER, "Audit records that a destination accepted.")
audit_refused = Metric("objstore_audit_refused_total", COUNTER, "Requests that failed because they could not be audited.")
audit_backlog = Metric("objstore_audit_backlog_ratio", STATE, "Undelivered audit records as a share of their limit.", "bucket")
audit_lag = Metric("objstore_audit_lag_seconds", STATE, "Age of the oldest undelivered audit record.", "bucket")
access_log_records = Metric("objstore_access_log_records_total", COUNTER, "Records of bucket access logs that were delivered, refused by the target, or dropped.", "result")
access_level_bytes = Metric("objstore_access_level_bytes", STATE, "Bytes of INTELLIGENT_TIERING versions in each level, as of the last scan.", "level")
access_level_objects = Metric("objstore_access_level_objects", STATE, "INTELLIGENT_TIERING versions in each level, as of the last scan.", "level")
access_records = Metric("objstore_access_records_total", COUNTER, "Reads of INTELLIGENT_TIERING versions that were written to the database, or dropped.", "result")
access_promotions = Metric("objstore_access_promotions_total", COUNTER, "Versions that a read queued for the frequent level, or that were over the day's budget.", "result")
tier_errors = Metric("objstore_tier_errors_total", COUNTER, "Failed calls to remote tiers, including checksum mismatches.", "tier")
tier_scrub_findings = Metric("objstore_tier_scrub_findings_total", COUNTER, "Verifications that found a remote copy damaged.", "tier")
tier_damaged = Metric("objstore_tier_damaged_copies", STATE, "Remote copies that are known to be damaged, up to 10,000.", "tier")
tier_overdue = Metric("objstore_tier_scrub_overdue_copies", STATE, "Remote copies that were not verified within the scrub period, up to 10,000.", "tier")
tier_undeleted = Metric("objstore_tier_undeleted_copies", STATE, "Unused copies that the tier refused to delete, up to 10,000.", "tier")
tier_unprotected = Metric("objstore_tier_unprotected_versions", STATE, "Locked versions that still lack their local copy, up to 10,000.", "tier")
tier_failing_moves = Metric("objstore_tier_failing_moves", STATE, "Versions whose last move, restore or re-encoding failed.", "type")
lifecycle_objects = Metric("objstore_lifecycle_objects_total", COUNTER, "Versions and uploads that lifecycle rules acted on.", "action")
lifecycle_bytes = Metric("objstore_lifecycle_bytes_total", COUNTER, "Size of the versions and uploads that lifecycle rules acted on.", "action")
md5_batches = Metric("objstore_md5_batches_total", COUNTER, "Multi-buffer MD5 batches computed.")
md5_loads = Metric("objstore_md5_loads_total", COUNTER, "Buffers hashed in MD5 batches.")
copies_closed = Metric("objstore_copies_closed_total", COUNTER, "Replicas of open pack segments closed early.", "why", known=("failed", "slow"))
shards_noticed = Metric("objstore_shards_noticed_total", COUNTER, "Times a read found a shard missing or corrupt.", "why", known=("missing", "corrupt"))
hedged_reads = Metric("objstore_hedged_reads_total", COUNTER, "Hedged reads issued because a shard was slow.")
decoded_reads = Metric("objstore_decoded_reads_total", COUNTER, "Stripe ranges reconstructed during reads.")
redis_up = Metric("objstore_redis_up", STATE, "1 if the dispatcher reaches Redis, otherwise 0.", lowest=True)
jobs_done = Metric("objstore_jobs_finished_total", COUNTER, "Job runs by outcome.", "family", "outcome")
jobs_waiting = Metric("objstore_jobs", STATE, "Jobs by type and state.", "family", "state")
nodes = Metric("objstore_nodes", STATE, "Nodes with drives that are not removed.", "state")
hosts = Metric("objstore_hosts", STATE, "Hosts with readable drives. Nodes with the same zone and address are one host.")
drives = Metric("objstore_drives", STATE, "Drives.", "state")
drive_size = Metric("objstore_drive_size_bytes", STATE, "Size of a drive that is not removed.", "drive")
drive_trash = Metric("objstore_drive_trash_bytes", STATE, "Trash on the file system of a drive, which is freed when space is needed.", "drive")
drive_free = Metric("objstore_drive_free_bytes", STATE, "Free bytes of a drive that is not removed.", "drive")
encode_lag = Metric("objstore_encode_lag_seconds", STATE, "Age of the oldest sealed segment not yet erasure-coded.")
scrubbed_bytes = Metric("objstore_scrubbed_bytes_total", COUNTER, "Shard bytes that scrubs have checked.")
scrub_findings = Metric("objstore_scrub_findings_total", COUNTER, "Problems found by scrub and anti-entropy.", "why", known=("missing", "corrupt", "inconsistent", "unreachable"))
moved_bytes = Metric("objstore_moved_bytes_total", COUNTER, "Shard bytes moved between drives.", "why", known=("balance", "spread", "group", "drain"))
scrub_overdue = Metric("objstore_scrub_overdue_segments", STATE, "Segments not verified within the scrub period.")
erasure_overdue = Metric("objstore_erasure_overdue_segments", STATE, "Segments that may hold bytes which were deleted longer ago than the erasure period.")
inconsistent_segments = Metric("objstore_inconsistent_segments", STATE, "Segments whose parity and data disagree and could not be repaired.")
lost_objects = Metric("objstore_lost_objects", STATE, "Versions, and parts of open uploads, whose data is missing or damaged beyond repair.", "kind")
stored_tolerance = Metric("objstore_stored_tolerance", STATE, "Further drives, nodes or zones whose loss all stored data and the journal survive; -1 if some data is unreadable.", "domain")
journal_tolerance = Metric("objstore_journal_tolerance", STATE, "Further drives, nodes or zones after whose loss the database can be rebuilt; -1 if it cannot be now.", "domain")
space_used = Metric("objstore_space_bytes", STATE, "Drive space taken by live, staged, garbage and trash data.", "use")
compression_saved = Metric("objstore_compression_saved_bytes", STATE, "Drive space that compression saves, including parity and copies.")
service_survives = Metric("objstore_service_survives", STATE, "1 if requests are still served after the loss of any one host or zone, and 0 if not. Absent if unknown.", "domain")
members = Metric("objstore_members", STATE, "Members of a highly available cluster, as this host sees them.", "state")
database_primary = Metric("objstore_database_primary", STATE, "1 for the member that runs the primary database, and 0 for the others.", "member")
standby_lag = Metric("objstore_standby_lag_seconds", STATE, "How long a database standby takes to replay a commit.", "member")
standby_lag_bytes = Metric("objstore_standby_lag_bytes", STATE, "WAL that a database standby has yet to replay.", "member")
memory_budget = Metric("objstore_memory_budget_bytes", STATE, "The memory budget of the host or container that runs the dispatcher.")
database_disk_free = Metric("objstore_database_disk_free_bytes", STATE, "Free space for an embedded PostgreSQL, by host and path.", "disk")
database_disk_low = Metric("objstore_database_disk_low", STATE, "1 if the WAL that PostgreSQL may keep could use up the free space above its reserve.", "disk")
database_full = Metric("objstore_database_full", STATE, "1 while writes are refused because the database's disk is nearly full.")
identity_sync_age = Metric("objstore_identity_sync_age_seconds", STATE, "Time since all people of an identity source were last checked.", "source")
backup_overdue = Metric("objstore_backup_overdue", STATE, "1 if no recent database backup has passed its restore test; 0 while backups are off or were never possible.")
backup_missing = Metric("objstore_backup_missing", STATE, "1 if the database has no backup that passed a restore test, even if none is possible; 0 while backups are off.")
backup_age = Metric("objstore_backup_age_seconds", STATE, "Age of the newest database backup that passed its restore test.")
backup_wal_lag = Metric("objstore_backup_wal_lag_seconds", STATE, "Age of the latest time that the database can be restored to, if WAL is archived.")
backup_degraded = Metric("objstore_backup_degraded_files", STATE, "Backup files on the drives that lack a second copy in another failure domain.")
select_queries = Metric("objstore_select_queries_total", COUNTER, "S3 Select queries that were authorized and have ended.", "result", known=("completed", "invalid", "over_limit", "rejected", "cancelled", "failed"))
select_duration = Metric("objstore_select_duration_seconds", HISTOGRAM, "Duration of S3 Select queries, including the wait for a process.")
select_scanned_bytes = Metric("objstore_select_scanned_bytes_total", COUNTER, "Object bytes that S3 Select queries scanned.")
select_returned_bytes = Metric("objstore_select_returned_bytes_total", COUNTER, "Bytes of records that S3 Select queries returned.")
select_workers = Metric("objstore_select_processes", GAUGE, "Query processes, busy or idle.")
select_waiting = Metric("objstore_select_waiting", GAUGE, "S3 Select queries that wait for a process.")
drives_in_doubt = Metric("objstore_drives_in_doubt", STATE, "Drives that have newer data than the database (ahead), or that the last recovery could not see (unverified). Any of them holds collection.", "state")
metadata_damaged = Metric("objstore_metadata_damaged", STATE, "1 while a check has found damage in the database that is not repaired yet.")
metadata_check_age = Metric("objstore_metadata_check_age_seconds", STATE, "Time since the last whole check of the database began.")
problems = Metric("objstore_problems", STATE, "Open problems of `objstore status`, without the acknowledged ones.", "code")
copy_holds = Metric("objstore_copy_holds", STATE, "Number of holds that keep files in place for `objstore backup hold`.")
ownership_held = Metric("objstore_ownership_held", STATE, "1 while work waits for `objstore cluster take-ownership`.")
journal_lag = Metric("objstore_journal_lag_seconds", STATE, "Age of the oldest change not yet copied to drives.")
feed_blocked = Metric("objstore_feed_blocked_seconds", STATE, "How long committed changes have waited behind an open transaction.")
feed_lag = Metric("objstore_feed_lag_seconds", STATE, "Age of the oldest change that a consumer has not acknowledged.", "consumer")
feed_expired = Metric("objstore_feed_cursor_expired", STATE, "1 if a consumer must resync and has not started to.", "consumer")
# fmt: on


def snapshot() -> dict[str, list[Any]]:
    """This process's numbers, ready for JSON."""
    return {
        # A copy: another thread may count something new meanwhile.
        metric.name: [[list(labels), value] for labels, value in metric.values.copy().items()]
        for metric in table.values()
        if metric.values
    }


def write(directory: Path, process: str) -> None:
    """Write this process's numbers down; readers see the old file or the new one."""
    target = _own_file(directory, process)
    content = orjson.dumps(snapshot())
    memory = memory_directory.find(directory)
    if memory and target in _written and _counters(content) == _counters(_written[target]):
        with suppress(OSError):  # it may be full, or just removed
            _replace(memory / target.name, content)
            return
    _replace(target, content)
    if memory:
        (memory / target.name).unlink(missing_ok=True)


def _counters(content: bytes) -> dict[str, list[Any]]:
    rows = orjson.loads(content)
    return {name: rows[name] for name in rows if _kind(name) in (COUNTER, HISTOGRAM)}


def _replace(target: Path, content: bytes) -> None:
    if _written.get(target) == content:
        with suppress(FileNotFoundError):
            os.utime(target)
            return
    draft = target.with_suffix(".draft")
    draft.write_bytes(content)
    draft.replace(target)
    _written[target] = content


def has_readers(directory: Path) -> bool:
    """Whether the sums were asked for in the last ten minutes."""
    try:
        return abs(clock.timestamp() - _read_marker(directory).stat().st_mtime) < 600
    except OSError:
        return False


def _read_marker(directory: Path) -> Path:
    return (memory_directory.find(directory) or directory) / "lock"


def exposition(directory: Path) -> str:
    """The `totals` in Prometheus' text format."""
    return generate_latest(_Collector(totals(directory))).decode()


def totals(directory: Path) -> Numbers:
    """The sum over all processes and `OBJSTORE_METRICS_PEERS`."""
    sums = _sums(directory)
    if names := config().metrics.peers:
        own = _identity(directory)
        for home, rows, has_answered in _peers.collect(names):
            if home != own:
                lasting = {n: rows[n] for n in rows if _kind(n) in (COUNTER, HISTOGRAM)}
                _merge(sums, rows if has_answered else lasting)
    return sums


def export(directory: Path) -> str:
    """The sum over this home's processes alone, as JSON for its peers."""
    rows = _to_rows(_sums(directory))
    return orjson.dumps({"id": _identity(directory), "metrics": rows}).decode()


_peers = Peers()
_written: dict[Path, bytes] = {}


def _identity(directory: Path) -> str:
    """Lasts as long as the counters in the directory, whatever the home's address."""
    file = directory / "id"
    with _locked(directory):
        if not file.exists() or not file.stat().st_size:
            file.write_text(token_hex(16))
        return file.read_text()


def _to_rows(sums: Numbers) -> dict[str, list[Any]]:
    return {n: [[list(labels), v] for labels, v in rows.items()] for n, rows in sums.items()}


class _Collector(Collector):
    """Presents the summed values of all processes to prometheus_client."""

    def __init__(self, sums: Numbers) -> None:
        self._sums = sums

    def collect(self) -> Iterator[MetricFamily]:
        for metric in table.values():
            rows = self._sums.get(metric.name, {})
            yield _histogram(metric, rows) if metric.kind == HISTOGRAM else _scalar(metric, rows)


# Of this process: its file, and the open lock that says it lives.
_own: dict[tuple[Path, str], tuple[int, Path, int]] = {}


def _own_file(directory: Path, process: str) -> Path:
    """Where this process writes; its lock is taken with the first call."""
    known = _own.get((directory, process))
    if known is not None:
        pid, target, lock = known
        if pid == os.getpid() and target.with_suffix(_ALIVE).exists():
            return target
        # Forgotten first: were the new ones not to be had, it would be closed again next time.
        del _own[directory, process]
        if pid == os.getpid():
            os.close(lock)  # somebody took the files away
    directory.mkdir(parents=True, exist_ok=True)
    target = directory / f"{process}-{os.getpid()}-{token_hex(4)}.json"
    with _locked(directory):
        lock = os.open(target.with_suffix(_ALIVE), os.O_CREAT | os.O_RDWR, 0o644)
        fcntl.flock(lock, fcntl.LOCK_EX)
    _own[directory, process] = os.getpid(), target, lock
    return target


def _sums(directory: Path) -> Numbers:
    directory.mkdir(parents=True, exist_ok=True)
    sums: Numbers = {}
    with _locked(directory):
        with suppress(OSError):
            _read_marker(directory).touch()
        _retire(directory)
        fresh_since = clock.timestamp() - FRESH_S
        written = map(_latest, sorted(directory.glob("*.json")))
        for written_at, rows in sorted(written, key=lambda one: one[0]):
            is_fresh = written_at >= fresh_since
            _merge(sums, {n: rows[n] for n in rows if is_fresh or _kind(n) != STATE})
    return sums


def _latest(path: Path) -> tuple[float, dict[str, list[Any]]]:
    """When a process last wrote its numbers, and what they were."""
    if (memory := memory_directory.find(path.parent)) and (rows := _load(memory / path.name)):
        with suppress(FileNotFoundError):
            return (memory / path.name).stat().st_mtime, rows
    return path.stat().st_mtime, _load(path)


def _retire(directory: Path) -> None:
    """Fold the counters of processes that ended into one file, then forget theirs."""
    retired = directory / _RETIRED
    ended = [path for path in directory.glob("*.json") if path != retired and not _is_alive(path)]
    if not ended:
        return
    sums: Numbers = {}
    for path in [retired, *ended]:
        rows = _load(path)
        _merge(sums, {n: rows[n] for n in rows if _kind(n) in (COUNTER, HISTOGRAM)})
    draft = retired.with_suffix(".draft")
    draft.write_bytes(orjson.dumps(_to_rows(sums)))
    draft.replace(retired)
    for path in ended:
        if memory := memory_directory.find(directory):
            (memory / path.name).unlink(missing_ok=True)
        for suffix in (".json", ".draft", _ALIVE):
            path.with_suffix(suffix).unlink(missing_ok=True)


def _merge(sums: Numbers, more: dict[str, list[Any]]) -> None:
    """Add; of what is not to be added up, the later word counts. Later versions may know a metric
    by other labels or bounds, or not at all: such rows are passed over.
    """
    for name, rows in more.items():
        metric = table.get(name)
        if metric is None:
            continue
        if metric.kind == STATE and not metric.lowest:
            sums.pop(name, None)
        into = sums.setdefault(name, {})
        for labels, value in rows:
            key = tuple(labels)
            if len(key) != len(metric.labels):
                continue
            if metric.lowest:
                into[key] = min(into.get(key, value), value)
            elif metric.kind != HISTOGRAM:
                into[key] = into.get(key, 0) + value
            elif len(value) == len(BOUNDS) + 2:
                old = into.get(key) or [0] * len(value)
                into[key] = [a + b for a, b in zip(old, value, strict=True)]


def _scalar(metric: Metric, rows: dict[Labels, Any]) -> MetricFamily:
    family_type = CounterMetricFamily if metric.kind == COUNTER else GaugeMetricFamily
    family = family_type(metric.name, metric.doc, labels=metric.labels)
    if metric.kind != STATE:
        rows = dict.fromkeys(metric.known, 0) | rows
    for labels, value in sorted(rows.items()):
        family.add_metric(labels, value)
    return family


def _histogram(metric: Metric, rows: dict[Labels, Any]) -> MetricFamily:
    family = HistogramMetricFamily(metric.name, metric.doc, labels=metric.labels)
    bounds = [*map(str, BOUNDS), "+Inf"]
    for labels, (*counts, total_s) in sorted(rows.items()):
        family.add_metric(labels, list(zip(bounds, accumulate(counts), strict=True)), total_s)
    return family


def _load(path: Path) -> dict[str, list[Any]]:
    try:
        loaded: dict[str, list[Any]] = orjson.loads(path.read_bytes())
    except (FileNotFoundError, orjson.JSONDecodeError):
        return {}
    return loaded


def _kind(name: str) -> str:
    return table[name].kind if name in table else ""


def _is_alive(path: Path) -> bool:
    """Is the lock beside this file held?"""
    try:
        fd = os.open(path.with_suffix(_ALIVE), os.O_RDWR)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(fd)
    return False


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    fd = os.open(directory / "lock", os.O_CREAT | os.O_RDWR, 0o644)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)
