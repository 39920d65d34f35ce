requests:
  put_object_acl: {canned: private}
  put_object_tags: {tags: {team: design}}
  put_object_legal_hold: &hold {legal_hold: true}
  put_object_retention: &retention {mode: GOVERNANCE, retain_until: "2040-01-01T00:00:00Z"}
  post_archive_restore: {key: 2026/cat.jpg, days: 7}
  post_version_restore: {key: 2026/cat.jpg, version_id: 019ca8bb71c07d529a3e5b1f0c6e24d8}
  post_object_rename: {key: 2026/cat.jpg, dest_key: 2026/kitten.jpg, overwrite: false}
  post_folder_rename: {prefix: 2026/, dest_prefix: archive/2026/}
  post_batch: {operation: copy, bucket: photos, prefix: 2026/, dest_bucket: photos, dest_prefix: backup/, options: {dry_run: true}}
  post_presign: {bucket: photos, key: 2026/cat.jpg, operation: GET, expires: 3600}
  post_select:
    key: cities.csv
    expression: SELECT COUNT(*) FROM S3Object
    input: {csv: {file_header_info: USE}}
    output: {csv: {}}
  post_upload_list: &upload {bucket: photos, key: 2026/cat.jpg, total_size: 2097152, content_type: image/jpeg}
  post_concurrent_upload: *upload
  post_upload_resume: {expires: 3600}

responses:
  BatchJob:
    state: running
    request: {operation: copy, bucket: photos, prefix: 2026/, dest_bucket: photos, dest_prefix: backup/}
    succeeded: 800
    failures: []
  BatchReport: {dry_run: true, total: 1, succeeded: 1}
  BatchResult: {operation: copy, status: planned, dest_bucket: photos, dest_key: backup/cat.jpg}
  LegalHold: *hold
  ObjectPage: {prefixes: [2026/raw/]}
  ObjectRetention: *retention
  PartUrl: {part_number: 1, url: "https://s3.example.com/photos/2026/cat.jpg?partNumber=1&uploadId=..."}
  PresignedUrl: {url: "https://s3.example.com/photos/2026/cat.jpg?X-Amz-Signature=...", method: GET}
  RenamedFolder: {objects: 12}
  RestoredVersion: {new_version_id: 019ca8c2e4107b3f8d61a05c92e7f4b3}
  SearchMatch: {content_type: image/jpeg, metadata: {camera: x100}}
  UploadProgress: &progress
    upload_id: EXAMPLE-UPLOAD-ID
    s3_upload_id: EXAMPLE-S3-UPLOAD-ID
    total_size: 2097152
    chunk_size: 8388608
    total_parts: 1
    missing_parts: [1]
  UploadUrls: {<<: *progress, concurrency: 1}
  Version: {is_latest: true}
  VersionStatistics:
    current_versions: 1200
    current_bytes: 2516582400
    oldest: "2026-01-05T14:00:00Z"
    newest: "2026-03-01T09:30:00Z"
  post_select: |
    {"records":"3\n"}
    {"stats":{"bytes_scanned":73,"bytes_processed":73,"bytes_returned":2}}
