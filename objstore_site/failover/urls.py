"""The cluster's servers, for processes that have no agent to follow them."""

from __future__ import annotations

from objstore_core.base.config import Config
from objstore_site.failover import certificates
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site
from objstore_site.running import Servers


def direct(site: Site, roster: Roster) -> Servers:
    """Every member's PostgreSQL, and the Redis of one, preferably on another host."""
    member = min(site.located(roster).members, key=lambda host: host.name == site.name)
    redis = site.redis_of(member, certificates.authority_pem(site.membership, site.rotation))
    return Servers(
        database_url=site.database_url(roster),
        redis_url=site.membership.redis_url or redis.shared_redis_url,
    )


def without_runner(config: Config) -> Servers | None:
    """None unless the cluster is highly available and the primary can be on another host."""
    site = Site.of(config)
    if site is None or not site.membership.is_ha:
        return None
    roster = site.stored_roster()
    return None if roster.anchor == site.name else direct(site, roster)
