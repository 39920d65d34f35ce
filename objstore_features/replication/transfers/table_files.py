"""A destination that gets an Iceberg catalog also gets the existing files of its tables.

The next commit names those files, so the replica would be unreadable without them.
"""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from buckets.configuration.iceberg import CATALOG_PREFIX
from buckets.configuration.replication import ReplicationConfiguration
from buckets.models import Bucket
from buckets.values import BucketView
from objects import blocking
from objects.services import table_guard
from objstore_core.django_helpers import statements
from objstore_features.replication.models import Resync
from objstore_features.replication.transfers import backlog

_QUEUE = """
    SELECT CASE WHEN select_version(l.id, v.id) THEN queue_transfer(l.id, 'put', v, true) END
      FROM version v, wanted_links(v, v.tags) w, replication_link l
     WHERE among(v.id, %s) AND v.is_latest AND NOT v.is_marker
       AND v.replication IS DISTINCT FROM 'REPLICA' AND l.id = w.link_id
       AND l.destination = ANY (%s) AND (w.rule ->> 'existing_objects')::boolean IS NOT TRUE
"""


def destinations(bucket: BucketView, rules: ReplicationConfiguration | None) -> set[str]:
    """Those that get the bucket's catalog, and have a rule that leaves out existing objects."""
    if rules is None or not bucket.plan.is_warehouse:
        return set()
    partial = {one.destination for one in rules.rules if one.enabled and not one.existing_objects}
    return partial.intersection(rules.matching(f"{CATALOG_PREFIX}catalog-", {}))


def backfill_after_edit(
    bucket: BucketView, before: ReplicationConfiguration | None, rules: ReplicationConfiguration
) -> set[str]:
    """The destinations that are now due existing objects, or the files of existing tables."""
    due = rules.backfill_since(before)
    if with_catalog := destinations(bucket, rules):
        due |= with_catalog & rules.rescoped_since(before)
    return due


class TableFiles:
    """For one step of a resync. Create it outside a transaction: it may read the catalog."""

    def __init__(self, request: Resync) -> None:
        self._guard, self._destinations = table_guard.Guard(), set(request.backfill)
        if request.backfill and (row := Bucket.objects.filter(id=request.bucket_id).first()):
            bucket = BucketView.of(row)
            rules = bucket.configuration.get(ReplicationConfiguration)
            self._destinations &= destinations(bucket, rules)
            if self._destinations:
                self._guard = blocking.call(table_guard.load, bucket)

    def queue(self, versions: Sequence[tuple[UUID, str]]) -> None:
        """Queue the current versions that belong to tables. The caller has locked their keys."""
        if ids := [version for version, key in versions if self._guard.protects(key)]:
            statements.rows(_QUEUE, ids, list(self._destinations))
            backlog.set_status(ids)
