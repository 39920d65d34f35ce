"""The two servers a local store needs: its own, or those it was given."""

from __future__ import annotations

import importlib
import os
import shutil
from dataclasses import dataclass
from pathlib import Path

from objstore_core.base.config import Config
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_site.embedded import programs
from objstore_site.embedded.postgres import (
    EmbeddedPostgres,
    is_alive,
    memory_settings,
    wal_settings,
)
from objstore_site.embedded.redis import EmbeddedRedis
from objstore_site.home import ballast, database_path, membership
from objstore_site.home.directory import Home
from objstore_site.processes.connections import connections_needed
from objstore_site.running import Servers
from objstore_site.system.complaint import RestartNeeded
from storage_nodes.node import one_drive
from storage_nodes.node.keyfile import load

# Room for an operator's commands beside what the store opens.
SPARE_CONNECTIONS = 30
# For each worker of the cell port, which opens without a restart when the store joins a namespace.
CELL_CONNECTIONS = 30
# The first host of a cluster has room for so many hosts of its own size.
SHARED_BY_HOSTS = 6
# These buffers are always resident, and each commit empties them.
_ONE_DRIVE = {"wal_buffers": "2MB"}


def max_connections(config: Config) -> int:
    """The limit of an embedded PostgreSQL."""
    spare = SPARE_CONNECTIONS + config.namespace.workers * CELL_CONNECTIONS
    allowed = max(100, connections_needed(config) + spare)
    return allowed * SHARED_BY_HOSTS if membership.read(config.home) else allowed


def _wal_settings(data: Path) -> dict[str, str]:
    places = (data / "pg_wal", data, *data.parents)
    disk = shutil.disk_usage(next(one for one in places if os.path.exists(one)))
    return wal_settings(disk.total, disk.free)


@dataclass
class LocalServers:
    """PostgreSQL and Redis of one home; None where an address was given."""

    postgres: EmbeddedPostgres | None
    redis: EmbeddedRedis | None
    given: Servers
    home: Path | None = None

    @classmethod
    def of(cls, config: Config, home: Home) -> LocalServers:
        """What this configuration asks for."""
        if not config.database.url:
            database_path.refuse_broken_link(home.database_entry)
            database_path.finish_move(home.database_entry)
        sockets = home.sockets()
        host = membership.read(home.path)
        pem = ""
        if host and host.authority:
            # By name: without TLS, the runner does not need the cryptography package.
            tls = importlib.import_module("storage_nodes.node.tls")
            pem = tls.server_pem(load(config.nodes.key_file).secret, host.address)
        postgres = EmbeddedPostgres(
            home.database,
            sockets / "postgresql",
            log=home.logs / "postgresql.log",
            settings={
                "max_connections": str(max_connections(config)),
                **memory_settings(config.database.shared_buffers),
                **_wal_settings(home.database),
                **(_ONE_DRIVE if one_drive.is_marked(home.path) else {}),
            },
            shared=host,
            pem=pem,
        )
        redis = EmbeddedRedis(sockets / "redis", log=home.logs / "redis.log", shared=host, pem=pem)
        return cls(
            postgres=None if config.database.url else postgres,
            redis=None if config.redis.url else redis,
            given=Servers(database_url=config.database.url, redis_url=config.redis.url),
            home=home.path,
        )

    def lack_programs(self) -> bool:
        """Will the start fetch the programs first, which may take a minute?"""
        return (self.postgres or self.redis) is not None and programs.needs_download()

    def start(self) -> None:
        """Start or adopt ours, and make sure our database exists."""
        if self.redis is not None:
            self.redis.start()
        if self.postgres is not None:
            self.postgres.start()
            self.postgres.provide_database()

    def start_again(self) -> list[str]:
        """Start what died; the names of those."""
        died = []
        for name, server in (("PostgreSQL", self.postgres), ("Redis", self.redis)):
            if server is not None and not is_alive(server.process):
                died.append(name)
                if self.home is not None:
                    ballast.release_if_needed(self.home)
                try:
                    server.start()
                except DatabaseDamaged as damage:
                    if server.shared is None:  # a single host's start can rebuild it
                        raise RestartNeeded from damage
                    raise
        return died

    def stop(self) -> None:
        """Stop ours."""
        if self.redis is not None:
            self.redis.ask_to_stop()
        if self.postgres is not None:
            self.postgres.stop()
        if self.redis is not None:
            self.redis.stop()

    def addresses(self) -> Servers:
        """Where both are."""
        return Servers(
            database_url=self.postgres.url() if self.postgres else self.given.database_url,
            redis_url=self.redis.url() if self.redis else self.given.redis_url,
        )

    def described(self) -> str:
        """For the summary."""
        own = ["PostgreSQL"] * (self.postgres is not None) + ["Redis"] * (self.redis is not None)
        if not own:
            return "PostgreSQL and Redis as given by DATABASE_URL and REDIS_URL"
        server = self.postgres or self.redis
        place = server.shared.address if server and server.shared else "Unix sockets"
        return " and ".join(own) + f" embedded, on {place}"
