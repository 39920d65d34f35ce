"""The replication rules that were edited after a restore's target, and that the restore keeps.

An edited rule is not applied to the restored versions, because somebody may have deleted or
retagged one before widening it. `replication_protect.sql` takes over what it did select.
"""

from __future__ import annotations

from collections.abc import Iterator
from uuid import UUID

from objstore_site.recovery import replication_routes
from objstore_site.recovery.replication_routes import BucketRoutes, Histories
from objstore_site.recovery.staging import Staged

_EDITED = "TABLE edited_rules EXCEPT TABLE shared_bucket"
_UNTRACKED = "SELECT id FROM replication_link WHERE NOT is_tracked"
# Returns the bucket's name if the cancelled backfill would have covered a version that returns.
_CANCEL_BACKFILL = """
WITH cancelled AS (
    UPDATE replication_resync SET backfill = backfill - %s
     WHERE bucket_id = %s AND backfill ? %s RETURNING bucket_id)
SELECT name FROM bucket b JOIN cancelled ON bucket_id = b.id WHERE EXISTS (
    SELECT FROM version v WHERE v.bucket_id = b.id AND v.key ^@ ANY (%s::text[])
       AND NOT EXISTS (SELECT FROM later.version t WHERE t.id = v.id))
"""
# Returns the bucket's name if a version returns that had not been sent.
_UNSENT_RETURNS = """
SELECT name FROM bucket b WHERE id = %s AND EXISTS (
    SELECT FROM version v WHERE v.bucket_id = b.id AND v.replication IN ('PENDING', 'FAILED')
       AND NOT EXISTS (SELECT FROM later.version t WHERE t.id = v.id))
"""
_UNTRACK = "UPDATE replication_link SET is_tracked = false WHERE id = %s"
# The pass then selects the returning versions that were written while the rule was dormant.
_PAUSE_AGAIN = """
UPDATE namespace_holding h
   SET replication_paused = coalesce(h.replication_paused, '{}') || jsonb_build_object(key, value)
  FROM dormant_at_target o, jsonb_each(o.replication_paused)
 WHERE o.bucket_id = h.bucket_id AND h.bucket_id = %s AND key = %s
"""
# A pause that has ended since the target must not cover a version that stays from after that time:
# its rule may have been disabled then. Returns the names of the buckets that lose their pause.
_END_PAUSES = """
WITH doubtful AS (
    SELECT l.bucket_id, array_agg(l.destination) AS destinations
      FROM namespace_holding h JOIN later.namespace_holding t USING (bucket_id)
      JOIN replication_link l USING (bucket_id)
     WHERE h.replication_paused ? l.destination
       AND t.replication_paused -> l.destination
           IS DISTINCT FROM h.replication_paused -> l.destination
       AND EXISTS (SELECT FROM kept_version k JOIN version v USING (id)
                    WHERE k.is_new AND v.bucket_id = l.bucket_id AND v.replication IS NULL
                      AND l.id IN (SELECT link_id FROM wanted_links(v, v.tags)))
     GROUP BY 1)
UPDATE namespace_holding h SET replication_paused = nullif(replication_paused - destinations, '{}')
  FROM doubtful d JOIN bucket b ON b.id = d.bucket_id WHERE h.bucket_id = d.bucket_id
RETURNING b.name
"""
_UNFINISHED = """
SELECT DISTINCT b.name FROM later.replication_resync t JOIN bucket b ON b.id = t.bucket_id
  JOIN replication_link l ON l.bucket_id = b.id AND t.backfill ? l.destination
 WHERE b.id IN (TABLE edited_rules EXCEPT TABLE shared_bucket) AND NOT EXISTS (
       SELECT FROM replication_resync o WHERE o.bucket_id = b.id AND o.backfill ? l.destination)
"""


class EditedRules:
    """Create it once the restore has taken the rules. A shared bucket is not its concern."""

    def __init__(self, stage: Staged, before: Histories) -> None:
        self._stage, self._before = stage, before
        self.buckets: set[UUID] = {one for (one,) in stage.run(_EDITED)}
        self._restored = {
            bucket: found
            for bucket, found in replication_routes.read(stage).items()
            if bucket in self.buckets
        }

    def misdirected(self) -> Iterator[tuple[UUID, str]]:
        """Each bucket and destination whose newer rules would send what neither history did."""
        untracked = {link for (link,) in self._stage.run(_UNTRACKED)}
        for bucket, restored in self._restored.items():
            older, newer = (side.get(bucket, BucketRoutes()) for side in self._before)
            rules = restored.configuration
            backfilled = rules.backfill_since(older.configuration) if rules else set()
            for destination, route in restored.routes.items():
                if restored.selection(destination) == older.selection(destination):
                    continue
                # The older backlog or the newer rules were meant for another target.
                has_moved = any(
                    former and former.link == route.link and former.target != route.target
                    for former in (older.routes.get(destination), newer.routes.get(destination))
                )
                # A link that is not tracked yet gets a backfill without any request.
                if has_moved or (route.link in untracked and destination in backfilled):
                    yield bucket, destination

    def settle_backlogs(self) -> set[str]:
        """Fit the older backlogs to these rules. Names the buckets that have unsent versions."""
        names = []
        for bucket, restored in self._restored.items():
            older = self._before.own.get(bucket, BucketRoutes())
            if restored.configuration is None or older.configuration is None:
                continue
            for destination in restored.configuration.rescoped_since(older.configuration):
                prefixes = [
                    rule.prefix or ""
                    for rule in older.configuration.rules
                    if rule.destination == destination and rule.enabled and rule.existing_objects
                ]
                names += self._stage.run(
                    _CANCEL_BACKFILL, destination, bucket, destination, prefixes
                )
            for destination in older.configuration.destinations & restored.routes.keys():
                link, former = restored.routes[destination].link, older.routes.get(destination)
                is_unchanged = restored.selection(destination) == older.selection(destination)
                if is_unchanged and (former is None or former.link == link):
                    self._stage.run(_PAUSE_AGAIN, bucket, destination)
                if former is None and is_unchanged:
                    # As when dormant rules become active, the link then sends what is pending.
                    self._stage.run(_UNTRACK, link)
                elif former is None or former.link != link:
                    names += self._stage.run(_UNSENT_RETURNS, bucket)
        names += self._stage.run(_END_PAUSES)
        return {name for (name,) in names + self._stage.run(_UNFINISHED)}
