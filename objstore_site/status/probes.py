"""Asks this host's processes, the database and the nodes how they are. It changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Any

from django.db import DatabaseError, ProgrammingError, connection, transaction

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError, StoreError
from objstore_core.base.readiness_codes import ReadinessCode
from objstore_features.health import acknowledgements
from objstore_site import locks
from objstore_site.home import record
from objstore_site.processes import listeners, readiness, safety
from objstore_site.status import features, records
from objstore_site.status.report import Problem, Report, State
from objstore_site.status.storage import add_storage
from storage_nodes.cluster import status as cluster_status
from storage_nodes.node import keyfile
from storage_nodes.stores.http import HttpNode

_TIMEOUT_S = 8
_OPTIONAL_ROLES = ("swift", "sftp", "cell")
_START = "Start it with `objstore run`, or name another with --home or OBJSTORE_HOME."
_START_SERVER = (
    "Start it with the same server command as before. `objstore run` serves the same data, but"
    " without that command's addresses and options."
)
_MORE_DRIVES = "Writes need more drives. Bring one back, or run `objstore drive add PATH`."
_DOCTOR = "Run `objstore doctor`."


def examine(config: Config, *, may_scan: bool = True, own_roles: Collection[str] = ()) -> Report:
    """The state of the store, also if it is stopped or its database is down.

    Without `may_scan`, the redundancy of a large store may be that of its last survey.
    `own_roles` are those of this process, which would release their locks by testing them.
    """
    roles = [
        role for role in readiness.ROLES if role in own_roles or readiness.is_running(config, role)
    ]
    has_runner = locks.has_runner(config.home)
    report = Report(home=str(config.home), processes=roles)
    database_problem = _add_cluster(report, config, may_scan)
    posted = notices.read(config.home)
    refusal = posted.pop(notices.START, None)
    if (waiting := posted.pop(notices.WAITING, None)) and has_runner:
        fix = "Start all listed hosts, with the same command and secret."
        return Report(
            home=report.home,
            problems=[Problem(State.STOPPED, waiting.problem, fix, "start-waiting")],
        )
    if not (roles or has_runner or (report.nodes and report.nodes["up"])):
        # A database that was named, or is a cluster's, may serve other hosts while this one idles.
        is_shared = "DATABASE_URL" in config.explicit or config.database.hosts_file
        start = _START_SERVER if record.is_marked(config.home) else _START
        fix = f"Its last start failed. {refusal}" if refusal else start
        stopped = Problem(
            State.STOPPED,
            f"No store is running in {config.home}.",
            fix,
            "start-refused" if refusal else "stopped",
        )
        problem = database_problem if database_problem and is_shared else stopped
        return Report(home=report.home, problems=[problem])
    if database_problem:
        report.problems.append(database_problem)
    report.problems += records.of_home(config)
    _add_endpoints(report, config)
    report.problems += _process_problems(config, roles, has_runner)
    if not database_problem:
        with suppress(DatabaseError):
            report.problems, report.acknowledged = acknowledgements.divide(report.problems)
    return report


def _process_problems(config: Config, roles: list[str], has_runner: bool) -> Iterator[Problem]:
    absent = [role for role in readiness.ROLES if role not in (*roles, *_OPTIONAL_ROLES)]
    if has_runner and absent:
        yield Problem(
            State.UNAVAILABLE if "gateway" in absent else State.DEGRADED,
            f"Not running on this host: {', '.join(absent)}.",
            f"If the store is not starting or stopping, read the logs in {config.home / 'logs'}.",
            "process-down",
        )
    elif "gateway" in absent:
        text = "No gateway runs in this home, so the S3 API was not checked."
        yield Problem(
            State.WARNING, text, "Run this command on a gateway's host.", "gateway-unchecked"
        )
    if config.redis.url:
        try:
            safety.refuse_absent_redis(config)
        except ConfigurationError as error:
            yield Problem(
                State.DEGRADED, error.message, "Start Redis; background jobs need it.", "redis-down"
            )


def _add_endpoints(report: Report, config: Config) -> None:
    if "console" in report.processes and (console := listeners.read(config, "console")):
        report.console_url = console.url
    if "gateway" not in report.processes:
        return
    gateway = listeners.read(config, "gateway")
    if gateway is None:
        text = "The gateway has not recorded its address, so the S3 API was not checked."
        report.problems.append(
            Problem(State.WARNING, text, "Restart it with this release.", "gateway-unchecked")
        )
        return
    report.s3_url = gateway.url
    if not_ready := readiness.check_gateway(listeners.as_started(config), _TIMEOUT_S):
        text = f"The S3 gateway is not ready: {'; '.join(not_ready.text.splitlines()).rstrip('.')}."
        fix = _MORE_DRIVES if not_ready.code is ReadinessCode.TOO_FEW_DRIVES else _DOCTOR
        report.problems.append(Problem(State.UNAVAILABLE, text, fix, "gateway-not-ready"))


def _add_cluster(report: Report, config: Config, may_scan: bool) -> Problem | None:
    """Add what the database and the nodes say, or return why the database cannot be used."""
    if not config.database.url:
        return Problem(State.UNAVAILABLE, "The database has not started.", _DOCTOR, "database-down")
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(f"SET LOCAL lock_timeout = '{_TIMEOUT_S}s'")
            cluster = cluster_status.status(may_scan=may_scan)
        records.add_service(report, config, cluster)
        spare = features.spare_minio_drives()
    except ProgrammingError:
        text = "The database is not prepared for this release."
        return Problem(
            State.UNAVAILABLE,
            text,
            "Run `objstore run` or `objstore prepare_store`.",
            "database-unprepared",
        )
    except DatabaseError as error:
        reason = str(error).strip().partition("\n")[0]
        return Problem(
            State.UNAVAILABLE, f"The database cannot be used: {reason}", _DOCTOR, "database-down"
        )
    secret = keyfile.load(config.nodes.key_file).secret
    serving = asyncio.run(_serving_drives(cluster["nodes"], secret))
    add_storage(report, cluster, serving)
    if report.survives and spare is not None:
        report.survives = {unit: min(count, spare) for unit, count in report.survives.items()}
    records.check_keys(report, config, ask=serving.keys())
    return None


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
