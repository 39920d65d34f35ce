"""The replication rules that were edited after a restore's target, and that the restore keeps."""

from __future__ import annotations

from collections.abc import Iterator
from uuid import UUID

from objstore_site.recovery import replication_routes
from objstore_site.recovery.replication_routes import BucketRoutes, Histories
from objstore_site.recovery.staging import Staged

_BACKFILL = """
INSERT INTO replication_resync AS o (bucket_id, token, backfill)
SELECT bucket_id, gen_random_uuid(), jsonb_agg(destination ORDER BY destination)
  FROM unnest(%s::uuid[], %s::text[]) one (bucket_id, destination)
  JOIN replication_link USING (bucket_id, destination) GROUP BY 1
    ON CONFLICT (bucket_id) DO UPDATE
   SET token = excluded.token, backfill = o.backfill || excluded.backfill
"""


class EditedRules:
    """Create it once the restore has taken the rules. A shared bucket is not its concern."""

    def __init__(self, stage: Staged, before: Histories) -> None:
        self._stage, self._before = stage, before
        shared = {bucket for (bucket,) in stage.run("TABLE shared_bucket")}
        self._restored = {
            bucket: found
            for bucket, found in replication_routes.read(stage).items()
            if bucket in before.own
            and bucket not in shared
            and found.body not in (None, before.own[bucket].body)
        }

    def misdirected(self) -> Iterator[tuple[UUID, str]]:
        """Each bucket and destination whose rules have changed, and whose target has as well.

        The older backlog or the newer rules would then reach a target that they were not meant for.
        """
        for bucket, restored in self._restored.items():
            older = self._before.own[bucket]
            newer = self._before.journal.get(bucket, BucketRoutes())
            for destination, route in restored.routes.items():
                if restored.selection(destination) == older.selection(destination):
                    continue
                for history in (older, newer):
                    former = history.routes.get(destination)
                    if former and former.link == route.link and former.target != route.target:
                        yield bucket, destination

    def request_backfills(self) -> None:
        """Apply the newer rules to the older versions again, as their edit did."""
        wanted = [
            (bucket, destination)
            for bucket, restored in self._restored.items()
            if (rules := restored.configuration)
            for destination in rules.rescoped_since(self._before.own[bucket].configuration)
        ]
        if not wanted:
            return
        self._stage.run(_BACKFILL, [bucket for bucket, _ in wanted], [arn for _, arn in wanted])
        # A plain server cannot say which of these versions it already has.
        self._stage.take(
            "replication_plain_replica",
            "t.link_id IN (SELECT l.id FROM usable_link JOIN replication_link l USING (id)"
            " JOIN replication_resync USING (bucket_id) WHERE backfill ? destination)"
            " AND t.identity IN (SELECT coalesce(source_id, id) FROM version)",
        )
