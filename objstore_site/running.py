"""Where the store of this home listens: written by the local runner, read by every command.

Here: the file `run/servers.json` of a home, with the addresses of an embedded PostgreSQL and Redis.
Not here: starting them (`objstore_site.local`).

Promise: an address given by the environment always wins.
"""

from __future__ import annotations

import importlib
import json
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from objstore_core.base import config as configuration
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import damaged_files, strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.locks import has_runner, has_runner_exited, runner_lock

# Longer than a failover takes, and shorter than a request may stall.
FAILOVER_WAIT_S = 20
# A lost host takes queued jobs with it, and a periodic job such as the journal's waits meanwhile.
RESEND_JOBS_AFTER_S = 10


@dataclass(frozen=True, kw_only=True)
class Servers:
    """Addresses of the two servers a store needs."""

    database_url: str
    redis_url: str
    # In a cluster, the file that says where the primary is.
    database_hosts_file: str = ""

    def failover_settings(self, config: configuration.Config) -> dict[str, str]:
        """The variables with which a process follows the primary."""
        if not self.database_hosts_file:
            return {}
        found = {"OBJSTORE_DATABASE_HOSTS_FILE": self.database_hosts_file}
        if "OBJSTORE_DATABASE_FAILOVER_WAIT_S" not in config.explicit:
            found["OBJSTORE_DATABASE_FAILOVER_WAIT_S"] = str(FAILOVER_WAIT_S)
        if "OBJSTORE_JOBS_SWEEP_AFTER_S" not in config.explicit:
            found["OBJSTORE_JOBS_SWEEP_AFTER_S"] = str(RESEND_JOBS_AFTER_S)
        return found


def servers_file(home: Path) -> Path:
    """Where a home keeps the addresses of its servers."""
    return home / "run" / "servers.json"


def write_servers(home: Path, servers: Servers) -> None:
    """Leave the addresses for commands; replaced as a whole, readable by the owner alone."""
    replace_durably(servers_file(home), json.dumps(asdict(servers)) + "\n")


def forget_servers(home: Path) -> None:
    """The servers were stopped: nobody is to look for them any more."""
    servers_file(home).unlink(missing_ok=True)


def read_servers(home: Path) -> Servers | None:
    """The addresses that the home's runner recorded; None once it has stopped or was killed."""
    try:
        found = json.loads(servers_file(home).read_text())
    except FileNotFoundError, ValueError:
        return None
    except OSError as why:
        if why.errno in damaged_files.READ_ERRORS:
            return None
        raise ConfigurationError(f"{home} cannot be read: {why.strerror}") from why
    # A copy that lacks the lock file has the addresses of the original.
    is_copy = not strict_paths.exists(runner_lock(home)) and strict_paths.exists(
        home / "location.json"
    )
    if (is_copy and not has_runner(home)) or has_runner_exited(home):
        return None
    return Servers(
        database_url=found["database_url"],
        redis_url=found["redis_url"],
        database_hosts_file=found.get("database_hosts_file", ""),
    )


def reach_running_store() -> None:
    """Complete this process's configuration with the servers of its home, where none were given."""
    current = configuration.config()
    if current.database.url and current.redis.url:
        return
    left = read_servers(current.home) or _servers_of_other_hosts(current)
    if left is None:
        return
    database = current.database
    if not database.url:
        hosts_file = Path(left.database_hosts_file) if left.database_hosts_file else None
        database = replace(database, url=left.database_url, hosts_file=hosts_file)
    configuration.install(
        replace(
            current,
            database=database,
            redis=replace(current.redis, url=current.redis.url or left.redis_url),
        )
    )


def _servers_of_other_hosts(current: configuration.Config) -> Servers | None:
    """Commands and single roles work on a host of a cluster whose runner is not running."""
    if not strict_paths.exists(current.home / "keys" / "members.json"):
        return None
    # By name: only hosts of a cluster need what it loads.
    urls = importlib.import_module("objstore_site.failover.urls")
    found: Servers | None = urls.without_runner(current)
    return found


def reachable(host: str) -> str:
    """An address to connect to, for one to listen on."""
    wildcards = {"0.0.0.0": "127.0.0.1", "::": "[::1]"}
    return wildcards.get(host, f"[{host}]" if ":" in host and "[" not in host else host)
