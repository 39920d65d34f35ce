requests:
  put_bucket: &tags {tags: {team: design}}
  put_bucket_tags: *tags
  put_bucket_acl: {canned: private}
  put_bucket_cors: &cors
    rules:
      - allowed_origins: ["https://app.example.com"]
        allowed_methods: [GET, PUT]
        allowed_headers: ["*"]
        expose_headers: [ETag]
        max_age_seconds: 3600
  put_bucket_encryption: &encryption {algorithm: AES256}
  put_bucket_intelligent_tiering: &archive
    rules: [{id: old-raw, prefix: raw/, archive_days: 180}]
  post_rules_preview: {<<: *archive, in_days: 200}
  put_bucket_inventory: &inventory
    reports:
      - {id: daily, frequency: Daily, format: CSV, optional_fields: [Size, ETag], destination_bucket: reports}
  post_inventory_run: {id: daily}
  post_inventory_sources: {id: daily, source_bucket: photos}
  put_bucket_lifecycle: &lifecycle
    rules: [{id: expire-tmp, prefix: tmp/, expiration_days: 30, abort_uploads_days: 7}]
  post_lifecycle_dry_run: *lifecycle
  patch_bucket_limits: {quota_bytes: 107374182400}
  put_bucket_audit: &audit
    {target_bucket: vault, target_prefix: audit/, event_target: "", reads: true, denials: true, max_backlog: 1000000}
  post_log_sources: {source_bucket: photos, prefix: photos/}
  put_bucket_logging: &logging {target_bucket: reports, target_prefix: photos/}
  put_bucket_object_lock: &lock {enabled: true, mode: GOVERNANCE, days: 30}
  put_bucket_mfa_delete: {enabled: true}
  put_bucket_ownership: {ownership: BucketOwnerEnforced}
  put_bucket_policy: &policy
    Version: "2012-10-17"
    Statement:
      - Sid: KeepOriginals
        Effect: Deny
        Principal: "*"
        Action: s3:DeleteObject
        Resource: arn:aws:s3:::photos/originals/*
  put_bucket_public_access: &public
    block_public_acls: true
    ignore_public_acls: true
    block_public_policy: true
    restrict_public_buckets: true
  put_bucket_storage: &storage {storage_policy: rep-3, ack: strict}
  put_bucket_versioning: {enabled: true}
  put_bucket_website: &website {index_document: index.html, error_document: 404.html}
  post_reencode: {storage_policy: ec-4-2}

responses:
  Acl:
    owner: &owner 5f1c0e7ab3d94826c07e1b5a9d3f68e24c8a0b7d1e5f39a6b2c4d8e0f7a13b59
    grants: [{type: id, grantee: *owner, permission: FULL_CONTROL, display_name: acme}]
  ArchiveRules: *archive
  Bucket: {name: photos}
  Cors: *cors
  DailyTraffic: {requests: 5400, bytes_in: 2097152, bytes_out: 83886080}
  DryRunAction: {rule: expire-tmp, action: expire, keys: [tmp/export.zip]}
  Encryption: *encryption
  Inventory: *inventory
  InventoryStatus: {id: daily}
  Lifecycle: *lifecycle
  Limits: {rate_limit: null, quota_bytes: 107374182400, quota_objects: null, used_bytes: 2516582400, used_objects: 1200}
  AuditSettings: *audit
  AuditStatus:
    trails:
      - {destination: "s3://vault/audit/", folder: photos/5d41402abc4b2a76b9719d911017c592/, delivered: 1200, waiting: 3, last_error: ""}
  AuditVerification: {intact: true, records: 1200, problems: [], unchecked: []}
  Logging: *logging
  ObjectLock: *lock
  Policy: *policy
  PublicAccess: *public
  Storage: *storage
  Tags: *tags
  Versioning: {status: Enabled, max_versions: null, retention_days: null}
  Website: *website
  get_daily_traffic_export: |
    day,tenant,bucket,requests,bytes_in,bytes_out
    2026-03-01,acme,photos,5400,2097152,83886080
