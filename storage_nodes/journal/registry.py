"""Which tables the journal carries. Triggers, snapshots and rebuild all derive from this list.

Columns, defaults and keys come from the database's catalog, so a new column needs no entry here.
A new NOT NULL column needs a `db_default`, which rows from older journals then get.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from objstore_core.django_helpers.sealed_columns import columns_of_table

# Kinds of change that the commit functions in `objects/sql` write.
OBJECT_KINDS = ("put", "marker", "complete", "delete", "amend", "move", "upload", "part", "abort")
MAINTENANCE_KINDS = ("forget", "rewrite")
# Kinds of change that triggers write; each holds one whole row.
ROW_KINDS = ("configuration", "place", "segment", "audit")
KINDS = OBJECT_KINDS + MAINTENANCE_KINDS + ROW_KINDS


@dataclass(frozen=True, slots=True)
class Table:
    """A journaled table. If it has a `revision` column, every journaled write raises that."""

    name: str
    # One of ROW_KINDS, or None if the commit functions journal the table instead of triggers.
    kind: str | None = "configuration"
    # An update of these columns alone is not journaled.
    ignore: tuple[str, ...] = ()
    # Journaled, but hidden from the admin and from consumers of the change feed. Sealed columns
    # are hidden without being listed.
    secret: tuple[str, ...] = ()
    # Rows pass through the SQL functions `journal_encode_CODEC` and `journal_decode_CODEC`.
    codec: str | None = None


# In the order of rebuilding: a table comes after those that it refers to.
TABLES = (
    Table("auth_user", secret=("password",)),
    Table("auth_group"),
    Table("auth_user_groups"),
    Table("auth_user_user_permissions", codec="permission"),
    Table("auth_group_permissions", codec="permission"),
    Table("tenant"),
    Table("account_user"),
    Table("access_key"),
    Table("api_token", secret=("digest",)),
    Table("ssh_key"),
    Table("ssh_host_key"),
    Table("console_account"),
    Table("iam_group"),
    Table("iam_membership"),
    Table("iam_role"),
    Table("iam_policy"),
    Table("iam_oidc_provider"),
    Table("iam_service_account"),
    Table("identity_source"),
    Table("identity_mapping"),
    Table("identity_account"),
    Table("second_factor", secret=("recovery_digests",)),
    Table("audit", "audit"),
    Table("default_policy"),
    Table("cluster_setting"),
    Table("compression"),
    Table("backup_settings"),
    Table("notification_address"),
    Table("acknowledgement"),
    Table("daily_traffic", ignore=("requests", "bytes_in", "bytes_out")),
    Table("job_family", ignore=("last_slot", "changed")),
    Table("job_pause", secret=("detail",)),
    Table("clock_state", ignore=("seen",)),
    Table("store_instance"),
    Table("outside_place", ignore=("checked", "reason")),
    Table("database_history", ignore=("position",)),
    Table("zone", "place"),
    Table(
        "node",
        "place",
        ignore=("host", "state", "last_seen", "key_fingerprint", "restarting_until"),
    ),
    Table(
        "drive",
        "place",
        ignore=(
            "reason",
            "size_bytes",
            "free_bytes",
            "trash_bytes",
            "purged_until",
            "last_mark",
            "device",
            "disks",
            "gone_since",
            "last_seen",
        ),
    ),
    Table("event_target", ignore=("last_error", "retries_after")),
    Table("event_saved"),
    Table("event_checkpoint", ignore=("checked",)),
    Table("kms_key"),
    Table("bucket"),
    Table("bucket_document"),
    Table("audit_trail", "audit", ignore=("backlog", "last_error")),
    Table("audit_chain", "audit"),
    Table("audit_record", "audit"),
    Table("inventory_report", ignore=("last_error",)),
    Table("cdn"),
    Table("cdn_attachment"),
    Table("account_metadata"),
    Table("namespace"),
    Table("namespace_cell"),
    Table("namespace_bucket"),
    Table(
        "namespace_state",
        ignore=(
            "incarnation",
            "pruned",
            "synced",
            "is_rejoining",
            "checked",
            "lease_report",
            "running_at",
            "unconfirmed",
        ),
    ),
    Table("namespace_failover"),
    Table("namespace_lease", ignore=("valid_until", "promised_until", "asked_at")),
    Table("namespace_holding", ignore=("ticket", "unlisted_since", "lacks_drives_since")),
    Table(
        "namespace_mirror",
        ignore=(
            "scan",
            "scanned",
            "sent",
            "last_error",
            "behind_since",
            "fenced_until",
            "access_sent",
        ),
    ),
    Table("namespace_tombstone"),
    Table("namespace_notice"),
    Table("temp_url_key"),
    Table("storage_class"),
    Table("access_level"),
    Table("group_reservation"),
    Table("remote_copy", ignore=("checked",)),
    Table("remote"),
    Table("import_identity", secret=("fingerprint",)),
    Table("minio_volume", ignore=("position", "converted_bytes")),
    Table("minio_release", "audit"),
    Table("replication_link", ignore=("last_error", "report", "probed")),
    Table("replication_plain_replica"),
    Table("replication_selection"),
    Table(
        "replication_transfer",
        ignore=("attempts", "retry_at", "last_error", "sent_bytes", "part_etags"),
    ),
    Table("replication_handover"),
    Table("replication_resync"),
    Table("replication_tombstone"),
    Table("object_rename"),
    Table("missed_delete", "audit"),
    Table("kept_shard", "audit"),
    Table(
        "segment", "segment", ignore=("lease_until", "changed", "sealed_at", "is_incompressible")
    ),
    Table("version", None),
    Table("upload", None),
    Table("part", None),
    Table("extent", None),
)

# Every other table, and why a rebuilt store does not need its rows.
EXEMPT = {
    "access_summary": "The next scan sums up the levels again.",
    "auth_permission": "Created by migrate; grants are journaled by permission name.",
    "axes_accessattempt": "Failed log-ins expire within minutes.",
    "axes_accessattemptexpiration": "Failed log-ins expire within minutes.",
    "axes_accessfailurelog": "Not used.",
    "axes_accesslog": "Not used.",
    "backup": "Listed again from the destination.",
    "backup_state": "A rebuilt database starts with a new base backup.",
    "capacity_sample": "History only.",
    "cdn_purge": "After a rebuild, everything is purged.",
    "change": "The source of the journal.",
    "copy_hold": "A recovery moves files, so it ends every hold.",
    "database_disk": "Each host measures again within seconds.",
    "django_admin_log": "The audit table records the same actions.",
    "django_content_type": "Created by migrate.",
    "django_migrations": "Created by migrate.",
    "diverged_row": "Useful only together with the table `change`.",
    "drive_coverage": "Every recovery compares the drives again.",
    "ended_session": "A rebuild ends all sessions.",
    "event_delivery": "Would triple the journal's traffic; event_saved has those that linger.",
    "event_subscription": "Copied again from the buckets' rules.",
    "django_session": "Users log in again.",
    "extent_delta": "Counted again from the extents.",
    "failed_request": "History only.",
    "access_key_use": "History only.",
    "request_watch": "Lasts only while somebody watches requests.",
    "feed_cursor": "Positions mean nothing in a rebuilt database; consumers resync.",
    "former_slot": "It describes one database's pages.",
    "identity_sync": "The next synchronization writes it again.",
    "iam_session": "Clients request new temporary credentials.",
    "import_item": "Running the import again finds what is missing.",
    "import_run": "Running the import again finds what is missing.",
    "import_version": "Without a row, follow mode keeps a version that the source has deleted.",
    "job": "Rebuild and the scheduled jobs queue outstanding work again.",
    "job_done": "History only.",
    "journal_placement": "The journal job lists the drives again.",
    "journal_state": "A rebuilt database starts a new lineage.",
    "listing_position": "Without a row, a listing falls back on the time in the marker's id.",
    "metadata_check": "It describes one database's files.",
    "namespace_cell_status": "Cells report again within seconds.",
    "namespace_log": "Cells compare their whole copy with a rebuilt directory.",
    "namespace_pending": "Mirrors compare both copies after a rebuild.",
    "namespace_token": "They expire within an hour.",
    "object_access": "After a rebuild, every object counts as just read.",
    "quota_bound": "A cache; the next write counts again.",
    "retired_layout": "Garbage collection finds unreferenced shards on the drives.",
    "row_digest": "It describes one database's pages.",
    "row_slot": "It describes one database's pages.",
    "segment_account": "Counted again from the extents.",
    "segment_check": "The next scrub verifies old segments again.",
    "segment_erasure": "The erase job checks old segments again.",
    "segment_shard": "Rebuild finds missing shards on the drives.",
    "tier_transfer": "An unfinished move starts again; what it had written is collected.",
    "traffic_sample": "History only.",
    "upload_found_stale": "The next sweep finds stale uploads again.",
    "usage": "Recomputed from the versions.",
    "usage_delta": "Recomputed from the versions.",
}

BY_NAME = {table.name: table for table in TABLES}


def without_secrets(kind: str, body: dict[str, Any]) -> dict[str, Any]:
    """The body of a change as it may be shown."""
    table = BY_NAME.get(body.get("table", "")) if kind in ROW_KINDS else None
    if table is None:
        return body
    hidden = {*table.secret, *(sealed.column for sealed in columns_of_table(table.name))}
    row = {name: value for name, value in body["row"].items() if name not in hidden}
    return body | {"row": row}
