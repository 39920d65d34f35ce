"""Where each bucket replicates to, and which combinations of two histories nobody has chosen.

A rule names its destination, and a merge takes rules, links, buckets and remotes one by one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import permutations
from typing import NamedTuple
from uuid import UUID

from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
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


class Route(NamedTuple):
    """A link, and where it leads."""

    link: UUID
    # A remote's server or a local bucket's id. None if no bucket has the name.
    target: str | None
    is_remote: bool
    tenant: UUID
    has_private_remote: bool


@dataclass
class BucketRoutes:
    """The replication document of a bucket, and its links by destination."""

    body: str | None = None
    routes: dict[str, Route] = field(default_factory=dict)

    @cached_property
    def configuration(self) -> ReplicationConfiguration | None:
        return None if self.body is None else ReplicationConfiguration.loads(self.body)

    def selection(self, destination: str) -> tuple[object, ...]:
        """All that decides what is sent to this destination."""
        found = self.configuration
        rules = (
            [_effect(one) for one in found.rules if one.destination == destination] if found else []
        )
        return rules, found.run_as if found and rules else None

    def setting(self, destination: str) -> tuple[object, ...]:
        """The same, and where it arrives."""
        route = self.routes.get(destination)
        return *self.selection(destination), route and (route.target,)


Routes = dict[UUID, BucketRoutes]


class Histories(NamedTuple):
    """The routes of both sides, before a recovery changes or renames anything."""

    own: Routes
    journal: Routes


def of_histories(stage: Staged) -> Histories:
    return Histories(read(stage), read(stage, "later."))


def mixed(stage: Staged, before: Histories) -> Iterator[tuple[UUID, str]]:
    """After a merge: each bucket and destination that has parts of both histories."""
    for bucket, merged in read(stage).items():
        own, journal = (side.get(bucket, BucketRoutes()) for side in before)
        if own == journal == merged:
            continue
        named = merged.configuration.destinations if merged.configuration else set()
        for destination in sorted(named | merged.routes.keys()):
            route = merged.routes.get(destination)
            if route and route.target is None and destination in named:
                continue  # nothing can be sent, as after the deletion of a destination
            chosen = own.setting(destination), journal.setting(destination)
            if merged.setting(destination) not in chosen:
                yield bucket, destination


def contested(stage: Staged, *, winner: Routes, loser: Routes) -> Iterator[tuple[UUID, str]]:
    """Each bucket and destination that now shares a remote bucket with another tenant.

    A request would have been refused (`claims.rival_of`). The links of `winner` keep their claims.
    """
    claims = defaultdict(list)
    for bucket, found in read(stage).items():
        for destination, route in found.routes.items():
            if route.is_remote:
                place = route.target, destination.rpartition(":")[2]
                claims[place].append((bucket, destination, route))
    for claimants in claims.values():
        if len({route.tenant for _, _, route in claimants}) == 1:
            continue
        for one, other in permutations(claimants, 2):
            route, rival = one[2], other[2]
            may_share = route.has_private_remote and rival.has_private_remote
            if route.tenant == rival.tenant or may_share or _has(winner, *one):
                continue
            if not (_has(loser, *one) and _has(loser, *other)):
                yield one[:2]


def lost_links(stage: Staged, before: Histories) -> set[UUID]:
    """The buckets that lack a link which either history had."""
    kept = {route.link for found in read(stage).values() for route in found.routes.values()}
    return {
        bucket
        for history in before
        for bucket, found in history.items()
        if any(route.link not in kept for route in found.routes.values())
    }


def read(stage: Staged, schema: str = "") -> Routes:
    """The routes as they are now, by bucket id."""
    found: Routes = defaultdict(BucketRoutes)
    for bucket, body in stage.run(_RULES.format(schema=schema)):
        found[bucket].body = body
    for bucket, destination, *columns in stage.run(_LINKS.format(schema=schema)):
        route = Route(*columns)
        if route.is_remote:
            route = route._replace(target=str(server_of(route.target or "")))
        found[bucket].routes[destination] = route
    return dict(found)


def _has(history: Routes, bucket: UUID, destination: str, route: Route) -> bool:
    return bucket in history and history[bucket].routes.get(destination) == route


def _effect(rule: ReplicationRule) -> ReplicationRule:
    """The rule without what differs only by the client that saved it."""
    return replace(
        rule, id="-", prefix=rule.prefix or "", has_filter_element=True, xml_elements=None
    )
