"""Replication of the buckets, versions, locks and ACLs that a restore to an earlier time keeps."""

from __future__ import annotations

from objstore_site.recovery.staging import Staged

_WITHOUT_RULES = "SELECT name FROM bucket WHERE id IN (TABLE without_rules) ORDER BY name"
_NOT_SENT = """
SELECT DISTINCT b.name
  FROM later.replication_transfer t JOIN kept_version k ON k.id = t.version_id
  JOIN later.replication_link l ON l.id = t.link_id JOIN bucket b ON b.id = l.bucket_id
 WHERE t.action <> 'delete' AND l.id NOT IN (TABLE usable_link) ORDER BY 1
"""


def keep(stage: Staged, added_buckets: str) -> list[str]:
    """Call it once versions and access are settled. Returns what the operator should know.

    `added_buckets` is a query for the buckets that the restore has kept from after its target.
    """
    is_added = f"t.bucket_id IN ({added_buckets})"
    stage.take("replication_link", is_added)
    stage.run_file("replication_protect.sql")
    stage.take("replication_resync", is_added)
    stage.take(
        "replication_plain_replica",
        "t.identity IN (SELECT identity FROM kept_version WHERE is_new)"
        " AND t.link_id IN (TABLE usable_link)",
    )
    sentences = {
        _WITHOUT_RULES: "The bucket {0} loses its replication rules, as a destination is gone.",
        _NOT_SENT: "Some of what stays in {0} has not been replicated. Check its rules, and then"
        " run `objstore replication verify {0} --repair --all`.",
    }
    return [text.format(name) for query, text in sentences.items() for (name,) in stage.run(query)]
