"""What a restore to an earlier time leaves as it is now in a cell of a namespace.

That is the cell's copy of the directory, and every bucket that another cell has a part in: those
with a standby, copies of other cells' buckets, and those that have moved since.
"""

from __future__ import annotations

from objstore_site.recovery.staging import Staged

_IS_SHARED = "t.bucket_id IN (TABLE shared_bucket)"
_OF_LINKS = "t.link_id IN (TABLE shared_link)"
_SHARED_VERSIONS = "SELECT id FROM version WHERE bucket_id IN (TABLE shared_bucket)"
_NAMESPACE = (
    "namespace",
    "namespace_cell",
    "namespace_bucket",
    "namespace_state",
    "namespace_failover",
    "namespace_lease",
    "namespace_holding",
    "namespace_mirror",
    "namespace_notice",
)
# Every journaled table with rows of one bucket, apart from its versions and uploads.
OF_BUCKETS = {
    "bucket_document": _IS_SHARED,
    "inventory_report": _IS_SHARED,
    "cdn_attachment": _IS_SHARED,
    "replication_link": _IS_SHARED,
    "replication_plain_replica": _OF_LINKS,
    # A former home keeps those of its deleted links.
    "replication_selection": f"{_OF_LINKS} OR t.version_id IN ({_SHARED_VERSIONS})",
    "replication_transfer": _OF_LINKS,
    "replication_handover": _IS_SHARED,
    "replication_resync": _IS_SHARED,
    "replication_tombstone": _IS_SHARED,
    "object_rename": _IS_SHARED,
    "temp_url_key": _IS_SHARED,
    # With those of deleted buckets, unless the restore has brought them back.
    "namespace_tombstone": f"{_IS_SHARED} OR t.bucket_id NOT IN (SELECT id FROM bucket)",
}
_IS_KEPT = "t.id IN (TABLE shared_bucket)"
_HOMES = """
SELECT name FROM bucket b WHERE id IN (TABLE shared_bucket) AND NOT EXISTS (
    SELECT FROM bucket_document WHERE bucket_id = b.id AND kind = 'cell_role') ORDER BY name
"""
_DELETED = "SELECT name FROM bucket WHERE id NOT IN (SELECT id FROM namespace_bucket) ORDER BY name"
# The cell may serve clients long before it has rejoined, and the name may be another bucket's.
_CLOSE_DELETED = """
INSERT INTO bucket_document (id, bucket_id, kind, body, revision)
SELECT last + row_number() OVER (), id, 'cell_role', 'orphaned', 0 FROM bucket,
       -- The sequence is still behind the documents that were taken from the journal.
       greatest(0, (SELECT max(id) FROM bucket_document),
                (SELECT max(id) FROM later.bucket_document)) last
 WHERE id NOT IN (SELECT id FROM namespace_bucket) AND id NOT IN (SELECT id FROM later.bucket)
    ON CONFLICT (bucket_id, kind) DO UPDATE SET body = excluded.body
"""
# A setting that was dormant at the target goes back to that, like the active ones of its bucket.
_KEEP_DORMANT = """
UPDATE namespace_holding h
   SET dormant = o.dormant || h.dormant,
       replication_deletes = CASE WHEN o.dormant ? 'replication' THEN o.replication_deletes
                                  ELSE h.replication_deletes END,
       replication_paused = CASE WHEN h.bucket_id IN (TABLE edited_rules) THEN h.replication_paused
                                 ELSE o.replication_paused END
  FROM (SELECT bucket_id, replication_deletes, replication_paused,
               CASE WHEN bucket_id IN (TABLE edited_rules) THEN dormant - 'replication'
                    ELSE dormant END AS dormant FROM dormant_at_target) o
 WHERE o.bucket_id = h.bucket_id AND h.bucket_id NOT IN (TABLE shared_bucket)
"""
_LOST = """
SELECT e.name FROM namespace_bucket e JOIN namespace n ON n.cell = e.cell
 WHERE e.state = 'active' AND e.id NOT IN (SELECT id FROM bucket) ORDER BY e.name
"""


def is_cell(stage: Staged) -> bool:
    return bool(stage.run("SELECT 1 FROM later.namespace"))


def choose_versions(stage: Staged) -> None:
    """Between `versions_protect.sql` and `versions_apply.sql`."""
    stage.run_file("versions_shared.sql")


def keep_buckets(stage: Staged) -> list[str]:
    """After the versions have been applied."""
    stage.drop("bucket", _IS_KEPT)
    remarks = stage.make_way("bucket", "bucket", "later.bucket", "o.id IN (TABLE shared_bucket)")
    stage.take("bucket", _IS_KEPT)
    stage.require_placed("bucket", _IS_KEPT)
    return remarks


def keep_the_rest(stage: Staged) -> list[str]:
    """Returns what the operator should know."""
    for table, where in (dict.fromkeys(_NAMESPACE, "true") | OF_BUCKETS).items():
        stage.drop(table, where)
        stage.take(table, where)
    stage.run(_KEEP_DORMANT)
    stage.take("missed_delete", _IS_SHARED)
    stage.run(_CLOSE_DELETED)
    resolve = "`objstore namespace resolve`"
    sentences = {
        _HOMES: "The bucket {} stays as it is now, because it has a standby or has moved here.",
        _DELETED: f"The deleted bucket {{}} is back, but closed until {resolve} opens it.",
        _LOST: f"The bucket {{}} is gone. Its name stays taken until {resolve} frees it.",
    }
    return [
        "Identities belong to the namespace, and stay as they are now.",
        *(text.format(name) for query, text in sentences.items() for (name,) in stage.run(query)),
    ]
