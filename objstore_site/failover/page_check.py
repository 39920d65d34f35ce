"""Checks the pages of this host's primary without the job system, and prints any damage."""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path

import django
import psycopg

from objstore_core.base import notices
from objstore_core.base.config import config
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.base.io import strict_paths
from objstore_site.embedded import default_databases
from objstore_site.home.directory import Home
from storage_nodes.journal.checking import findings, pages

# Without a report of corruption, only the catalog and other small tables are read.
_SMALL_TABLE_BYTES = 2 << 20


def main() -> None:
    """The agent runs this with a `DATABASE_URL` that leads to no other host."""
    django.setup()
    database = import_module("storage_nodes.journal.checking.database")
    signal = config().home / "run" / notices.DAMAGE_FILE
    limit = None if strict_paths.exists(signal) else _SMALL_TABLE_BYTES
    try:
        with findings.recording(), database.connect() as connection:
            repairs = pages.verify(connection, max_table_bytes=limit)
            database.report_repairs(connection, repairs)
            default_databases.raise_known_damage(connection, _server_log())
            if repairs or limit is None:
                connection.execute("SELECT metadata_suspect()")
    except DatabaseDamaged as damage:
        sys.stdout.write(str(damage))
    except psycopg.Error as error:
        sys.exit(f"The database could not be checked: {error}")
    signal.unlink(missing_ok=True)


def _server_log() -> Path | None:
    """Under Patroni, PostgreSQL writes to Patroni's log, and its own describes a former server."""
    logs = (Home(config().home).logs / name for name in ("postgresql.log", "patroni.log"))
    return max(filter(strict_paths.exists, logs), key=lambda log: log.stat().st_mtime, default=None)


if __name__ == "__main__":
    main()
