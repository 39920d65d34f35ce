requests:
  put_default_policy: {policy: ec-6-3}
  put_compression: {enabled: true}
  post_drive_list: {path: /mnt/example-disk}
  patch_drive: {weight: 2.0}
  patch_job_type: {steps_per_s: 20}
  put_group_reservation: {tenant: acme}
  patch_access_level: &level {days: 30, storage_policy: ec-4-2}
  post_level_preview: {in_days: 60, change: {<<: *level, level: infrequent}}
  post_bucket_move: {cell: west}
  put_bucket_standby: {cell: west}
  patch_cell: {default_standby: auto}
  patch_auto_failover: {is_on: true, max_lag_s: 900}
  post_cell_failover: {include_incomplete: false}

responses:
  AccessLevel: {<<: *level, level: infrequent, mapped: true}
  AutoFailover: &automatic {state: "on", max_lag_s: 3600}
  AutoFailoverChanged: *automatic
  IncompleteCopy: {bucket: scratch, cell: east, reason: it is still being filled or compared}
  LeaseSite: {name: east, address: "east.example.com:9008", is_up: true}
  Cell: {name: east, is_directory: true, buckets: 14, fill: 0.25, accepts_buckets: true, addresses: ["east.example.com:9007"]}
  DefaultPolicy: {policy: ec-6-3, source: operator, survives: {hosts: 1, zones: 1, drives: 3}, following_buckets: 14}
  Drive: {id: 4, node: node-1, path: /mnt/example-disk, state: active, group: default, weight: 1.0, size_bytes: 4000000000000, free_bytes: 3000000000000}
  DrainJobs: {jobs: [{type: drain}]}
  Failover: {buckets: 13, without_standby: 1, examples: [scratch]}
  FeedCursor: {name: events, state: active, lag_s: 0.4}
  GroupReservation: {drive_group: ssd}
  Home: {name: photos, standby: west}
  Job: {type: scrub, subject: "4", state: running, done: 300, total: 1200, rate_per_s: 20.0, eta_s: 45}
  JobType: {name: scrub, description: "Verifies every shard on its node, and repairs damage.", paused: false, interval_s: 3600}
  LevelAmount: {level: infrequent, mapped: true}
  Mirror: {cell: west, state: following, sent_items: 1200, lag_s: 0.4}
  Namespace: {directory: east, term: 1}
  Node: {name: node-1, state: up, address: "http://192.0.2.11:9101"}
  Placement: {standby: west}
  Promotion: {directory: west, former_directory: east, is_handed_over: true}
  Tolerance: &tolerance {drives: 3, nodes: 1, zones: 1}
  RedundancyLevel: {<<: *tolerance, segments: 40}
  Segment: {state: stored, needed: 6}
  Shard: {role: data, drive: 4, node: node-1, zone: rack-1, state: ok}
  UnreadAmount: {from_days: 30, to_days: 90}
  ObjectShards: {spare_disks: 3, yearly_loss: 1.0e-11}
  Durability:
    yearly_loss: 8.0e-8
    causes: {disks: 1.0e-10, sectors: 1.0e-9, first_copies: 7.7e-8, database: 1.6e-9}
    yearly_downtime_s: 72
    availability: 0.9999977
    for_durability: [{change: Repair twice as fast, yearly_loss: 4.0e-8}]
    for_availability: [{change: Halve the outages of hosts, yearly_downtime_s: 35}]
    store: {drives: 12, disks: 12, hosts: 3}
    assumptions: {failure_percent: 2}
  WhatIf: {without_drives: [4], tolerance: &reduced {drives: 2, nodes: 0, zones: 0}, levels: [{<<: *reduced, degraded: true}]}
  get_cluster_status:
    cluster: 019ca8bb-71c0-7d52-9a3e-5b1f0c6e24d8
    tolerance: {<<: *tolerance, policy: ec-6-3, disks: 1}
    full: false
    capacity: {disks: 12, size_bytes: 48000000000000, free_bytes: 36000000000000}
    segments: {degraded: 0, unreadable: 0}
  get_debug_performance:
    cpus: 8
    load_average: [0.4, 0.5, 0.5]
    available_memory_bytes: 17179869184
    operations:
      GetObject: {requests: 5400, p50_at_most_s: 0.005, p95_at_most_s: 0.025, p99_at_most_s: 0.1}
  get_debug_vars:
    version: 0.6.0
    python: 3.11.2
    host: store1
    metrics:
      s3_request_duration_seconds_count: [{labels: {operation: GetObject}, value: 5400}]
