requests:
  post_session: {username: admin, password: replace-with-your-password}
  post_token_list: &token {name: backup, user: app, role: tenant_user, scopes: [read], buckets: [photos]}
  post_ssh_key_list: &ssh-key
    name: partner
    user: app
    root: photos/incoming
    public_key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExampleE
  post_tenant_list: &new-tenant {name: acme, display_name: Acme, email: storage@example.com}
  patch_tenant: {display_name: Acme}
  patch_tenant_limits: {quota_bytes: 107374182400}
  put_tenant_pin: &pin {drive_group: ssd}
  post_user_list: {name: app, allow: [read, write]}
  patch_user: {attached_policies: &read-only ["arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"]}
  post_access_key_list: {user: app}
  patch_access_key: {enabled: false}
  patch_access_key_limits: &rate {rate_limit: 100}
  post_access_key_rotation: {keep_s: 86400}
  post_console_account_list: {user: app, username: support, password: replace-with-your-password, role: tenant_user}
  patch_console_account: {role: tenant_admin}
  post_explain: {user: app, action: "s3:GetObject", bucket: photos, key: 2026/cat.jpg, conditions: {"aws:SourceIp": 192.0.2.7}}
  post_iam_group_list: &group {name: readers, members: [app], attached_policies: *read-only}
  patch_iam_group: {members: [app]}
  post_iam_policy_list: &policy
    name: read-photos
    document: &document
      Version: "2012-10-17"
      Statement:
        - &statement {Effect: Allow, Action: "s3:GetObject", Resource: "arn:aws:s3:::photos/*"}
  patch_iam_policy: {document: *document}
  post_iam_provider_list: &provider {url: "https://login.example.com", client_ids: [objstore]}
  patch_iam_provider: {client_ids: [objstore]}
  post_iam_role_list: &role
    name: auditor
    attached_policies: *read-only
    trust_policy:
      Version: "2012-10-17"
      Statement:
        - {Effect: Allow, Principal: {AWS: "arn:aws:iam::123456789012:root"}, Action: "sts:AssumeRole"}
  patch_iam_role: {max_session_s: 7200}

responses:
  AuditEntry: {id: 412, action: key.create, subject: AKIAEXAMPLE234567ABC}
  BuiltInPolicy:
    name: AmazonS3FullAccess
    arn: arn:aws:iam::aws:policy/AmazonS3FullAccess
    document: {Version: "2012-10-17", Statement: [{Effect: Allow, Action: "s3:*", Resource: "*"}]}
  ConsoleAccount: {username: support, role: tenant_user}
  Tenant: &tenant
    <<: *new-tenant
    account_id: "123456789012"
    canonical_id: 5f1c0e7ab3d94826c07e1b5a9d3f68e24c8a0b7d1e5f39a6b2c4d8e0f7a13b59
  CreatedTenant: *tenant
  Decision: {allowed: true, reason: Statement 1 of the user policy allows it., source: user_policy, statement: *statement, position: 0}
  IamGroup: {<<: *group, arn: "arn:aws:iam::123456789012:group/readers"}
  IamPolicy:
    <<: *policy
    arn: arn:aws:iam::123456789012:policy/read-photos
    path: /
    default_version: v1
    versions: {v1: {document: *document, created: "2026-03-01T09:30:00Z"}}
  IamProvider: {<<: *provider, name: login.example.com, arn: "arn:aws:iam::123456789012:oidc-provider/login.example.com", is_allowed: true}
  IamRole: {<<: *role, arn: "arn:aws:iam::123456789012:role/auditor"}
  IamSession:
    id: ASIAEXAMPLE234567ABC
    arn: arn:aws:sts::123456789012:assumed-role/auditor/review
    issued_to: arn:aws:iam::123456789012:user/app
    expires_at: "2026-03-01T10:30:00Z"
  Identity: {user: root, scopes: [admin]}
  IssuedToken: {<<: *token, token: ost_ExampleTokenExampleTokenExampleTokenExample}
  RateLimit: *rate
  Session: {csrf_token: ExampleCsrfTokenExampleCsrfToken}
  SshKey: {<<: *ssh-key, login: app@acme, fingerprint: "SHA256:ExampleExampleExampleExampleExampleExampleE"}
  TenantPin: *pin
  Token: *token
  User: {name: app, arn: "arn:aws:iam::123456789012:user/app", policy: *document}
