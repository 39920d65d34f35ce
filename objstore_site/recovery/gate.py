"""The check that every command passes before it replaces a cluster's database."""

from __future__ import annotations

from collections.abc import Mapping

from objstore_core.base.errors import InvalidRequest
from objstore_site.failover import damage_mark, data_directory
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site


def newer_host(site: Site, roster: Roster, reports: Mapping[str, Report]) -> str:
    """The running member whose copy is furthest ahead of this host's; empty if none is ahead."""
    is_damaged = damage_mark.read(site, roster.epoch) is not None
    has_copy = not roster.is_ha or data_directory.has_copy(site, roster.epoch)
    own = data_directory.position(site) if has_copy else (0, 0)
    others = (reports.get(host.name) for host in roster.members if host.name != site.name)
    positions = {
        one.profile.name: (one.wal_timeline, one.wal_lsn)
        for one in others
        if one and one.roster.epoch == roster.epoch and (is_damaged or not one.damage)
    }
    best = max(positions, key=positions.__getitem__, default="")
    return best if best and positions[best] > own else ""


def require_newest(site: Site, roster: Roster, reports: Mapping[str, Report], remedy: str) -> None:
    """Raises `InvalidRequest` while a reachable host has newer commits."""
    if name := newer_host(site, roster, reports):
        raise InvalidRequest(
            f"{name} has a newer copy of the database, so nothing was changed. {remedy}"
        )
