"""What a restore or a merge keeps is still replicated, and only to where it was meant to go."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from uuid import UUID

from buckets.configuration.replication import ReplicationConfiguration
from objstore_site.recovery import merged_backlog, replication_routes
from objstore_site.recovery.edited_rules import EditedRules
from objstore_site.recovery.replication_routes import BucketRoutes, Histories
from objstore_site.recovery.staging import Conflict, Staged

_PREPARE_RESTORE = """
CREATE TEMP TABLE remote_at_target ON COMMIT DROP AS SELECT id, endpoint FROM remote;
CREATE TEMP TABLE dormant_at_target ON COMMIT DROP AS
SELECT bucket_id, dormant, replication_deletes, replication_paused FROM namespace_holding
 WHERE dormant <> '{}' OR replication_paused IS NOT NULL;
CREATE TEMP TABLE edited_rules (bucket_id uuid) ON COMMIT DROP
"""
_DORMANT_RULES = """
SELECT bucket_id, dormant ->> 'replication' FROM dormant_at_target WHERE dormant ? 'replication'
"""
# A shared bucket stays as it is now, even if access goes back.
_REMOTES_OF_SHARED = """
t.id IN (SELECT remote_id FROM replication_link WHERE bucket_id IN (TABLE shared_bucket))
"""
_MOVED_BACK = """
SELECT o.name, o.endpoint FROM remote o JOIN later.remote t USING (id)
 WHERE o.endpoint <> t.endpoint ORDER BY 1
"""
_REMOVE_LINKS = """
INSERT INTO removed_link SELECT l.id, bucket_id, destination
  FROM unnest(%s::uuid[], %s::text[]) one (bucket_id, destination)
  LEFT JOIN replication_link l USING (bucket_id, destination)
"""
_AFFECTED_RULES = """
SELECT d.id, b.id::text, b.name, d.body, array_agg(DISTINCT l.destination)
  FROM removed_link l JOIN bucket b ON b.id = l.bucket_id
  JOIN bucket_document d ON d.bucket_id = b.id AND d.kind = 'replication'
 GROUP BY 1, 2, 3, 4 ORDER BY 3
"""
# As after an edit of the rules, a pass clears the status of what is no longer to be sent.
# A copy in a cell, or a home whose rules are dormant, keeps it for when the rules apply again.
_RESYNC = """
INSERT INTO replication_resync (bucket_id, token, backfill)
SELECT id, gen_random_uuid(), '[]' FROM bucket
 WHERE id IN (SELECT bucket_id FROM removed_link) OR id = ANY (%s::uuid[])
    OR id IN (SELECT bucket_id FROM later.replication_resync
              EXCEPT SELECT bucket_id FROM replication_link UNION SELECT unnest(%s::uuid[]))
   AND id NOT IN (
       SELECT bucket_id FROM bucket_document WHERE kind = 'cell_role' AND body <> 'fenced'
       UNION SELECT bucket_id FROM namespace_holding WHERE dormant ? 'replication')
    ON CONFLICT (bucket_id) DO UPDATE SET token = excluded.token  -- restarts a half-done pass
"""
# A restore's report would otherwise say that these rules stay.
_FORGET = """
DELETE FROM merged WHERE tbl = 'replication_link'
   AND key ->> 0 IN (SELECT id::text FROM removed_link);
DELETE FROM merged WHERE tbl = 'bucket_document' AND op <> 'delete'
   AND content ->> 'kind' = 'replication'
   AND content ->> 'bucket_id' IN (
       SELECT bucket_id::text FROM removed_link
       EXCEPT SELECT bucket_id::text FROM bucket_document WHERE kind = 'replication')
"""
# A later merge must not bring these links back. It then removes their rules again.
_REMEMBER = """
INSERT INTO merged SELECT 'replication_link', jsonb_build_array(id), 'undone delete'
  FROM removed_link WHERE id IS NOT NULL
"""
# Nobody has to review a bucket that one history deleted, or a rule that an earlier merge removed.
_TO_REVIEW = """
SELECT bucket_id::text FROM removed_link r LEFT JOIN later.replication_link t
 USING (bucket_id, destination)
 WHERE bucket_id NOT IN (TABLE retained) AND NOT EXISTS (
       SELECT FROM touched WHERE (tbl, op) = ('replication_link', 'delete') AND r.id IS NULL
          AND key = jsonb_build_array(t.id))
"""
_PLAIN_REPLICAS = (
    "t.link_id IN (TABLE usable_link)"
    " AND t.identity IN (SELECT identity FROM kept_version WHERE is_new)",
    "t.link_id IN (SELECT id FROM edited_link) AND t.identity IN"
    " (SELECT coalesce(source_id, id) FROM version WHERE bucket_id IN (TABLE edited_rules))",
)
_NOT_SENT = """
SELECT DISTINCT b.name
  FROM later.replication_transfer t JOIN kept_version k ON k.id = t.version_id
  JOIN later.replication_link l ON l.id = t.link_id JOIN bucket b ON b.id = l.bucket_id
 WHERE t.action <> 'delete' AND l.id NOT IN (TABLE usable_link) ORDER BY 1
"""


def prepare(stage: Staged) -> Histories:
    """Record where the rules of both sides lead, before anything is changed."""
    stage.run(
        "CREATE TEMP TABLE removed_link (id uuid, bucket_id uuid, destination text) ON COMMIT DROP"
    )
    return replication_routes.of_histories(stage)


def prepare_restore(stage: Staged) -> Histories:
    """Rules that are dormant at the target count as that side's, although they have no links."""
    stage.run(_PREPARE_RESTORE)
    before = prepare(stage)
    for bucket, body in stage.run(_DORMANT_RULES):
        before.own.setdefault(bucket, BucketRoutes(body))
    return before


def keep(stage: Staged, added_buckets: str, before: Histories) -> list[str]:
    """Call it once versions and access are settled. Returns what the operator should know.

    `added_buckets` is a query for the buckets that the restore has kept from after its target.
    """
    is_added = f"t.bucket_id IN ({added_buckets})"
    stage.take("remote", _REMOTES_OF_SHARED)
    stage.require_placed("remote", _REMOTES_OF_SHARED)
    for table in ("replication_link", "replication_resync"):
        stage.take(table, is_added)
    stage.run_file("replication_misdirected.sql")
    edited = EditedRules(stage, before)
    _remove_links(stage, edited.misdirected())
    _remove_links(
        stage, replication_routes.contested(stage, winner=before.journal, loser=before.own)
    )
    stage.run_file("replication_protect.sql")
    for where in _PLAIN_REPLICAS:
        stage.take("replication_plain_replica", where)
    stage.run(_RESYNC, [], list(replication_routes.lost_links(stage, before) | edited.buckets))
    unsent = edited.settle_backlogs() | {name for (name,) in stage.run(_NOT_SENT)}
    reason = (
        "one of the two was deleted or replaced, the destination has no versioning, or another"
        " tenant replicates there"
    )
    remarks = [one.text for one in _remove_rules(stage, reason)]
    stage.run(_FORGET)
    for name, endpoint in stage.run(_MOVED_BACK):
        remarks.append(f"The remote {name} leads to its former server again, {endpoint}.")
    for name in sorted(unsent):
        remarks.append(f"Some of what stays in {name} has not been replicated. {_advice(name)}")
    return remarks


def after_merge(stage: Staged, before: Histories) -> list[str]:
    """Remove the rules that would send where neither history did. Returns the conflicts."""
    _remove_links(stage, replication_routes.mixed(stage, before))
    _remove_links(
        stage, replication_routes.contested(stage, winner=before.own, loser=before.journal)
    )
    removed = _remove_rules(stage, "the changes of the two histories do not fit together")
    stage.run(_REMEMBER)
    to_review = {bucket_id for (bucket_id,) in stage.run(_TO_REVIEW)} if removed else set()
    stage.conflicts += [one for one in removed if one.owner in to_review]
    behind = merged_backlog.settle(stage, before)
    stage.run(_RESYNC, list(behind), list(replication_routes.lost_links(stage, before)))
    return [one.text for one in removed] + [
        f"Some of what one history wrote to {name} may not be replicated. {_advice(name)}"
        for name in sorted(behind.values())
    ]


def _advice(bucket: str) -> str:
    return (
        "Check that it has rules and where they lead, and then run"
        f" `objstore replication verify {bucket} --repair --all`. That sends all that the rules"
        " match now, even what was written before them or while they were disabled."
    )


def _remove_links(stage: Staged, links: Iterable[tuple[UUID, str]]) -> None:
    """Each is given as its bucket and destination. `_remove_rules` must follow."""
    found = set(links)
    stage.run(_REMOVE_LINKS, [bucket for bucket, _ in found], [arn for _, arn in found])
    stage.run("DELETE FROM replication_link WHERE id IN (SELECT id FROM removed_link)")


def _remove_rules(stage: Staged, reason: str) -> list[Conflict]:
    """Remove the rules of the removed links."""
    losses = []
    for document, bucket_id, bucket, body, destinations in stage.run(_AFFECTED_RULES):
        configuration = ReplicationConfiguration.loads(body)
        if not (lost := sorted(configuration.destinations.intersection(destinations))):
            continue
        if rules := [one for one in configuration.rules if one.destination not in lost]:
            rest = replace(configuration, rules=rules).dumps()
            stage.run("UPDATE bucket_document SET body = %s WHERE id = %s", rest, document)
        else:
            stage.run("DELETE FROM bucket_document WHERE id = %s", document)
        text = (
            f"The bucket {bucket} loses its replication rules for {', '.join(lost)}, because"
            f" {reason}. Check the destination before you set them again."
        )
        losses.append(Conflict(bucket_id, text, {"body": body}))
    return losses
