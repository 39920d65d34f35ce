"""The databases that every server has. The store keeps nothing in them."""

from __future__ import annotations

from pathlib import Path

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_site.embedded import postgres_failure

_DAMAGED = """
SELECT datname FROM pg_stat_database
 WHERE datname IN ('postgres', 'template0', 'template1')
   AND (checksum_failures > 0 OR datid = ANY (%s::oid[]))
"""


def raise_known_damage(connection: Connection, log: Path | None) -> None:
    """A bad page in one fails every backup and every clone. `log` is the running server's."""
    logged = postgres_failure.databases_that_failed_a_backup(log) if log else []
    for (name,) in connection.execute(_DAMAGED, [logged]):
        raise DatabaseDamaged(f"A page of the server's database {name} fails its checksum.")
