"""Fits the replication backlogs of two histories to the rules and targets that a merge kept."""

from __future__ import annotations

from collections.abc import Iterator
from uuid import UUID

from objstore_site.recovery import replication_routes
from objstore_site.recovery.replication_routes import Histories, Route, Routes
from objstore_site.recovery.staging import Staged

# The selections and transfers that only this database has. An amend creates no replica.
_ONLY_HERE = """
(SELECT link_id, version_id, 'select' AS action, '' AS key FROM replication_selection
  EXCEPT SELECT link_id, version_id, 'select', '' FROM later.replication_selection)
UNION ALL
(SELECT link_id, version_id, action, key FROM replication_transfer WHERE action <> 'amend'
  EXCEPT SELECT link_id, version_id, action, key FROM later.replication_transfer)
"""
_ONLY_THERE = """
SELECT (content ->> 'link_id')::uuid AS link_id, (content ->> 'version_id')::uuid AS version_id,
       coalesce(content ->> 'action', 'select') AS action, content ->> 'key' AS key
  FROM merged WHERE tbl IN ('replication_selection', 'replication_transfer') AND op = 'insert'
   AND content ->> 'action' IS DISTINCT FROM 'amend'
"""
_DROP_UNMATCHED = """
WITH one_sided AS MATERIALIZED ({one_sided}), unmatched AS (
    SELECT o.*, l.bucket_id FROM one_sided o JOIN replication_link l ON l.id = o.link_id
      LEFT JOIN version v ON v.id = o.version_id
     WHERE l.id = ANY (%s::uuid[]) AND CASE WHEN o.action = 'delete'
           THEN l.id NOT IN (SELECT m.link_id FROM matching_links(l.bucket_id, o.key, '{{}}') m
                              WHERE (m.rule ->> 'version_deletes')::boolean)
           ELSE v.id IS NOT NULL
            AND l.id NOT IN (SELECT w.link_id FROM wanted_links(v, v.tags) w) END
), selections AS (
    DELETE FROM replication_selection s USING unmatched u
     WHERE (s.link_id, s.version_id) = (u.link_id, u.version_id) AND u.action = 'select'
), transfers AS (
    DELETE FROM replication_transfer t USING unmatched u
     WHERE (t.link_id, t.version_id) = (u.link_id, u.version_id)
       AND u.action IN ('select', t.action)
)
SELECT id, name FROM bucket WHERE id IN (SELECT bucket_id FROM unmatched)
"""
_DROP_WITHOUT_LINK = """
DELETE FROM replication_transfer t
 WHERE NOT EXISTS (SELECT FROM replication_link l WHERE l.id = t.link_id)
"""
# A resync would take these for lost transfers, and queue them again whatever the rules say.
_SETTLE_UNMATCHED = """
UPDATE version v SET replication = replication_status(v) FROM replication_selection s
 WHERE s.version_id = v.id AND s.link_id = ANY (%s::uuid[])
   AND CASE WHEN v.replication IN ('PENDING', 'FAILED')
            THEN s.link_id NOT IN (SELECT w.link_id FROM wanted_links(v, v.tags) w) END
   AND NOT EXISTS (SELECT FROM replication_transfer WHERE version_id = v.id AND action <> 'delete')
"""
# The transfers of a replaced link are about to be pruned.
_WITH_BACKLOG = """
SELECT b.id, b.name FROM unnest(%s::uuid[], %s::uuid[]) one (former, merged)
  JOIN replication_link l ON l.id = one.merged JOIN bucket b ON b.id = l.bucket_id
 WHERE EXISTS (SELECT FROM replication_transfer WHERE link_id = one.former)
"""
# Of some buckets and destinations, those for which the other history's backfill was not enough.
_UNSEEN_HERE = """
SELECT * FROM unnest(%s::uuid[], %s::text[]) one (id, destination)
 WHERE EXISTS (SELECT FROM later.replication_resync
                WHERE bucket_id = one.id AND backfill ? destination)
    OR EXISTS (SELECT FROM version v WHERE v.bucket_id = one.id
                  AND NOT EXISTS (SELECT FROM later.version t WHERE t.id = v.id))
"""
_GAINED_VERSIONS = """
SELECT DISTINCT content ->> 'bucket_id' FROM merged WHERE tbl = 'version' AND op = 'insert'
"""
_UNSEEN_THERE = f"""
SELECT * FROM unnest(%s::uuid[], %s::text[]) one (id, destination)
 WHERE id::text IN ({_GAINED_VERSIONS})
"""
# A bucket has one request, so a pass of this database may have displaced the journal's.
_BACKFILL = f"""
INSERT INTO replication_resync AS o (bucket_id, token, backfill)
SELECT bucket_id, gen_random_uuid(), jsonb_agg(destination ORDER BY destination)
  FROM (SELECT * FROM unnest(%s::uuid[], %s::text[])
         UNION (SELECT bucket_id, jsonb_array_elements_text(backfill) FROM later.replication_resync
                EXCEPT SELECT (body -> 'row' ->> 'bucket_id')::uuid,
                              jsonb_array_elements_text(body -> 'row' -> 'backfill')
                         FROM own_change WHERE body ->> 'table' = 'replication_resync'
                          AND body -> 'row' ->> 'bucket_id' NOT IN ({_GAINED_VERSIONS}))
       ) wanted (bucket_id, destination) JOIN replication_link USING (bucket_id, destination)
 GROUP BY 1
    ON CONFLICT (bucket_id) DO UPDATE
   SET token = excluded.token,  -- restarts a pass that is already past the merged keys
       backfill = CASE WHEN o.backfill @> excluded.backfill THEN o.backfill
                       ELSE o.backfill || excluded.backfill END
"""


def settle(stage: Staged, before: Histories) -> dict[UUID, str]:
    """Call it once the rules are settled. Returns each bucket that loses part of its backlog.

    A change follows its link to the other history's target only if the rules match it.
    """
    merged = replication_routes.read(stage)
    behind: dict[UUID, str] = {}
    all_moved: list[UUID] = []
    for history, one_sided in ((before.own, _ONLY_HERE), (before.journal, _ONLY_THERE)):
        replaced, moved = {}, []
        for former, route in _pairs(history, merged):
            if former.link != route.link:
                replaced[former.link] = route.link
            elif route.target not in (None, former.target):
                moved.append(route.link)
        if replaced:
            behind.update(stage.run(_WITH_BACKLOG, list(replaced), list(replaced.values())))
        if moved:
            behind.update(stage.run(_DROP_UNMATCHED.format(one_sided=one_sided), moved))
            all_moved += moved
    if all_moved:
        stage.run(_DROP_WITHOUT_LINK)
        stage.run(_SETTLE_UNMATCHED, all_moved)
    wanted = [
        *_backfills(stage, before.own, merged, _UNSEEN_HERE),
        *_backfills(stage, before.journal, merged, _UNSEEN_THERE),
    ]
    stage.run(_BACKFILL, *_columns(wanted))
    return behind


def _pairs(history: Routes, merged: Routes) -> Iterator[tuple[Route, Route]]:
    """Each route of a history, and the merged one with the same bucket and destination."""
    for bucket in history.keys() & merged.keys():
        former, present = history[bucket].routes, merged[bucket].routes
        yield from ((former[arn], present[arn]) for arn in former.keys() & present.keys())


def _backfills(
    stage: Staged, history: Routes, merged: Routes, unseen: str
) -> list[tuple[UUID, str]]:
    """Each bucket and destination whose rules were not applied to what this history wrote.

    The pass then sends what is due: existing objects if a rule asks, and the files of tables.
    """
    rescoped = []
    for bucket, found in merged.items():
        former = history.get(bucket, replication_routes.BucketRoutes())
        if found.body != former.body and found.configuration:
            destinations = found.configuration.rescoped_since(former.configuration)
            rescoped += [(bucket, destination) for destination in destinations]
    return stage.run(unseen, *_columns(rescoped)) if rescoped else []


def _columns(pairs: list[tuple[UUID, str]]) -> tuple[list[UUID], list[str]]:
    return [bucket for bucket, _ in pairs], [destination for _, destination in pairs]
