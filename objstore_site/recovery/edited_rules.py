"""The replication rules that were edited after a restore's target, and that the restore keeps.

They are never applied to the restored versions anew, because somebody may have deleted or retagged
a version before widening them. `replication_protect.sql` takes over what they did select.
"""

from __future__ import annotations

from collections.abc import Iterator
from uuid import UUID

from objstore_site.recovery import replication_routes
from objstore_site.recovery.replication_routes import BucketRoutes, Histories
from objstore_site.recovery.staging import Staged

_UNTRACKED = "SELECT id FROM replication_link WHERE NOT is_tracked"
_CANCEL_BACKFILL = "UPDATE replication_resync SET backfill = backfill - %s WHERE bucket_id = %s"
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
        edited = {one for (one,) in stage.run("TABLE edited_rules EXCEPT TABLE shared_bucket")}
        self._restored = {
            bucket: found
            for bucket, found in replication_routes.read(stage).items()
            if bucket in edited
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

    def cancel_backfills(self) -> list[str]:
        """Those that were requested for other rules. Returns the buckets that still need one."""
        for bucket, restored in self._restored.items():
            older = self._before.own.get(bucket, BucketRoutes())
            if rules := restored.configuration:
                for destination in rules.rescoped_since(older.configuration):
                    self._stage.run(_CANCEL_BACKFILL, destination, bucket)
        return [name for (name,) in self._stage.run(_UNFINISHED)]
