# Alerts on an objstore deployment; docs/monitoring.md says what to do about each.
#
#   rule_files: [objstore.rules.yml]
#   scrape_configs:
#     - job_name: objstore
#       static_configs: [{targets: ["127.0.0.1:9091"]}]

groups:
  - name: objstore
    rules:
      - alert: ObjstoreDown
        expr: up{job="objstore"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The metrics endpoint on {{ $labels.instance }} is unreachable."}

      - alert: ObjstoreNotMeasured
        expr: absent(objstore_jobs)
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "Cluster metrics are missing: the dispatcher or the database is down."}

      - alert: ObjstoreRedisDown
        # A range, because a dispatcher that waits for Redis reports less often.
        expr: max_over_time(objstore_redis_up[2m]) == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Redis is unreachable from {{ $labels.instance }}, so background jobs wait."}

      - alert: ObjstoreErrors
        expr: |
          sum(rate(s3_requests_total{status=~"5.."}[5m]))
            - (sum(rate(s3_errors_total{error_type="RateLimited"}[5m])) or vector(0))
            > 0.01 * sum(rate(s3_requests_total[5m]))
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "More than 1% of requests fail with a server error."}

      - alert: ObjstoreSlow
        expr: |
          histogram_quantile(0.99, sum by (le, operation)
            (rate(s3_request_duration_seconds_bucket{operation=~"PutObject|HeadObject|GetObject"}[5m]))) > 5
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The p99 latency of {{ $labels.operation }} is above 5 s."}

      - alert: ObjstoreOverloaded
        expr: |
          sum(rate(s3_rate_limit_rejected_total[5m]))
            - (sum(rate(objstore_rate_limit_refusals_total{scope!="adaptive"}[5m])) or vector(0)) > 0.001
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Requests are being rejected by the in-flight limit or the adaptive limit."}

      - alert: ObjstoreRequestsQueued
        expr: min_over_time(objstore_queued_requests[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Requests on {{ $labels.instance }} keep waiting for the pool {{ $labels.pool }}."}

      - alert: ObjstoreRateLimited
        expr: sum by (scope) (rate(objstore_rate_limit_refusals_total{scope!="adaptive"}[5m])) > 1
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Clients keep exceeding the rate limit of a {{ $labels.scope }}."}

      - alert: ObjstoreQuotaNearlyFull
        expr: objstore_quota_used_ratio > 0.9
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The {{ $labels.scope }} {{ $labels.name }} uses over 90 % of its quota of {{ $labels.unit }}."}

      - alert: ObjstoreCacheMisses
        expr: |
          sum by (cache_type) (rate(s3_cache_misses_total{cache_type!="bodies"}[15m]))
            > 0.2 * sum by (cache_type) (rate(s3_cache_hits_total[15m]) + rate(s3_cache_misses_total[15m]))
        for: 30m
        labels: {severity: info}
        annotations: {summary: "The {{ $labels.cache_type }} cache miss rate is above 20%."}

      - alert: ObjstoreCertificateExpiring
        expr: objstore_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The HTTPS certificate of {{ $labels.instance }} expires within 14 days, or has expired."}

      - alert: ObjstoreNodeDown
        expr: max(objstore_nodes{state="down"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A storage node is down and its drives are unreachable."}

      - alert: ObjstoreDriveLost
        expr: max(objstore_drives{state=~"gone|fenced"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "At least one drive is missing or fenced."}

      - alert: ObjstoreDriveFills
        expr: |
          objstore_drive_free_bytes + objstore_drive_trash_bytes < 0.1 * objstore_drive_size_bytes
            or predict_linear(objstore_drive_free_bytes[6h], 86400)
              + predict_linear(objstore_drive_trash_bytes[6h], 86400) < 0
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "Drive {{ $labels.drive }} is 90% full, or will be full within a day."}

      - alert: ObjstoreCorruption
        expr: sum(increase(objstore_shards_noticed_total{why="corrupt"}[1h])) > 0
        labels: {severity: warning}
        annotations: {summary: "Reads have found corrupt shards."}

      - alert: ObjstoreEncodeLag
        expr: max(objstore_encode_lag_seconds) > 900 unless max(max_over_time(objstore_copy_holds[15m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Erasure coding is more than 15 minutes behind."}

      - alert: ObjstoreDatabaseBehind
        expr: max(objstore_drives_in_doubt{state="ahead"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Drives have newer data than the database; run `objstore reconcile`."}

      - alert: ObjstoreDrivesUnverified
        expr: max(objstore_drives_in_doubt{state="unverified"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Collection is held until the hosts that a recovery missed return or are removed."}

      - alert: ObjstoreDatabaseDamaged
        expr: max(objstore_metadata_damaged) > 0
        labels: {severity: critical}
        annotations: {summary: "The database is damaged; `objstore status` says what to do."}

      - alert: ObjstoreMetadataCheckOverdue
        expr: min(objstore_metadata_check_age_seconds) > 3 * 86400
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "The database has not been checked for three days; see the job `scrub_metadata`."}

      - alert: ObjstoreJournalLag
        expr: max(objstore_journal_lag_seconds) > 60
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The metadata journal is more than a minute behind the database."}

      - alert: ObjstoreDirectoryUnreachable
        expr: max(objstore_namespace_directory_silence_seconds) > 60
        labels: {severity: critical}
        annotations: {summary: "This cell has not reached the namespace's directory for over a minute."}

      - alert: ObjstoreCellDown
        expr: min by (cell) (objstore_namespace_cell_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The cell {{ $labels.cell }} does not report to the directory."}

      - alert: ObjstoreBucketStandbyLag
        expr: max(objstore_namespace_standby_lag_seconds) > 900
        labels: {severity: warning}
        annotations: {summary: "A standby is over 15 minutes behind its bucket."}

      - alert: ObjstoreBucketsStuck
        expr: max(objstore_namespace_stuck_buckets) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "A move, a standby or a bucket's name needs an operator."}

      - alert: ObjstoreCellFailedOver
        expr: max(objstore_namespace_notices{kind="failover"}) > 0
        labels: {severity: critical}
        annotations: {summary: "Another cell lost its lease, and this one has acted on that."}

      - alert: ObjstoreCellNotices
        expr: max by (kind) (objstore_namespace_notices{kind!="failover"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "This cell has notices of the kind {{ $labels.kind }}."}

      - alert: ObjstoreLeaseSiteDown
        expr: max by (site) (objstore_namespace_lease_site_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "The lease service does not answer at {{ $labels.site }}."}

      - alert: ObjstoreReplicationLag
        expr: max by (bucket, destination) (objstore_replication_lag_seconds) > 900
        labels: {severity: warning}
        annotations: {summary: "Replication of {{ $labels.bucket }} is over 15 minutes behind."}

      - alert: ObjstoreReplicationFailures
        expr: max by (bucket, destination) (objstore_replication_failed_objects) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Objects of {{ $labels.bucket }} keep failing to replicate."}

      - alert: ObjstoreCdnPurgesDelayed
        expr: max by (cdn) (objstore_cdn_purge_lag_seconds) > 300
        labels: {severity: warning}
        annotations: {summary: "Purges of {{ $labels.cdn }} have waited for over 5 minutes."}

      - alert: ObjstoreEventsDelayed
        expr: max by (target) (objstore_events_lag_seconds) > 900
        labels: {severity: warning}
        annotations: {summary: "Events for {{ $labels.target }} have waited for over 15 minutes."}

      - alert: ObjstoreEventsDeadLetters
        expr: max by (target) (objstore_events_dead_letters) > 0
        labels: {severity: warning}
        annotations: {summary: "Events for {{ $labels.target }} were given up."}

      - alert: ObjstoreFeedBlocked
        expr: max(objstore_feed_blocked_seconds) > 30
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "An open database transaction is blocking the journal and the change feed."}

      - alert: ObjstoreFeedLag
        expr: max by (consumer) (objstore_feed_lag_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Change feed consumer {{ $labels.consumer }} is more than an hour behind."}

      - alert: ObjstoreFeedCursorExpired
        expr: max by (consumer) (objstore_feed_cursor_expired) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Change feed consumer {{ $labels.consumer }} must resync and has not started."}

      - alert: ObjstoreErasureOverdue
        expr: max(objstore_erasure_overdue_segments) > 0
        for: 6h
        labels: {severity: warning}
        annotations: {summary: "Deleted data may be on the drives for longer than the erasure period."}

      - alert: ObjstoreScrubOverdue
        expr: max(objstore_scrub_overdue_segments) > 0
        for: 1d
        labels: {severity: warning}
        annotations: {summary: "Some segments were not verified within the scrub period."}

      - alert: ObjstoreTierCopyDamaged
        expr: max by (tier) (objstore_tier_damaged_copies) > 0
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "Copies on tier {{ $labels.tier }} are damaged. See `objstore tier problems`."}

      - alert: ObjstoreTierScrubOverdue
        expr: max by (tier) (objstore_tier_scrub_overdue_copies) > 0
        for: 1d
        labels: {severity: warning}
        annotations: {summary: "Some copies on tier {{ $labels.tier }} were not verified within the scrub period."}

      - alert: ObjstoreLockedVersionsUnprotected
        expr: max by (tier) (objstore_tier_unprotected_versions) > 0
        for: 6h
        labels: {severity: warning}
        annotations: {summary: "Locked versions on tier {{ $labels.tier }} still have no local copy."}

      - alert: ObjstoreTierMovesFailing
        expr: max by (type) (objstore_tier_failing_moves) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "The {{ $labels.type }} job cannot move some versions. See `objstore tier problems`."}

      - alert: ObjstoreStripeInconsistent
        expr: max(objstore_inconsistent_segments) > 0
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "Parity and data of a segment disagree and could not be repaired."}

      - alert: ObjstoreDataUnreadable
        expr: min(objstore_stored_tolerance) < 0
        for: 10m
        labels: {severity: critical}
        annotations: {summary: "Some stored data has too few readable shards."}

      - alert: ObjstoreToleranceReduced
        expr: max by (domain) (objstore_stored_tolerance) == 0 and max by (domain) (max_over_time(objstore_stored_tolerance[7d])) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "Stored data no longer survives the loss of one of its {{ $labels.domain }}."}

      - alert: ObjstoreJournalAtRisk
        expr: |
          min(objstore_journal_tolerance) < 0
            or (max(objstore_journal_tolerance{domain="nodes"}) == 0 and max(objstore_hosts) > 1)
        for: 15m
        labels: {severity: critical}
        annotations: {summary: "The database could not be rebuilt from the drives, now or after the loss of one node."}

      - alert: ObjstoreDataOnOneNode
        expr: max(objstore_stored_tolerance{domain="nodes"}) == 0 and max(objstore_hosts) > 1 unless max(objstore_nodes{state="down"}) > 0
        for: 6h
        labels: {severity: warning}
        annotations: {summary: "The cluster has several nodes, but some data would not survive the loss of one."}

      - alert: ObjstoreAuditDeliveryBehind
        expr: objstore_audit_lag_seconds > 300 or objstore_audit_backlog_ratio > 0.25
        labels: {severity: warning}
        annotations: {summary: "The audit trail of {{ $labels.bucket }} is behind. Requests fail once its backlog is full."}

      - alert: ObjstoreAuditRefusesRequests
        expr: sum(increase(objstore_audit_refused_total[5m])) > 0
        labels: {severity: critical}
        annotations: {summary: "Requests fail because they cannot be recorded in an audit trail."}

      - alert: ObjstoreAccessLogsLost
        expr: sum(increase(objstore_access_log_records_total{result!="delivered"}[15m])) > 0
        labels: {severity: warning}
        annotations: {summary: "Records of a bucket's access log could not be delivered."}

      - alert: ObjstoreKeyProviderFailing
        expr: sum by (provider) (rate(objstore_kms_operations_total{result="failed"}[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "The key provider {{ $labels.provider }} is unreachable or refuses requests."}

      - alert: ObjstoreNoPrimary
        expr: max(objstore_database_primary) == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No member runs the primary database. See `objstore cluster members`."}

      - alert: ObjstoreServiceAtRisk
        expr: min(objstore_service_survives{domain="host"}) == 0 and max(sum without (state) (objstore_members)) >= 3
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The cluster has three members, but would not survive the loss of a host. See `objstore cluster status`."}

      - alert: ObjstoreStandbyLag
        expr: max by (member) (objstore_standby_lag_seconds) > 30 or max by (member) (objstore_standby_lag_bytes) > 1e9
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The standby database on {{ $labels.member }} is far behind."}

      - alert: ObjstoreDatabaseDiskLow
        expr: max by (disk) (objstore_database_disk_low) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The database's disk at {{ $labels.disk }} is running out of space."}

      - alert: ObjstoreDatabaseFull
        expr: max(objstore_database_full) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Writes are refused because the database's disk is nearly full."}

      - alert: ObjstoreIdentitySyncOverdue
        expr: max(objstore_identity_sync_age_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "An identity source has not been synchronized for an hour."}

      - alert: ObjstoreBackupOverdue
        expr: max(objstore_backup_overdue) > 0
        for: 15m
        labels: {severity: critical}
        annotations: {summary: "No recent database backup has passed its restore test."}

      - alert: ObjstoreBackupMissing
        expr: max(objstore_backup_missing) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "The database has no backup that has passed a restore test."}

      - alert: ObjstoreBackupWalLag
        expr: max(objstore_backup_wal_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The database cannot be restored to any time in the last 15 minutes."}

      - alert: ObjstoreBackupDegraded
        expr: max(objstore_backup_degraded_files) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "Some backup files lack a second copy in another failure domain."}

      - alert: ObjstoreJobsFailed
        expr: max by (family) (objstore_jobs{state="failed"}) > 0
        labels: {severity: warning}
        annotations: {summary: "Jobs of type {{ $labels.family }} have exhausted their retries."}

      - alert: ObjstoreCommitsUnknown
        expr: sum(increase(objstore_commit_unknown_total[15m])) > 0
        labels: {severity: warning}
        annotations: {summary: "A database connection was lost during a commit."}
