"""Testing a backup by restoring it into scratch space and querying it."""

from __future__ import annotations

from datetime import datetime

from objstore_core.base import clock
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.base.errors import BackupDamaged
from objstore_features.backup import catalog, names
from objstore_features.backup.destinations.base import Check, Destination
from objstore_features.backup.postgres import recovery
from storage_nodes.journal.checking import derived, pages


def run(
    destination: Destination,
    backup_id: str,
    check: Check,
    *,
    replay_all: bool,
    marker: datetime | None = None,
) -> int:
    """Returns the number of versions in the restored database, or raises `BackupDamaged`.

    `replay_all` also tests the WAL after the backup's end. The result is stored with the backup,
    unless the test could not be run, as for lack of space. `marker` is the time of a round of the
    archiver, whose commit the restored database must have.
    """
    entry = catalog.read(destination).get(backup_id)
    if entry.state == catalog.INCOMPLETE:
        raise BackupDamaged(f"Files of the backup {entry.id} are missing.")
    to = None if replay_all else entry.manifest.finished
    try:
        with recovery.recovered(destination, entry, check, to=to) as connection:
            if marker is not None:
                _require_marker(connection, marker)
            _require_intact(connection, check)
            versions = int(connection.execute("SELECT count(*) FROM version").fetchall()[0][0])
    except BackupDamaged as error:
        if replay_all:
            # Damage in later WAL does not condemn the base backup, which gets its own verdict.
            run(destination, backup_id, check, replay_all=False)
            raise BackupDamaged(
                f"The base backup is intact, but later WAL is not. {error.message} Run"
                " `objstore backup create`."
            ) from None
        _record(destination, entry.id, error.message)
        raise
    _record(destination, entry.id, "")
    return versions


def _require_intact(connection: Connection, check: Check) -> None:
    """What can be repaired in this copy is repaired after a real restore too."""
    try:
        pages.verify(connection, pace=check)
        # Intact pages can still lack rows. The backups of earlier releases have no ledger.
        if connection.execute("SELECT to_regclass('segment_account')").fetchone() != (None,):
            derived.require_ledger(connection)
    except DatabaseDamaged as error:
        raise BackupDamaged(f"The database in the backup is damaged. {error}") from None


def _require_marker(connection: Connection, marker: datetime) -> None:
    if not connection.execute("SELECT FROM backup_state WHERE polled >= %s", (marker,)).rowcount:
        raise BackupDamaged(f"It does not restore the commit of {catalog.time_text(marker)}.")


def _record(destination: Destination, backup_id: str, error: str) -> None:
    if destination.is_writable:
        name = names.test_result(backup_id, clock.now(), passed=not error)
        destination.write(name, error.encode())
