requests:
  put_object_metadata: &metadata
    revision: 019ca8bb-71c0-7d52-9a3e-5b1f0c6e24d8
    headers: {content-type: image/jpeg, cache-control: max-age=3600}
    metadata: {camera: front-door}
  post_empty_bucket: {confirm: photos}

responses:
  ObjectMetadata: *metadata
  BatchJobWork: {operation: delete, bucket: photos, prefix: drafts/}
  BucketContents:
    objects: 1200
    noncurrent_versions: 85
    delete_markers: 12
    bytes: 3221225472
    locked_versions: 0
    governed_versions: 0
    open_uploads: 1
    truncated: false
