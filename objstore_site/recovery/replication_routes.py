"""Where each bucket replicates to, and which combinations of two histories nobody has chosen.

A rule names its destination, and a merge takes rules, links, buckets and remotes one by one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import permutations
from typing import NamedTuple
from uuid import UUID

from buckets.configuration.replication import ReplicationConfiguration
from objstore_features.replication.peers.claims import server_of
from objstore_site.recovery.staging import Staged

# A link whose remote is gone counts as missing, because it is about to be pruned.
_LINKS = """
SELECT l.bucket_id, l.destination, l.id, coalesce(r.endpoint, holder.id::text),
       r.id IS NOT NULL, b.tenant_id, r.tenant_id IS NOT NULL
  FROM {schema}replication_link l JOIN {schema}bucket b ON b.id = l.bucket_id
  LEFT JOIN {schema}remote r ON r.id = l.remote_id
  LEFT JOIN {schema}bucket holder
         ON l.remote_id IS NULL AND holder.name = split_part(l.destination, ':', -1)
 WHERE l.remote_id IS NULL OR r.id IS NOT NULL
"""
_RULES = """
SELECT b.id, d.body FROM {schema}bucket_document d JOIN {schema}bucket b ON b.id = d.bucket_id
 WHERE d.kind = 'replication'
"""
# Whether the link has versions that only this database, or only the journal, chose for it.
_OWN_BACKLOG = """
WITH link AS (SELECT %s::uuid AS link_id)
SELECT EXISTS (
    SELECT FROM (SELECT version_id FROM replication_selection JOIN link USING (link_id)
           UNION SELECT version_id FROM replication_transfer JOIN link USING (link_id)
          EXCEPT SELECT version_id FROM later.replication_selection JOIN link USING (link_id)
          EXCEPT SELECT version_id FROM later.replication_transfer JOIN link USING (link_id)) own
      JOIN version v ON v.id = own.version_id)
"""
_JOURNAL_BACKLOG = """
SELECT EXISTS (
    SELECT FROM merged m JOIN version v ON v.id::text = m.content ->> 'version_id'
     WHERE m.tbl IN ('replication_selection', 'replication_transfer') AND m.op = 'insert'
       AND m.content ->> 'link_id' = %s::text)
"""
_HAS_BUCKET = "SELECT 1 FROM bucket WHERE id = %s"


class Route(NamedTuple):
    """A link, and where it leads."""

    link: UUID
    # A remote's endpoint or a local bucket's id. None if no bucket has the name.
    target: str | None
    is_remote: bool
    tenant: UUID
    has_private_remote: bool


@dataclass
class BucketRoutes:
    """The replication document of a bucket, and its links by destination."""

    rules: str | None = None
    routes: dict[str, Route] = field(default_factory=dict)

    def setting(self, destination: str) -> tuple[str | None, bool, str | None]:
        """All that decides what is sent to this destination, and where it arrives."""
        route = self.routes.get(destination)
        return self.rules, route is not None, route.target if route else None


Routes = dict[UUID, BucketRoutes]


class Histories(NamedTuple):
    """The routes of both sides, before a recovery changes or renames anything."""

    own: Routes
    journal: Routes


def of_histories(stage: Staged) -> Histories:
    return Histories(_read(stage), _read(stage, "later."))


def mixed(stage: Staged, before: Histories) -> Iterator[tuple[UUID, str]]:
    """After a merge: each bucket and destination that has parts of both histories."""
    for bucket, merged in _read(stage).items():
        own, journal = (side.get(bucket, BucketRoutes()) for side in before)
        if own == journal == merged:
            continue
        named = ReplicationConfiguration.loads(merged.rules).destinations if merged.rules else set()
        for destination in sorted(named | merged.routes.keys()):
            route = merged.routes.get(destination)
            if route and route.target is None and destination in named:
                continue  # nothing can be sent, as after the deletion of a destination
            chosen = own.setting(destination), journal.setting(destination)
            if merged.setting(destination) not in chosen or (
                route and _has_foreign_backlog(stage, destination, merged, own, journal)
            ):
                yield bucket, destination


def contested(stage: Staged, *, winner: Routes, loser: Routes) -> Iterator[tuple[UUID, str]]:
    """Each bucket and destination that now shares a remote bucket with another tenant.

    A request would have been refused (`claims.rival_of`). The links of `winner` keep their claims.
    """
    claims = defaultdict(list)
    for bucket, found in _read(stage).items():
        for destination, route in found.routes.items():
            if route.is_remote and route.target:
                place = server_of(route.target), destination.rpartition(":")[2]
                claims[place].append((bucket, destination, route))
    for claimants in claims.values():
        for one, other in permutations(claimants, 2):
            route, rival = one[2], other[2]
            may_share = route.has_private_remote and rival.has_private_remote
            if route.tenant == rival.tenant or may_share or _has(winner, *one):
                continue
            if not (_has(loser, *one) and _has(loser, *other)):
                yield one[:2]


def _read(stage: Staged, schema: str = "") -> Routes:
    found: Routes = defaultdict(BucketRoutes)
    for bucket, body in stage.run(_RULES.format(schema=schema)):
        found[bucket].rules = body
    for bucket, destination, *route in stage.run(_LINKS.format(schema=schema)):
        found[bucket].routes[destination] = Route(*route)
    return dict(found)


def _has(history: Routes, bucket: UUID, destination: str, route: Route) -> bool:
    return bucket in history and history[bucket].routes.get(destination) == route


def _has_foreign_backlog(
    stage: Staged, destination: str, merged: BucketRoutes, own: BucketRoutes, journal: BucketRoutes
) -> bool:
    """Whether versions that one history chose for its own target would go to the other's.

    They may follow equal rules to a target that has replaced theirs, as in a running store.
    """
    link, target = merged.routes[destination][:2]
    for side, query in ((own, _OWN_BACKLOG), (journal, _JOURNAL_BACKLOG)):
        former = side.routes.get(destination)
        if former is None or former.link != link or former.target == target:
            continue
        is_replaced = former.is_remote or not stage.run(_HAS_BUCKET, former.target)
        if not (is_replaced and side.rules == merged.rules) and stage.run(query, link)[0][0]:
            return True
    return False
