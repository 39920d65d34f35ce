"""What must hold of PostgreSQL and Redis before a process starts.

Here: a PostgreSQL that would lose acknowledged writes is refused; connections are summed against
what the server allows. Not here: settings by themselves (usable.py), checks of a running store
(`/ready`), of the code (checks.py).
"""

from __future__ import annotations

import importlib
import logging

import psycopg

from objstore_core.base.config import Config
from objstore_core.base.db import conninfo
from objstore_core.base.db.standbys import STANDBYS, Standbys
from objstore_core.base.errors import ConfigurationError
from objstore_site.processes.connections import connections_needed as connections_needed

log = logging.getLogger(__name__)

# Without any of these an acknowledged commit may be gone after a power cut.
DURABLE = ("fsync", "full_page_writes", "synchronous_commit")
# Commits and rewrites rely on each statement seeing what was committed before it began.
ISOLATION = "read committed"
_KNOWN = (
    "default_transaction_isolation",
    "max_connections",
    "server_encoding",
    "server_version_num",
)
_SETTINGS = "SELECT name, setting FROM pg_settings WHERE name = ANY (%s)"
_JOURNAL_FUNCTIONS = (
    "pg_control_system",
    "pg_current_snapshot",
    "pg_current_wal_lsn",
    "pg_current_xact_id",
    "pg_snapshot_xmax",
    "pg_snapshot_xmin",
    "pg_walfile_name",
)
_STANDBY_FUNCTIONS = ("pg_logical_emit_message", "pg_terminate_backend")
_DENIED = """
    SELECT name FROM unnest(%s::text[]) AS name
     WHERE NOT EXISTS (SELECT FROM pg_proc
                        WHERE proname = name AND has_function_privilege(oid, 'EXECUTE'))
"""
_POOLED = (
    "DATABASE_URL leads to a connection pooler that does not keep sessions, such as PgBouncer in"
    " transaction mode: connect to PostgreSQL directly, or set pool_mode=session and"
    " ignore_startup_parameters=options"
)


def refuse_absent_redis(config: Config) -> None:
    """Raise `ConfigurationError` in one sentence when the given Redis does not answer."""
    timeout_s = config.database.connect_timeout_s
    # By name: the runner of a store with its own Redis needs no client library.
    redis = importlib.import_module("redis")
    urls = importlib.import_module("objstore_core.base.settings.redis_url")
    try:
        with urls.RedisAddress.parse(config.redis.url).client(timeout_s=timeout_s) as client:
            client.ping()
    except (redis.RedisError, OSError) as why:
        raise ConfigurationError(f"Redis is unreachable: {why}") from why


def refuse_unsafe_database(config: Config) -> None:
    """Raise `ConfigurationError` in one sentence when this PostgreSQL cannot keep the promise."""
    if not config.database.url:
        raise ConfigurationError(
            f"DATABASE_URL is not set, and no store is running in {config.home} (`objstore run`"
            " starts one)"
        )
    try:
        with _connect(config) as first, _connect(config) as second:
            found = dict(first.execute(_SETTINGS, [[*DURABLE, *_KNOWN]]).fetchall())
            standbys = Standbys(*first.execute(STANDBYS).fetchall()[0])
            problems = _problems(found, connections_needed(config, at_peak=False))
            problems += _denied_functions(first, standbys)
            if _share_backends(first, second):
                problems.append(_POOLED)
    except psycopg.errors.InsufficientPrivilege as why:
        raise ConfigurationError(f"this PostgreSQL cannot be used: {why}") from why
    except psycopg.OperationalError as why:
        if "unsupported startup parameter" in str(why):
            raise ConfigurationError(f"this PostgreSQL cannot be used: {_POOLED}") from why
        raise ConfigurationError(
            f"the database is unreachable: {str(why).strip().splitlines()[0]}"
        ) from why
    if problems:
        raise ConfigurationError("this PostgreSQL cannot be used: " + "; ".join(problems))
    log.log(logging.WARNING if standbys.blocks_writes else logging.INFO, standbys.describe())
    if int(found["max_connections"]) < (peak := connections_needed(config)):
        log.warning("Raise PostgreSQL's max_connections: the store can open %d at its peak", peak)
    if found["synchronous_commit"] != "on":
        log.warning(
            "The server's synchronous_commit is %s; objstore commits with on",
            found["synchronous_commit"],
        )


def _connect(config: Config) -> conninfo.Connection:
    """A connection that shows the server's own `synchronous_commit`.

    It sends one harmless start-up option, so that a pooler that rejects options does it now.
    """
    return conninfo.connect(
        config.database, "objstore start check", required={"jit": "off"}, autocommit=True
    )


def _share_backends(first: conninfo.Connection, second: conninfo.Connection) -> bool:
    """Whether a pooler hands out backends per transaction instead of per connection."""
    pids = [
        {connection.execute("SELECT pg_backend_pid()").fetchone() for _ in range(3)}
        for connection in (first, second)
    ]
    return pids[0] == pids[1] or any(len(seen) > 1 for seen in pids)


def _denied_functions(connection: conninfo.Connection, standbys: Standbys) -> list[str]:
    needed = [*_JOURNAL_FUNCTIONS, *(_STANDBY_FUNCTIONS if standbys.required else ())]
    return [
        f"this role may not call {name}(): GRANT EXECUTE on that function"
        for (name,) in connection.execute(_DENIED, [needed]).fetchall()
    ]


def _problems(found: dict[str, str], needed: int) -> list[str]:
    problems = [
        f"{name} is off, so acknowledged writes could be lost"
        for name in DURABLE
        if found.get(name) == "off"
    ]
    if found["default_transaction_isolation"] != ISOLATION:
        problems.append(
            f"default_transaction_isolation is {found['default_transaction_isolation']}, but"
            f" must be {ISOLATION} to avoid losing acknowledged writes"
        )
    if int(found["server_version_num"]) < 140000:
        problems.append("it is older than version 14")
    if found["server_encoding"] != "UTF8":
        problems.append(f"its encoding is {found['server_encoding']}, not UTF8")
    if int(found["max_connections"]) < needed:
        problems.append(
            f"the store opens up to {needed} connections and max_connections is"
            f" {found['max_connections']}: raise it, or lower OBJSTORE_S3_WORKERS"
        )
    return problems
