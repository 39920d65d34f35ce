requests:
  post_cdn_list:
    name: edge
    kind: varnish
    urls: &edges ["http://edge1.example.com:6081"]
    secret: replace-with-the-secret-of-your-edge-servers
    domain: cdn.example.com
  patch_cdn: {urls: *edges}
  put_bucket_cdn: &attachment {cdn: edge, ttl_s: 3600}
  post_bucket_purge_list: {keys: [2026/cat.jpg], prefixes: [thumbnails/]}
  post_event_target_list: {name: uploads, kind: webhook, url: &hook "https://app.example.com/hooks/uploads"}
  put_event_target: {kind: webhook, url: *hook}
  put_bucket_notifications: &notifications
    rules: [{id: new-photos, target: uploads, events: ["s3:ObjectCreated:*"], suffix: .jpg}]
  post_remote_list:
    name: offsite
    endpoint: https://s3.example.com
    access_key: AKIAEXAMPLE234567ABC
    secret_key: ExampleSecretKeyExampleSecretKeyExample0
  patch_remote: {bandwidth: 52428800}
  put_bucket_replication: &replication
    rules: [{id: offsite, destination: &destination "arn:objstore:s3:offsite::photos", delete_markers: true}]
  post_replication_verify: {repair: false}
  post_import_list: {remote: offsite, buckets: [photos], dry_run: true}
  post_storage_class_list: {name: GLACIER, backend: filesystem, options: {location: /mnt/archive}}
  patch_storage_class: {read_through: true}
  post_kms_key_list: {name: payroll, provider: local}
  patch_kms_key: {enabled: true}
  post_kms_key_rotate: {provider: local}

responses:
  Attachment: {<<: *attachment, host: photos.cdn.example.com, url: "https://photos.cdn.example.com"}
  BucketPurge: &purge {id: 57, host: photos.cdn.example.com, path: 2026/cat.jpg, state: queued}
  CdnPurge: *purge
  Cdn: {name: edge, kind: varnish, urls: *edges, domain: cdn.example.com, scheme: https, buckets: 1}
  Comparison: {repair: false, everything: false, jobs: [019ca8bb-71c0-7d52-9a3e-5b1f0c6e24d8]}
  DeadLetter:
    id: 93
    record: &record {eventName: "ObjectCreated:Put", s3: {bucket: {name: photos}, object: {key: 2026/cat.jpg, size: 2097152}}}
    attempts: 12
    last_error: Connection refused
  EventCount: {events: 3}
  EventPage: {results: [*record], next_cursor: EXAMPLE-CURSOR}
  EventTarget: {name: uploads, kind: webhook, format: s3, arn: "arn:objstore:sqs:::uploads", address: "https://app.example.com"}
  FailedTransfer: {destination: *destination, action: put, last_error: Connection refused}
  Import: {remote: offsite, buckets: [photos], mode: dry_run, state: running, pending_bytes: 2516582400}
  KmsKey: {name: payroll, version: 1}
  Link: {destination: *destination, lag_s: 1.5, pending_objects: 1, pending_bytes: 2097152, runs_as: "arn:aws:iam::123456789012:root"}
  Notifications: *notifications
  Remote: {name: offsite, endpoint: "https://s3.example.com", access_key: AKIAEXAMPLE234567ABC, is_objstore: true}
  Replication: *replication
  StorageClass: {name: GLACIER, backend: filesystem, read_through: false, immutable: false}
  TierProblem: {kind: transition, tier: GLACIER, bucket: photos, key: 2026/cat.jpg, error: No space left on device}
