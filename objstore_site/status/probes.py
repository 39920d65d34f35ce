"""Asks this host's processes, the database and the nodes how they are. It changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from datetime import timedelta
from typing import Any

from django.db import DatabaseError, ProgrammingError, connection, transaction

from buckets import conflicts
from objects.services.reports import availability
from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError, StoreError
from objstore_core.base.readiness_codes import ReadinessCode
from objstore_features.backup import status as backup_status
from objstore_features.backup import window
from objstore_site import locks
from objstore_site.home import membership
from objstore_site.keys import nodes as key_nodes
from objstore_site.processes import listeners, readiness, safety
from objstore_site.recovery import findings as backup_findings
from objstore_site.status.keys import add_keys
from objstore_site.status.report import Problem, Report, State
from objstore_site.status.storage import add_storage
from storage_nodes.cluster import database_disks
from storage_nodes.cluster import status as cluster_status
from storage_nodes.node import keyfile
from storage_nodes.node.disk import NO_INODES
from storage_nodes.stores.http import HttpNode

_TIMEOUT_S = 8
_OPTIONAL_ROLES = ("swift", "sftp", "cell")
_START = "Start it with `objstore run`, or name another with --home or OBJSTORE_HOME."
_MORE_DRIVES = "Writes need more drives. Bring one back, or run `objstore drive add PATH`."
_DOCTOR = "Run `objstore doctor`."


def examine(config: Config) -> Report:
    """The state of the store, also if it is stopped or its database is down."""
    roles = [role for role in readiness.ROLES if readiness.is_running(config, role)]
    has_runner = bool(locks.is_locked(locks.runner_lock(config.home)))
    report = Report(home=str(config.home), processes=roles)
    database_problem = _add_cluster(report, config)
    posted = notices.read(config.home)
    refusal = posted.pop(notices.START, None)
    if (waiting := posted.pop(notices.WAITING, None)) and has_runner:
        fix = "Start all listed hosts, with the same command and secret."
        return Report(home=report.home, problems=[Problem(State.STOPPED, waiting.problem, fix)])
    if not (roles or has_runner or (report.nodes and report.nodes["up"])):
        # A database that was named, or is a cluster's, may serve other hosts while this one idles.
        is_shared = "DATABASE_URL" in config.explicit or config.database.hosts_file
        fix = f"Its last start failed. {refusal}" if refusal else _START
        stopped = Problem(State.STOPPED, f"No store is running in {config.home}.", fix)
        problem = database_problem if database_problem and is_shared else stopped
        return Report(home=report.home, problems=[problem])
    if database_problem:
        report.problems.append(database_problem)
    for one in posted.values():
        level = State.DEGRADED if one.is_critical else State.WARNING
        report.problems.append(Problem(level, one.problem, one.fix))
    _add_endpoints(report, config)
    report.problems += _process_problems(config, roles, has_runner)
    return report


def _process_problems(config: Config, roles: list[str], has_runner: bool) -> Iterator[Problem]:
    absent = [role for role in readiness.ROLES if role not in (*roles, *_OPTIONAL_ROLES)]
    if has_runner and absent:
        yield Problem(
            State.UNAVAILABLE if "gateway" in absent else State.DEGRADED,
            f"Not running on this host: {', '.join(absent)}.",
            f"If the store is not starting or stopping, read the logs in {config.home / 'logs'}.",
        )
    elif "gateway" in absent:
        text = "No gateway runs in this home, so the S3 API was not checked."
        yield Problem(State.WARNING, text, "Run this command on a gateway's host.")
    if config.redis.url:
        try:
            safety.refuse_absent_redis(config)
        except ConfigurationError as error:
            yield Problem(State.DEGRADED, error.message, "Start Redis; background jobs need it.")


def _add_endpoints(report: Report, config: Config) -> None:
    if "console" in report.processes and (console := listeners.read(config, "console")):
        report.console_url = console.url
    if "gateway" not in report.processes:
        return
    gateway = listeners.read(config, "gateway")
    if gateway is None:
        text = "The gateway has not recorded its address, so the S3 API was not checked."
        report.problems.append(Problem(State.WARNING, text, "Restart it with this release."))
        return
    report.s3_url = gateway.url
    if not_ready := readiness.check_gateway(listeners.as_started(config), _TIMEOUT_S):
        text = f"The S3 gateway is not ready: {'; '.join(not_ready.text.splitlines())}."
        fix = _MORE_DRIVES if not_ready.code is ReadinessCode.TOO_FEW_DRIVES else _DOCTOR
        report.problems.append(Problem(State.UNAVAILABLE, text, fix))


def _add_cluster(report: Report, config: Config) -> Problem | None:
    """Add what the database and the nodes say, or return why the database cannot be used."""
    if not config.database.url:
        return Problem(State.UNAVAILABLE, "The database has not started.", _DOCTOR)
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(f"SET LOCAL lock_timeout = '{_TIMEOUT_S}s'")
            cluster = cluster_status.status()
        _add_service(report, config, cluster)
    except ProgrammingError:
        text = "The database is not prepared for this release."
        return Problem(State.UNAVAILABLE, text, "Run `objstore run` or `objstore prepare_store`.")
    except DatabaseError as error:
        reason = str(error).strip().partition("\n")[0]
        return Problem(State.UNAVAILABLE, f"The database cannot be used: {reason}", _DOCTOR)
    secret = keyfile.load(config.nodes.key_file).secret
    serving = asyncio.run(_serving_drives(cluster["nodes"], secret))
    add_storage(report, cluster, serving)
    try:
        if membership.read(config.home):
            down = {node["name"] for node in cluster["nodes"]} - serving.keys()
            add_keys(report, config, key_nodes.survey(down=down))
    except (StoreError, DatabaseError) as error:
        text = f"The keys were not checked: {error}"
        report.problems.append(Problem(State.WARNING, text, _DOCTOR))
    return None


def _add_service(report: Report, config: Config, cluster: dict[str, Any]) -> None:
    service = availability.current(cluster["stored"])
    report.service, report.backups = service.summary, backup_status.current().message
    if earliest := window.earliest_whole_restore():
        report.whole_restore_from = f"{earliest + timedelta(seconds=1):%Y-%m-%dT%H:%M:%SZ}"
    for drive in (one for one in cluster["drives"] if one["reason"] == NO_INODES):
        problem = f"Drive {drive['id']} at {drive['path']} is full. {NO_INODES}"
        report.problems.append(Problem(State.WARNING, problem, "Delete files there; see `df -i`."))
    for one in (*service.members.problems(), *service.problems()):
        level = State.DEGRADED if one.is_critical else State.WARNING
        report.problems.append(Problem(level, one.text, one.fix))
    for closed in conflicts.current():
        report.problems.append(Problem(State.DEGRADED, closed.problem, closed.fix))
    for disk in database_disks.problems():
        level = State.DEGRADED if disk.is_critical else State.WARNING
        report.problems.append(Problem(level, disk.text, disk.fix))
    for finding in backup_findings.check(config):
        level = State.DEGRADED if finding.level == "error" else State.WARNING
        report.problems.append(Problem(level, finding.problem, finding.fix))


async def _serving_drives(nodes: list[dict[str, Any]], secret: bytes) -> dict[str, Collection[str]]:
    """The nodes are asked directly, because their rows stay `up` when a whole store stops."""
    serving: dict[str, Collection[str]] = {}

    async def ask(name: str, address: str) -> None:
        client = HttpNode(address, secret=secret, timeout_s=_TIMEOUT_S)
        try:
            drives = (await client.drives(name))["drives"]
        except StoreError:
            return  # It is reported as down.
        finally:
            await client.close()
        serving[name] = {one["uuid"] for one in drives if one["state"] == "serving"}

    await asyncio.gather(*(ask(node["name"], node["address"]) for node in nodes))
    return serving
