# A file takes each field's `full` value, its `least` one, or leaves the field out.
x-read: &read {Statement: [{Effect: Allow, Action: "s3:GetObject", Resource: "*"}]}
x-deny: &deny {Version: 2012-10-17, Statement: [{Effect: Deny, Action: "s3:*", Resource: "*"}]}
x-tags: &tags {full: {a: b, c: d}, least: {a: e}}
x-inline: &inline {full: {one: *read, two: *deny}, least: {one: *deny}}
x-attached: &attached {full: [readonly, managed], least: []}
x-limits: &limits {full: {quota_bytes: 1000, quota_objects: 0, rate_limit: 900}, least: {quota_bytes: 5}}
event_targets:
  vary-hook:
    url: https://hooks.invalid
    secret: a-signing-secret-for-the-hook
    token: {full: a-token, least: ""}
    format: {full: minio, least: s3}
    tenant: {full: vary, least: ""}
  vary-nats:
    kind: nats
    url: nats://nats.invalid
    subject: events
    jetstream: {full: true, least: false}
identity_sources:
  vary:
    kind: oidc
    issuer: https://sso.invalid
    client_id: app
    tenant: vary
    secret: {full: a-secret, least: ""}
    enabled: {full: false, least: true}
    allowed_policies: {full: [readonly, managed], least: []}
    confirm_days: {full: 0, least: 30}
    groups_claim: {full: "", least: groups}
    groups:
      staff: {policies: *attached, role: {full: operator, least: none}}
      former: {full: {policies: [readwrite]}}
tenants:
  vary:
    display_name: {full: One, least: Two}
    email: {full: one@example.org, least: two@example.org}
    limits: *limits
    policies:
      managed: {document: *read, description: {full: Reads, least: ""}, tags: *tags}
      replaced: {full: {document: *deny}, least: {document: *read}}
    users:
      former: {full: {allow: [read]}}
      app:
        policy: {full: *deny, least: *read}
        attached_policies: *attached
        inline_policies: *inline
        tags: *tags
        path: {full: /apps/, least: /}
      idle: {suspended: {full: true, least: false}}
    groups:
      apps: {members: {full: [app, idle], least: [app]}, attached_policies: *attached, inline_policies: *inline}
    roles:
      reader:
        trust_policy: {Statement: [{Effect: Allow, Action: "sts:AssumeRole", Principal: {AWS: "arn:aws:iam::vary:root"}}]}
        attached_policies: *attached
        inline_policies: *inline
        tags: *tags
        max_session_s: {full: 7200, least: 3600}
    keys:
      vary-key:
        user: app
        secret_key: key-secret
        name: {full: Uploads, least: ""}
        enabled: {full: false, least: true}
        expires_at: {full: 2099-01-01, least: 2098-01-01}
        rate_limit: {full: 500, least: 5}
    ssh_keys:
      app/laptop: {public_key: SSH, root: {full: vary-data/in, least: ""}, expires_at: {full: 2099-01-01}}
    buckets:
      vary-logs: {object_lock: {enabled: true, mode: GOVERNANCE, days: 1}, acl: {canned: log-delivery-write}}
      vary-plain: {acl: {canned: log-delivery-write}}
      vary-lake: {iceberg: {full: true, least: false}}
      vary-lock:
        versioning: true
        object_lock: {full: {enabled: true, mode: COMPLIANCE, days: 9}, least: {enabled: true}}
        replication:
          full: {rules: [{id: a, destination: "arn:aws:s3:::vary-logs", prefix: a/}]}
          least: {rules: [{id: a, destination: "arn:aws:s3:::vary-logs"}]}
        ownership: {full: {ownership: BucketOwnerEnforced}, least: {ownership: ObjectWriter}}
        public_access:
          full: {block_public_acls: true, ignore_public_acls: true, block_public_policy: true, restrict_public_buckets: true}
          least: {block_public_acls: false, ignore_public_acls: false, block_public_policy: false, restrict_public_buckets: false}
      vary-data:
        versioning: {full: {enabled: true, max_versions: 2, retention_days: 3}, least: {enabled: true}}
        storage: {full: {storage_policy: rep-3, ack: strict}, least: {storage_policy: default}}
        encryption: {full: {algorithm: AES256, block_customer_keys: true}, least: {algorithm: AES256}}
        limits: *limits
        tags: {full: {a: b}, least: {}}
        acl: {full: {canned: public-read}, least: {grants: [{type: tenant, grantee: vary, permission: FULL_CONTROL}]}}
        policy:
          full: {Id: a, Statement: [{Effect: Allow, Principal: "*", Action: "s3:Get*", Resource: "arn:aws:s3:::vary-data/*"}]}
          least: {Statement: [{Effect: Allow, Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::vary-data/a"}]}
        cors:
          full: {rules: [{allowed_origins: ["*"], allowed_methods: [GET, PUT], allowed_headers: ["*"]}]}
          least: {rules: [{allowed_origins: ["*"], allowed_methods: [GET]}]}
        website: {full: {index_document: a.html, error_document: b.html}, least: {index_document: a.html}}
        cdn: {full: {cdn: far, ttl_s: 5, host: files.example.org}, least: {cdn: far}}
        lifecycle:
          full: {rules: [{id: a, prefix: a/, expiration_days: 1}, {id: b, expiration_days: 9}]}
          least: {rules: [{id: a, expiration_days: 1}]}
        intelligent_tiering:
          full: {rules: [{id: a, archive_days: 90}, {id: b, archive_days: 99}]}
          least: {rules: [{id: a, archive_days: 91}]}
        notifications: {full: {rules: [{target: vary-hook, events: ["s3:ObjectCreated:*"]}]}, least: {rules: []}}
        logging: {full: {target_bucket: vary-plain, target_prefix: a/}, least: {target_bucket: vary-plain}}
        audit: {full: {target_bucket: vary-logs, reads: true, denials: true}, least: {target_bucket: vary-logs}}
        inventory:
          full: {reports: [{id: a, destination_bucket: vary-plain, prefix: a/}, {id: b, destination_bucket: vary-plain}]}
          least: {reports: [{id: a, destination_bucket: vary-plain}]}
