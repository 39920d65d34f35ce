"""What the periodic `backup` job does: upkeep, and a base backup or a test when one is due."""

from __future__ import annotations

import logging

from objstore_core.base.errors import BackupUnavailable, StoreError
from objstore_core.django_helpers import statements
from objstore_core.jobs import instance
from objstore_features.backup import base_backup, chain_test, maintenance
from objstore_features.backup.destinations.base import Check
from objstore_features.backup.destinations.opening import open_destination, uses_drives
from objstore_features.backup.due import is_due, is_test_due
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.postgres import primary as primaries
from objstore_features.backup.settings import effective, saved

log = logging.getLogger("objstore_backup.schedule")

# Listing a remote destination may cost money, and it has no copies for us to replace.
REMOTE_UPKEEP_S = 900.0


def tick(check: Check) -> None:
    """Do what is due. Failures are recorded in `BackupState`, and raised."""
    if not effective().enabled or (instance.is_copy() and not uses_drives(saved())):
        return
    state, now = BackupState.load(), statements.one("SELECT now()")
    is_fresh = state.maintained and abs(now - state.maintained).total_seconds() < REMOTE_UPKEEP_S
    try:
        # First, so that a backup that was lost is replaced, and expired ones make room.
        if (
            state.destination
            and (uses_drives(saved()) or not is_fresh)
            and not _maintain(state, check)
        ):
            return
    except (StoreError, OSError) as error:
        BackupState.change(maintenance_error=getattr(error, "message", str(error)))
        raise
    if is_due(BackupState.load(), now):
        try:
            base_backup.create(check, is_scheduled=True)
        except BackupUnavailable as error:
            log.info("The database cannot be backed up", extra={"why": error.message})
    elif is_test_due(BackupState.load(), now):
        chain_test.run(check)


def _maintain(state: BackupState, check: Check) -> bool:
    """False if a backup or a restore test is running."""
    with primaries.connect() as primary, primary.lock(maintenance.LOCK, check) as is_held:
        if is_held:
            with open_destination() as destination:
                if destination.description == state.destination:
                    maintenance.run(primary, destination, check)
                else:
                    Backup.objects.all().delete()
        return is_held
