fields:
  access_key: AKIAEXAMPLE234567ABC
  secret_key: ExampleSecretKeyExampleSecretKeyExample0
  actor: console:admin
  attempts: 1
  bucket: photos
  bytes: 2516582400
  cell: east
  complete: true
  enabled: true
  etag: 9b2cf535f27731c974343645a3985328
  key: 2026/cat.jpg
  keys: [2026/cat.jpg]
  objects: 1200
  prefix: 2026/
  region: us-east-1
  size: 2097152
  size_bytes: 2516582400
  storage_class: STANDARD
  storage_policy: ec-6-3
  tenant: acme
  user: app
  version_id: 019ca8bb71c07d529a3e5b1f0c6e24d8
  versions: 1200
  zone: rack-1

responses:
  Problem:
    type: about:blank
    title: Bad Request
    status: 400
    code: ValidationError
    detail: "rule: Unknown field."
    errors: [{field: rule, detail: Unknown field.}]
    request_id: 019ca8bb71c07e11b04c7a9d3f5e8c26
