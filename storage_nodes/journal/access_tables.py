"""The rows that decide who may do what."""

from objstore_core.base import conflict_rules

# Deleting one of these rows revokes something, and no object depends on them.
IDENTITIES = (
    "auth_user",
    "auth_group",
    "auth_user_groups",
    "auth_user_user_permissions",
    "auth_group_permissions",
    "account_user",
    "access_key",
    "api_token",
    "ssh_key",
    "ssh_host_key",
    "console_account",
    "iam_group",
    "iam_membership",
    "iam_role",
    "iam_policy",
    "iam_oidc_provider",
    "iam_service_account",
    "identity_source",
    "identity_mapping",
    "identity_account",
    "second_factor",
    "temp_url_key",
    "account_metadata",
)
# The tables of sql/slots.sql: those in which a wrong row would give access or another's bytes.
SLOTTED = (
    *IDENTITIES, "iam_session", "django_session", "tenant", "bucket", "bucket_document", "kms_key",
    "storage_class", "remote", "remote_copy", "replication_link", "event_target", "segment",
    "upload", "part",
)  # fmt: skip
# The kinds of bucket document that grant or deny access, and the same as an SQL list.
DOCUMENT_KINDS = ("acl", "container_acl", "mfa_delete", "ownership", "policy", "public_access")
DOCUMENTS = repr(DOCUMENT_KINDS)

SWITCHES = conflict_rules.SWITCHES
