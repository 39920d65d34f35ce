"""The sections of the API reference, which OpenAPI calls tags."""

from __future__ import annotations

from typing import NamedTuple


class Section(NamedTuple):
    """`sources` names modules of `objstore_api.rest.resources`, or single resources."""

    name: str
    description: str
    sources: str


SECTIONS = (
    Section("Authentication", "Sessions, API tokens and who you are.", "identity session tokens"),
    Section("Buckets", "Create buckets and change their basic settings.", "buckets configuration"),
    Section(
        "Objects",
        "Upload, download, list, search, query and share objects.",
        "objects listing search select presign object_metadata renames",
    ),
    Section("Uploads", "Resumable uploads in parts.", "uploads"),
    Section("Batch operations", "Delete, copy, move or restore many objects.", "batch emptying"),
    Section("Versions", "Keep and restore earlier versions.", "versions bucket_versioning"),
    Section("Lifecycle", "Expire and move objects by age.", "lifecycle bucket_lifecycle"),
    Section(
        "Bucket access",
        "Bucket policies, ACLs and public access.",
        "explain bucket_policy policy_status bucket_acl bucket_public_access bucket_ownership",
    ),
    Section("Encryption", "Default encryption and KMS keys.", "kms bucket_encryption"),
    Section("Object lock", "Retention and legal holds.", "protection bucket_object_lock"),
    Section(
        "Websites and access logs",
        "Serve a bucket as a website, and log its requests.",
        "publishing bucket_website bucket_logging",
    ),
    Section("Audit trails", "Durable records of a bucket's use.", "audit_trails bucket_audit"),
    Section("Iceberg", "The tables of a bucket that is a warehouse.", "iceberg bucket_iceberg"),
    Section("Inventory", "Scheduled lists of a bucket's objects.", "inventory"),
    Section("Access keys", "Credentials for S3 clients.", "access_keys ssh_keys"),
    Section("Tenants and users", "Accounts and their log-ins.", "tenants users console_accounts"),
    Section("IAM", "Groups, roles, policies, OIDC providers and temporary sessions.", "iam"),
    Section("Company log-ins", "LDAP and OIDC sources, and their mappings.", "identity_sources"),
    Section(
        "Usage and limits", "Storage, traffic, quotas and rate limits.", "usage traffic limits"
    ),
    Section("Integrations", "The outside services that a tenant may use.", "integrations"),
    Section("Events", "Bucket notifications and their targets.", "events bucket_notifications"),
    Section(
        "Replication and import",
        "Copy to and from other servers.",
        "replication remotes minio_volume",
    ),
    Section("CDNs", "Attach buckets to caches, and purge them.", "cdn"),
    Section("Storage classes", "Local and remote tiers, and archived objects.", "tiers"),
    Section(
        "Intelligent-Tiering",
        "Move objects by how long they go unread.",
        "access_tiering bucket_intelligent_tiering",
    ),
    Section(
        "Cluster",
        "Nodes, drives, the default storage policy and compression.",
        "cluster default_policy compression",
    ),
    Section("Health", "The store's problems, and who is told about them.", "health"),
    Section("Durability", "Which failures stored data survives.", "durability"),
    Section("Database backups", "Backups of the metadata.", "backups"),
    Section("Namespace", "Several stores that act as one.", "namespace"),
    Section("Jobs", "Background jobs and consumers of the change feed.", "jobs feed"),
    Section("Diagnostics", "The audit log, and this host's metrics.", "audit debug"),
)
_BY_SOURCE = {source: one.name for one in SECTIONS for source in one.sources.split()}


def section_of(module: str, resource: str) -> str:
    """The section of a resource. A module that is not listed gets a section of its own name."""
    return _BY_SOURCE.get(resource) or _BY_SOURCE.get(module, module.replace("_", " ").capitalize())
