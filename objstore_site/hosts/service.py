"""What the service survives, for `cluster status`, `cluster members` and the doctor."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import asdict

from django.core.management.base import CommandError
from django.db import OperationalError

from objects.services.reports import availability
from objstore_core.base.config import Config, config
from objstore_core.django_helpers.commands import Answer, Options, table
from objstore_features.backup import status as backup_status
from objstore_site.failover import overview
from objstore_site.failover.client import Agents, primary_of
from objstore_site.failover.site import Site
from objstore_site.system.findings import Finding
from storage_nodes.cluster import database_disks, exposure
from storage_nodes.cluster import status as storage_status
from storage_nodes.cluster.members import HostState, Members, Mode, Problem
from storage_nodes.cluster.status_text import size_text, status_page

_STATES = {True: "up", False: "down", None: "unknown"}


def status(options: Options) -> Answer:
    """`objstore cluster status`."""
    try:
        found = storage_status.status(scan=options["scan"])
    except OperationalError as error:
        if Site.of(config()) is None:
            raise
        first_line = str(error).strip().partition("\n")[0]
        raise CommandError(
            f"The database cannot be used: {first_line}\n`objstore cluster members` shows why."
        ) from None
    service, backups = availability.current(found["stored"]), backup_status.current()
    if options["json"]:
        found["database_disks"] = [asdict(disk) for disk in database_disks.current()]
        return found | {"service": service.to_dict(), "backups": asdict(backups)}
    lines = [service.summary, service.reason, *_unsaid(service.members, service.reason)]
    lines += ["", _backup_line(backups)]
    lines += [problem.text for problem in database_disks.problems()]
    hosts = [("Hosts", [_row(host) for host in service.members.hosts])]
    return status_page(found, lines, hosts if service.members.hosts else [])


def members(options: Options) -> Answer:
    """`objstore cluster members`, which needs no database."""
    found = _surveyed(config())
    if options["json"]:
        return availability.members_to_dict(found)
    fails_over, reason = found.host_loss()
    if not found.hosts:
        return f"This store has no members. {reason}"
    verdict = reason if fails_over is not False else f"The database does not fail over. {reason}"
    lines = [table([_row(host) for host in found.hosts]), "", verdict]
    return "\n".join(lines + _unsaid(found, reason))


def check_members(config: Config) -> Iterator[Finding]:
    """The doctor's check that works while the database is down."""
    yield from _findings(_surveyed(config).problems())


def check_service(config: Config) -> Iterator[Finding]:
    """The doctor's check that a cluster survives what its size allows."""
    if Site.of(config) is None:
        return
    service = availability.current(exposure.of_store())
    problems = list(service.problems())
    zones = {host.zone for host in service.members.hosts}
    text = f"{service.summary} {service.reason}"
    if not problems and service.survives_a_host is not True and len(service.members.hosts) > 1:
        fix = "See `objstore cluster members`. Three healthy members are needed."
        problems.append(Problem(text, fix))
    elif service.survives_a_host and not service.survives_a_zone and len(zones) > 1:
        problems.append(Problem(text, "Spread the hosts and drives over three zones."))
    yield from _findings(problems)


def _surveyed(config: Config) -> Members:
    """Asks the other hosts if this one's agent is not running."""
    found, site = overview.current(config), Site.of(config)
    if site is None or not (found.is_agent_silent and found.mode is Mode.HA):
        return found
    roster, reports = Agents(site).survey()
    primary = primary_of(roster, reports)
    return overview.from_reports(site, roster, reports, primary.name if primary else "")


def _findings(problems: Iterable[Problem]) -> Iterator[Finding]:
    for problem in problems:
        yield Finding(problem.text, problem.fix, "error" if problem.is_critical else "warning")


def _unsaid(found: Members, said: str) -> list[str]:
    lines: list[str] = []
    for one in found.problems():
        line = one.fix if one.text in said else f"{one.text} {one.fix}"
        if not any(earlier.endswith(line) for earlier in lines):
            lines.append(line)
    return lines


def _row(host: HostState) -> dict[str, object]:
    lag = None if host.lag_bytes is None else f"{size_text(host.lag_bytes)}, {host.lag_s:.1f} s"
    return {
        "name": host.name,
        "address": host.address,
        "zone": host.zone,
        "role": host.role,
        "state": _STATES[host.is_up],
        "database": host.database.value,
        "lag": lag,
        "redis": "in use" if host.serves_redis else None,
    }


def _backup_line(found: backup_status.Status) -> str:
    newest = found.last_verified
    verified = [f"The newest verified one is of {newest:%Y-%m-%d %H:%M} UTC."] if newest else []
    errors = [error for error in found.errors if error not in found.message]
    return " ".join([found.message, *verified, *errors])
