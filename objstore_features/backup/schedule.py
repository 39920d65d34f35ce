"""What the periodic `backup` job does: upkeep, and a base backup or a test when one is due."""

from __future__ import annotations

import logging
from datetime import datetime, timedelta

from objstore_core.base import backoff
from objstore_core.base.errors import BackupUnavailable, StoreError
from objstore_core.django_helpers import statements
from objstore_features.backup import base_backup, chain_test, maintenance
from objstore_features.backup.destinations.base import Check
from objstore_features.backup.destinations.opening import open_destination, uses_drives
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.postgres import primary as primaries
from objstore_features.backup.settings import effective, saved

log = logging.getLogger("objstore_backup.schedule")

# Between two attempts. It doubles with each failure, up to the second value.
RETRY_S, MAX_RETRY_S = 300.0, 3600.0
# Listing a remote destination may cost money, and it has no copies for us to replace.
REMOTE_UPKEEP_S = 900.0


def tick(check: Check) -> None:
    """Do what is due. Failures are recorded in `BackupState`, and raised."""
    if not effective().enabled:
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
    elif chain_test.is_due(BackupState.load(), now):
        chain_test.run(check)


def has_work() -> bool:
    """Whether a base backup or a restore test is due."""
    if not effective().enabled:
        return False
    state, now = BackupState.load(), statements.one("SELECT now()")
    return is_due(state, now) or chain_test.is_due(state, now)


def is_due(state: BackupState, now: datetime) -> bool:
    """Whether to take a base backup now."""
    settings = effective()
    if state.attempted is None:
        # A restored database has a destination, and archives no WAL until its next base backup.
        if not state.destination and (now - state.created).total_seconds() < settings.first_after_s:
            return False
    else:
        failures, seed = max(state.failures, 1), state.attempted.timestamp()
        wait_s = backoff.delay_s(failures, RETRY_S, MAX_RETRY_S, seed=seed)
        if abs(now - state.attempted).total_seconds() < min(wait_s, settings.interval_s):
            return False
    newest = Backup.objects.filter(state=Backup.State.VERIFIED).order_by("finished").last()
    if newest is None or now - newest.finished >= timedelta(seconds=settings.interval_s):
        return True
    # After a gap, only a new base backup makes the present restorable again.
    return not state.wal_unavailable and (not state.chain or newest.chain != state.chain)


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
