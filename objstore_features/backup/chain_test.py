"""Testing that the newest backup and the WAL archived since then restore the running database.

A base backup's own test ends where the backup does. This one runs after a change of timeline, and
halfway between two base backups.
"""

from __future__ import annotations

from django.db.models.functions import Now

from objstore_core.base.errors import BackupDamaged, StoreError
from objstore_features.backup import archiver, maintenance, restore_test
from objstore_features.backup.destinations.base import Check
from objstore_features.backup.destinations.opening import open_destination
from objstore_features.backup.due import newest_in_chain
from objstore_features.backup.models import BackupState
from objstore_features.backup.postgres import primary as primaries

_LOCK_WAIT_S = 600.0


def run(check: Check) -> None:
    """A chain that fails is ended, so a new base backup follows. Errors are recorded and raised."""
    with primaries.connect() as primary, primary.lock(maintenance.LOCK, check) as is_held:
        if not is_held:
            return
        with open_destination() as destination:
            destination.wait_until_owner(check)
        BackupState.change(test_attempted=Now())
        # The test then has to find a commit of the current timeline.
        archiver.archive_new_wal(check, wait_s=_LOCK_WAIT_S)
        state = BackupState.load()
        if (newest := newest_in_chain(state)) is None:
            return
        try:
            with open_destination() as destination:
                try:
                    restore_test.run(
                        destination, newest.id, check, replay_all=True, marker=state.archived
                    )
                except BackupDamaged as error:
                    # The files that it lacked may be on a drive that is away.
                    if not destination.unreachable:
                        with primary.lock(archiver.LOCK, check, _LOCK_WAIT_S) as may_end:
                            if may_end:
                                archiver.abandon_chain(primary, error.message)
                    raise
        except (StoreError, OSError) as error:
            reason = getattr(error, "message", str(error))
            BackupState.change(
                tested_branch="", test_error=f"The archived WAL did not pass its test. {reason}"
            )
            raise
        record_pass(state.branch)


def record_pass(branch: str) -> None:
    """A restore has reached the chain and timeline that `BackupState.branch` named."""
    BackupState.change(tested=Now(), tested_branch=branch, test_attempted=None, test_error="")
