"""What a restore or a merge keeps is still replicated, and only to where it was meant to go."""

from __future__ import annotations

from dataclasses import replace

from buckets.configuration.replication import ReplicationConfiguration
from objstore_site.recovery.staging import Staged

# A shared bucket stays as it is now, even if access goes back.
_REMOTES_OF_SHARED = """
t.id IN (SELECT remote_id FROM replication_link WHERE bucket_id IN (TABLE shared_bucket))
"""
_MOVED_BACK = """
SELECT o.name, o.endpoint FROM remote o JOIN later.remote t USING (id)
 WHERE o.endpoint <> t.endpoint ORDER BY 1
"""
_AFFECTED_RULES = """
SELECT d.id, b.name, d.body, array_agg(DISTINCT l.destination)
  FROM removed_link l JOIN bucket b ON b.id = l.bucket_id
  JOIN bucket_document d ON d.bucket_id = b.id AND d.kind = 'replication'
 GROUP BY 1, 2, 3 ORDER BY 2
"""
# As after an edit of the rules, a pass clears the status of what is no longer to be sent.
_RESYNC = """
INSERT INTO replication_resync (bucket_id, token, backfill)
SELECT bucket_id, gen_random_uuid(), '[]' FROM removed_link GROUP BY 1 ON CONFLICT DO NOTHING
"""
# A restore's report would otherwise say that these rules stay.
_FORGET = """
DELETE FROM merged WHERE tbl = 'bucket_document' AND op <> 'delete'
   AND content ->> 'kind' = 'replication'
   AND content ->> 'bucket_id' IN (SELECT bucket_id::text FROM removed_link)
"""
_NOT_SENT = """
SELECT DISTINCT b.name
  FROM later.replication_transfer t JOIN kept_version k ON k.id = t.version_id
  JOIN later.replication_link l ON l.id = t.link_id JOIN bucket b ON b.id = l.bucket_id
 WHERE t.action <> 'delete' AND l.id NOT IN (TABLE usable_link) ORDER BY 1
"""


def prepare(stage: Staged) -> None:
    """Record where the remotes led at the target, before the restore changes them."""
    stage.run(
        "CREATE TEMP TABLE remote_at_target ON COMMIT DROP AS SELECT id, endpoint FROM remote"
    )


def keep(stage: Staged, added_buckets: str) -> list[str]:
    """Call it once versions and access are settled. Returns what the operator should know.

    `added_buckets` is a query for the buckets that the restore has kept from after its target.
    """
    is_added = f"t.bucket_id IN ({added_buckets})"
    stage.take("remote", _REMOTES_OF_SHARED)
    stage.require_placed("remote", _REMOTES_OF_SHARED)
    for table in ("replication_link", "replication_resync"):
        stage.take(table, is_added)
    stage.run_file("replication_protect.sql")
    stage.take(
        "replication_plain_replica",
        "t.identity IN (SELECT identity FROM kept_version WHERE is_new)"
        " AND t.link_id IN (TABLE usable_link)",
    )
    remarks = _follow_removed_links(stage)
    stage.run(_FORGET)
    for name, endpoint in stage.run(_MOVED_BACK):
        remarks.append(f"The remote {name} leads to its former server again, {endpoint}.")
    for (name,) in stage.run(_NOT_SENT):
        remarks.append(
            f"Some of what stays in {name} has not been replicated. Check that it has rules and"
            f" where they lead, and then run `objstore replication verify {name} --repair --all`."
        )
    return remarks


def after_merge(stage: Staged) -> list[str]:
    """Remove the rules that would send to the other history's bucket. Returns the conflicts."""
    stage.run_file("replication_merge.sql")
    return _follow_removed_links(stage)


def _follow_removed_links(stage: Staged) -> list[str]:
    stage.run(_RESYNC)
    return [_remove_rules(stage, *row) for row in stage.run(_AFFECTED_RULES)]


def _remove_rules(
    stage: Staged, document: int, bucket: str, body: str, destinations: list[str]
) -> str:
    configuration = ReplicationConfiguration.loads(body)
    if rules := [one for one in configuration.rules if one.destination not in destinations]:
        body = replace(configuration, rules=rules).dumps()
        stage.run("UPDATE bucket_document SET body = %s WHERE id = %s", body, document)
    else:
        stage.run("DELETE FROM bucket_document WHERE id = %s", document)
    return (
        f"The bucket {bucket} loses its replication rules for {', '.join(destinations)}, because"
        " one of the two was deleted or replaced. Check the destination before you set them again."
    )
