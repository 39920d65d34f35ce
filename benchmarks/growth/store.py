"""A filled store of which only PostgreSQL and the nodes run, so that nothing else is measured."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg

from benchmarks.growth import fill
from objstore_core.base.config import Config
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.home.directory import Home
from storage_nodes.node import keyfile
from tests.support.accounts import patient_client
from tests.support.local_store import LocalStore, wait_for

_ONE_PROCESS = {"autovacuum": "off", "max_parallel_maintenance_workers": "0"}
_FILLING = {"fsync": "off", "wal_level": "minimal", "max_wal_senders": "0"}
_MEASURING = {"shared_preload_libraries": "pg_stat_statements"}
# Nothing is due, but the second rule has to look at each of 70 days.
_RULES = [
    {"Status": "Enabled", "Prefix": "", "NoncurrentVersionExpiration": {"NoncurrentDays": 365}},
    {"Status": "Enabled", "Prefix": "logs/", "Expiration": {"Days": 30}},
]


class FilledStore:
    def __init__(self, home: Path) -> None:
        self.home = home
        # Written last, so it also says that the fill is complete.
        self._settings = home / "growth.json"

    def fill(self, versions: int) -> None:
        """Create and fill the store, unless an earlier run has."""
        if self._settings.exists():
            return
        (self.home / "backups").mkdir(parents=True)
        store = LocalStore(self.home, {"OBJSTORE_BACKUP_ENABLED": "false"})
        try:
            store.start()
            s3 = patient_client(store)
            s3.create_bucket(Bucket=fill.BUCKET)
            s3.put_bucket_versioning(
                Bucket=fill.BUCKET, VersioningConfiguration={"Status": "Enabled"}
            )
            s3.put_bucket_lifecycle_configuration(
                Bucket=fill.BUCKET, LifecycleConfiguration={"Rules": _RULES}
            )
        finally:
            store.stop()
        settings = {k: v for k, v in store.environment().items() if k.startswith("OBJSTORE_")}
        with self._postgres(_FILLING) as url, psycopg.connect(url, autocommit=True) as database:
            database.execute("DELETE FROM segment; DELETE FROM journal_state")
            fill.rows(database, versions)
            fill.shards(database, keyfile.load(Config.from_env(settings).nodes.key_file).cluster)
        settings |= {
            "DATABASE_URL": url,
            "OBJSTORE_LOGS_LEVEL": "warning",
            "OBJSTORE_BACKUP_ENABLED": "true",
            "OBJSTORE_BACKUP_DESTINATION": str(self.home / "backups"),
        }
        self._settings.write_text(json.dumps(settings))

    def environment(self) -> dict[str, str]:
        inherited = {
            k: v for k, v in os.environ.items() if not k.startswith(("OBJSTORE_", "REDIS_"))
        }
        return inherited | dict(json.loads(self._settings.read_text()))

    @contextmanager
    def running(self, *, with_nodes: bool) -> Iterator[None]:
        with ExitStack() as stack:
            url = stack.enter_context(self._postgres(_MEASURING))
            if with_nodes:
                with psycopg.connect(url) as database:
                    nodes = database.execute(
                        "SELECT name, address, socket, array_agg(path) FROM node"
                        " JOIN drive ON node_id = node.id GROUP BY node.id"
                    ).fetchall()
                for node in nodes:
                    stack.enter_context(self._node(*node))
            yield

    @contextmanager
    def _node(self, name: str, address: str, socket: str, drives: list[str]) -> Iterator[None]:
        ready = self.home / "node.ready"
        ready.unlink(missing_ok=True)
        command = [sys.executable, "-m", "storage_nodes.node", "--node", name, "--socket", socket]
        command += ["--port", address.rpartition(":")[2], "--ready-file", str(ready)]
        with subprocess.Popen([*command, "--drives", *drives], env=self.environment()) as node:
            try:
                wait_for(ready.exists, f"the node {name}")
                yield
            finally:
                node.terminate()

    @contextmanager
    def _postgres(self, settings: dict[str, str]) -> Iterator[str]:
        home = Home(self.home)
        server = EmbeddedPostgres(
            home.database,
            self.home / "socket",
            log=home.logs / "postgres.log",
            settings=_ONE_PROCESS | settings,
        )
        try:
            server.start()
            yield server.url()
        finally:
            server.stop(timeout_s=600)
