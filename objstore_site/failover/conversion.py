"""`cluster enable-ha`: puts the database of a running cluster under Patroni."""

from __future__ import annotations

from collections.abc import Callable, Collection

from objstore_core.base.errors import InvalidRequest
from objstore_site.embedded.programs import FETCHED_WITHIN_S
from objstore_site.failover import selection
from objstore_site.failover.client import Agents, primary_of
from objstore_site.failover.reports import Report
from objstore_site.failover.roster import Role, Roster
from objstore_site.failover.site import Site
from objstore_site.system.waiting import NotInTime, wait_until

_PRIMARY_WITHIN_S = 300.0
# Cloning a large database may take longer; it continues without the command.
_MEMBERS_WITHIN_S = 600.0


def enable(site: Site, nodes: Collection[str], say: Callable[[str], None]) -> Roster:
    """`nodes` are the names of the storage nodes in use. Nothing changes if a check fails."""
    agents = Agents(site)
    roster, reports = agents.survey()
    if not roster.is_ha:
        _require_all_upgraded(nodes, reports)
        first = _check_hosts(agents, roster, reports, say)
        say("PostgreSQL restarts under Patroni; requests wait for it.")
        agents.call(first.profile, "enable-ha")

    def has_primary() -> bool:
        found, answers = agents.survey()
        return found.is_ha and primary_of(found, answers) is not None

    def is_settled() -> bool:
        found, answers = agents.survey()
        if selection.recruit(found, answers):
            return False
        return len(found.members) < selection.MEMBERS or not found.anchor

    try:
        wait_until(has_primary, what="a primary", timeout_s=_PRIMARY_WITHIN_S, every_s=1)
        wait_until(is_settled, what="the standbys", timeout_s=_MEMBERS_WITHIN_S, every_s=1)
    except NotInTime as error:
        raise InvalidRequest(
            f"The conversion has begun, but this command {error}. Follow it with `objstore cluster"
            " members` and in logs/patroni.log."
        ) from None
    return agents.survey()[0]


def _require_all_upgraded(nodes: Collection[str], reports: dict[str, Report]) -> None:
    served = {node for report in reports.values() for node in report.profile.nodes}
    if missing := sorted(set(nodes) - served):
        raise InvalidRequest(
            f"No agent answers for {', '.join(missing)}. Every host must run this release with"
            " `objstore run`, and reach the others on port 8009. Remove a host that is gone with"
            " `objstore cluster remove-host HOST`."
        )


def _check_hosts(
    agents: Agents, roster: Roster, reports: dict[str, Report], say: Callable[[str], None]
) -> Report:
    """Have each host fetch its programs and try its ports. Returns the first host's report."""
    for name, report in reports.items():
        checked = agents.call(report.profile, "check", timeout_s=FETCHED_WITHIN_S)
        host = roster.find(name)
        if checked.profile.obstacle and host and host.role is Role.VOTER:
            raise InvalidRequest(f"{name}: {checked.profile.obstacle}")
        if checked.profile.obstacle:
            say(f"{name} cannot be a member: {checked.profile.obstacle}")
    if roster.anchor not in reports:
        raise InvalidRequest("The first host's agent does not answer.")
    return reports[roster.anchor]
