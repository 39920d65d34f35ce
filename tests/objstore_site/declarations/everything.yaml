# Every section and bucket setting. The tests replace NAME.
event_targets:
  NAME-hook:
    url: https://hooks.invalid/url-secret
    token: {env: HOOK_TOKEN}
    tenant: NAME
tenants:
  NAME:
    display_name: Café
    limits: {quota_objects: 1000}
    policies:
      photos:
        document:
          Version: 2012-10-17
          Statement: [{Effect: Allow, Action: "s3:*", Resource: "arn:aws:s3:::NAME-photos/*"}]
    users:
      app:
      auditor: {allow: [read], suspended: true, attached_policies: [IAMReadOnlyAccess]}
    groups:
      apps: {members: [auditor, app], attached_policies: [photos]}
    roles:
      reader:
        trust_policy:
          Statement:
            - {Effect: Allow, Action: "sts:AssumeRole", Principal: {AWS: "arn:aws:iam::NAME:user/app"}}
    keys:
      NAME-key:
        user: app
        secret_key: {file: secret.txt}
        name: Uploads
        expires_at: 2099-01-01
        rate_limit: 500
    buckets:
      NAME-photos:
        versioning: {enabled: true, max_versions: 5}
        tags: {country: no, code: 007}
        limits: {quota_bytes: 1000000}
        encryption: {algorithm: AES256}
        storage: {storage_policy: default, ack: strict}
        cors:
          rules: [{allowed_origins: ["*"], allowed_methods: [GET]}]
        lifecycle:
          rules: [{prefix: tmp/, expiration_date: 2090-01-01}]
        intelligent_tiering:
          rules: [{id: cold, archive_days: 90}]
        notifications:
          rules: [{target: NAME-hook, events: ["s3:ObjectCreated:*"]}]
        logging: {target_bucket: NAME-logs}
        inventory:
          reports: [{id: all, destination_bucket: NAME-logs}]
        replication:
          rules: [{destination: "arn:aws:s3:::NAME-vault"}]
      NAME-logs:
        acl: {canned: log-delivery-write}
      NAME-vault:
        object_lock: {enabled: true, mode: GOVERNANCE, days: 1}
        acl:
          grants: [{type: tenant, grantee: NAME, permission: READ}]
      NAME-lake:
        iceberg: true
        audit: {target_bucket: NAME-trail}
      NAME-trail:
        object_lock: {enabled: true, mode: GOVERNANCE, days: 1}
        acl: {canned: log-delivery-write}
      NAME-site:
        website: {index_document: index.html}
        cdn: {cdn: edge}
        acl: {canned: private}
        ownership: {ownership: BucketOwnerEnforced}
        policy:
          Statement:
            - {Effect: Allow, Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::NAME-site/*"}
        public_access:
          block_public_acls: true
          ignore_public_acls: true
          block_public_policy: true
          restrict_public_buckets: false
