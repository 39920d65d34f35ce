"""The check that every command passes before it replaces a cluster's database."""

from __future__ import annotations

from collections.abc import Mapping

from objstore_core.base.errors import InvalidRequest
from objstore_site.failover import damage_mark, data_directory
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Roster
from objstore_site.failover.site import Site

FAILED_OVER = (
    "The cluster has failed over meanwhile, so nothing was changed. See `objstore status` before"
    " you try again."
)


def newer_host(site: Site, roster: Roster, reports: Mapping[str, Report]) -> str:
    """The running member whose copy is furthest ahead of this host's; empty if none is ahead."""
    is_damaged = damage_mark.read(site, roster.epoch) is not None
    others = (reports.get(host.name) for host in roster.members if host.name != site.name)
    positions = {
        one.profile.name: (one.wal_timeline, one.wal_lsn)
        for one in others
        if one and one.roster.epoch == roster.epoch and (is_damaged or not one.damage)
    }
    best = max(positions, key=positions.__getitem__, default="")
    return best if best and positions[best] > _own_position(site, roster) else ""


def require_newest(site: Site, roster: Roster, reports: Mapping[str, Report], remedy: str) -> None:
    """Raises `InvalidRequest` while a reachable host has newer commits."""
    if name := newer_host(site, roster, reports):
        raise InvalidRequest(
            f"{name} has a newer copy of the database, so nothing was changed. {remedy}"
        )
    for name, one in reports.items():
        is_comparable = name != site.name and one.roster.epoch == roster.epoch
        if is_comparable and one.unusable_wal and one.unusable_wal > _own_position(site, roster):
            raise InvalidRequest(
                f"{name} may have newer commits, but its copy of the database cannot start, so"
                " nothing was changed. Start any other member or, to give those commits up, run"
                " `objstore cluster recover --accept-gaps` here."
            )


def require_no_failover(primary: Report, reports: Mapping[str, Report]) -> None:
    """Raises `InvalidRequest` if a host was promoted after the primary had made its report."""
    current = (one for one in reports.values() if one.roster.epoch == primary.roster.epoch)
    if any(one.wal_timeline > primary.wal_timeline > 0 for one in current):
        raise InvalidRequest(FAILED_OVER)


def _own_position(site: Site, roster: Roster) -> tuple[int, int]:
    has_copy = not roster.is_ha or data_directory.has_copy(site, roster.epoch)
    return data_directory.position(site) if has_copy else (0, 0)
