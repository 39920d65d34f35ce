requests:
  post_identity_source_list:
    <<: &source
      name: corp
      kind: ldap
      servers: ["ldaps://ldap.example.com"]
      bind_dn: cn=objstore,dc=example,dc=com
      user_bases: ["ou=people,dc=example,dc=com"]
      group_bases: ["ou=groups,dc=example,dc=com"]
    secret: replace-with-your-password
  patch_identity_source: {enabled: false}
  post_identity_source_test: {username: analyst}
  post_identity_source_sync: {force: false}
  post_identity_mapping_list: &mapping
    source: corp
    subject: &group cn=data,ou=groups,dc=example,dc=com
    tenant: acme
    policies: [readwrite]
  patch_identity_mapping: {role: tenant_admin}

responses:
  IdentitySource: {<<: *source, enabled: true, problem: ""}
  IdentityMapping: {<<: *mapping, kind: group, role: tenant_user}
  IdentityTestResult: {message: analyst is mapped to the tenant acme., groups: [*group], policies: [readwrite]}
  IdentitySyncResult: {checked: 120, departed: 1}
  ExternalAccount:
    source: corp
    name: analyst
    user: analyst
    subject: uid=analyst,ou=people,dc=example,dc=com
    state: active
    groups: [*group]
