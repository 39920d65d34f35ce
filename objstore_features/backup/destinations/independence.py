"""Refuses a destination that would be lost together with the database."""

from __future__ import annotations

import os
from pathlib import Path

from objects.tiers.probe import StorageProbe
from objstore_core.base.errors import BackupError, InvalidRequest
from objstore_core.django_helpers import statements
from objstore_features.backup.destinations.base import Destination
from objstore_features.backup.destinations.storage import StorageDestination

_ARRIVED = "SELECT EXISTS (SELECT FROM change WHERE xid >= %s::xid8 AND key LIKE %s)"


def run_probe(probe: StorageProbe) -> str:
    """Run it, and raise `InvalidRequest` if its file arrives in this store.

    That recognizes the store behind any address, credential, protocol or mount.
    """
    if probe.backend == "filesystem":
        _refuse_data_directory(Path(probe.options.get("location", "")).resolve())
    since = statements.one("SELECT pg_snapshot_xmax(pg_current_snapshot())::text")
    report = probe.run()
    if statements.one(_ARRIVED, since, f"%{probe.file_name}"):
        raise InvalidRequest(
            "The backup destination is inside this store, which cannot be read without the"
            " database. Choose another store or a directory."
        )
    return report


def require_outside(destination: Destination) -> None:
    """The check before each base backup, since a host's own settings are never saved or tested."""
    if isinstance(destination, StorageDestination):
        try:
            run_probe(StorageProbe(destination.backend, destination.options, must_delete=False))
        except InvalidRequest as error:
            # A probe that failed proves nothing. The backup reports its own errors.
            if error.__cause__ is None:
                raise BackupError(error.message) from None


def _refuse_data_directory(location: Path) -> None:
    for folder in (location, *location.parents):
        if os.path.exists(folder / "PG_VERSION"):
            raise InvalidRequest(
                f"The backup destination is inside the database's directory {folder}."
                " Choose another directory."
            )
