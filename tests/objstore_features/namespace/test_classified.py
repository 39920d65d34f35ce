"""Everything that belongs to a bucket is carried to its copies, or is left out for a reason."""

import pytest
from django.apps import apps

from buckets.models import DOCUMENT_KINDS, Bucket
from objects.models import Part, Upload, Version
from objstore_features.namespace.mirror import items, settings, side_tables
from objstore_site.recovery import cells
from storage_nodes.journal import registry

OWN = "Each cell decides this for itself."
COLUMNS = {
    Bucket: (
        settings._COLUMNS,
        {
            **dict.fromkeys(("region", "revision", "policy_changed", "needs_lease"), OWN),
            "storage_policy": "Sent apart from the columns, and mapped to this cell's drives.",
            "follows_default": "Sent as the storage policy `default`.",
        },
    ),
    Version: (
        ("id", "bucket_id", *items.FIXED, *items.MUTABLE),
        {
            "storage_policy": OWN,
            "is_latest": "Follows from the ranks.",
            "encryption": "Its data key is wrapped again (data.py).",
            "superseded_at": "Sent with the version and with its successor, as `dates`.",
            "tiering": "Sent as `archive` (readability.py).",
        },
    ),
    Upload: (
        (
            *("id", "bucket_id", "key", "initiated", "initiator_id", "owner_id", "headers", "acl"),
            *("metadata", "tags", "storage_class", "checksum_algorithm", "checksum_type"),
            *("encryption", "lock_mode", "lock_until", "lock_hold"),
        ),
        {"storage_policy": OWN}
        | dict.fromkeys(("state", "completed", "completed_at", "version_id"), "Only open ones go."),
    ),
    Part: (("upload_id", *items._PART_FIELDS), {"id": OWN, "seq": OWN}),
}
# A copy enforces or returns these at once. The others are dormant.
ACTIVE_KINDS = {
    *("accelerate", "acl", "analytics", "container_acl", "container_metadata", "cors"),
    *("encryption", "inventory", "metrics", "object_lock", "ownership", "policy", "public_access"),
    *("audit", "conflict", "iceberg", "mfa_delete", "request_payment", "tagging", "website"),
}
TABLES = {
    **dict.fromkeys(("version", "upload", "part"), "Sent as items."),
    **dict.fromkeys(("bucket_document", "inventory_report", "temp_url_key"), "Sent as settings."),
    **dict.fromkeys(side_tables.TABLES, "Sent after a comparison."),
    **dict.fromkeys(("extent", "remote_copy", "tier_transfer"), "Where this cell keeps the bytes."),
    **dict.fromkeys(("usage", "access_summary", "event_subscription"), "Derived again."),
    **dict.fromkeys(("namespace_holding", "namespace_mirror"), "This cell's part in the copying."),
    **dict.fromkeys(("cdn_attachment", "cdn_purge"), "A bucket with a CDN is refused."),
    "replication_link": "Made again from the rules, with the ids that are sent as settings.",
    "replication_resync": "Every new home makes a pass.",
    **dict.fromkeys(
        ("replication_selection", "replication_handover"), "Sent with the versions (handover.py)."
    ),
    **dict.fromkeys(
        ("replication_transfer", "replication_plain_replica"),
        "Those of deleted versions are sent as settings, and the others with the versions.",
    ),
    "object_rename": "Serves the retries and the senders of the cell that made the rename.",
    **dict.fromkeys(
        ("import_item", "import_version"), "An import runs in one cell, and is started again."
    ),
}


@pytest.mark.parametrize("model", COLUMNS)
def test_each_column_is_carried_or_has_a_reason(model):
    carried, others = COLUMNS[model]
    assert sorted(field.column for field in model._meta.fields) == sorted([*carried, *others])


def test_each_bucket_setting_is_active_or_dormant_in_a_copy():
    assert sorted(DOCUMENT_KINDS) == sorted([*ACTIVE_KINDS, *settings.DORMANT_KINDS, "cell_role"])


def test_each_table_with_rows_of_a_bucket_is_carried_or_has_a_reason():
    owners = {"bucket_id", "version_id", "upload_id", "link_id"}
    found = {
        model._meta.db_table
        for model in apps.get_models()
        if owners & {field.column for field in model._meta.fields} and model._meta.managed
    }
    assert found == TABLES.keys()


def test_a_restore_keeps_each_journaled_table_of_a_shared_bucket():
    apart = {"version", "upload", "part", "extent", "remote_copy", *cells._NAMESPACE}
    assert TABLES.keys() & registry.BY_NAME.keys() - apart == cells.OF_BUCKETS.keys()
