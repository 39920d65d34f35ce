"""The state of backups for status, metrics and the doctor. It reads only the database."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_features.backup import continuity, due
from objstore_features.backup.models import Backup, BackupState
from objstore_features.backup.settings import effective

OFF, UNAVAILABLE, PENDING, OK, OVERDUE = "off", "unavailable", "pending", "ok", "overdue"
# How late a backup may be: it takes time, and is retried.
GRACE_S = 2 * 3600.0
MAX_WAL_LAG_S = 900.0
_WAS_REPLACED = "SELECT EXISTS (SELECT FROM database_history WHERE cause <> 'start')"


@dataclass(frozen=True, kw_only=True)
class Status:
    """The fields are an interface: `backup list --json` prints them."""

    state: str
    message: str
    last_verified: datetime | None = None
    age_s: float | None = None
    wal_lag_s: float | None = None
    # Why no WAL is archived, if the server does not allow it.
    wal_unavailable: str = ""
    degraded_files: int = 0
    errors: tuple[str, ...] = ()
    # When a restore of the WAL that is being archived last passed.
    chain_tested: datetime | None = None


def current() -> Status:
    settings = effective()
    if not settings.enabled:
        return Status(state=OFF, message="Scheduled backups are turned off.")
    now, row = statements.one("SELECT now()"), BackupState.objects.first()
    if row is None:
        return Status(state=PENDING, message=_unlisted(row) or "The first backup is not due yet.")
    newest = due.newest_verified(now)
    if row.unavailable and not row.destination:
        return Status(state=UNAVAILABLE, message=f"Backups are not possible. {row.unavailable}")
    age_s = (now - (newest.finished if newest else row.created)).total_seconds()
    allowed_s = GRACE_S + (settings.interval_s if newest else settings.first_after_s)
    if age_s > allowed_s:
        state, message = OVERDUE, "No recent backup has passed its restore test."
    elif newest is None:
        state, message = PENDING, _unlisted(row) or "No backup has passed its restore test yet."
    else:
        state, message = OK, "Backups are up to date."
    wal_lag_s = None
    if newest and not row.wal_unavailable:
        complete_at = newest.restorable_until or newest.finished
        if row.chain and newest.chain == row.chain:
            complete_at = max(complete_at, due.wal_last_idle() or complete_at)
        wal_lag_s = max(0.0, (now - complete_at).total_seconds())
        if state == OK and (doubt := _doubt(row, newest)):
            state, message = OVERDUE if wal_lag_s > GRACE_S else PENDING, doubt
        elif state == OK and wal_lag_s > MAX_WAL_LAG_S:
            message = "The base backup is up to date, but the archived WAL is not."
    errors = (row.unavailable, row.error, row.wal_error, row.test_error, row.maintenance_error)
    return Status(
        state=state,
        message=message,
        last_verified=newest.finished if newest else None,
        age_s=max(0.0, age_s) if newest else None,
        wal_lag_s=wal_lag_s,
        wal_unavailable=row.wal_unavailable,
        degraded_files=row.degraded_files,
        errors=tuple(dict.fromkeys(filter(None, errors))),
        chain_tested=row.tested if row.chain and row.tested_branch == row.branch else None,
    )


def _unlisted(row: BackupState | None) -> str:
    """A recovered database knows no backups until the destination is listed again."""
    if (row and row.maintained) or not statements.one(_WAS_REPLACED):
        return ""
    return (
        "The database was recovered, and its next backup is pending. `objstore backup list` shows"
        " any earlier ones."
    )


def _doubt(row: BackupState, newest: Backup) -> str:
    """Why the newest verified backup is not known to restore the running database, if it is not."""
    if not row.chain:
        return "The base backup is recent, but no WAL is archived until the next one."
    if newest.chain != row.chain:
        return "The archived WAL does not continue a verified backup. A new base backup is due."
    if row.server not in ("", continuity.PARTLY_CHECKED, continuity.server()):
        return "PostgreSQL has restarted or failed over, and the archived WAL is not checked yet."
    if row.tested_branch != row.branch:
        return "The WAL that is being archived has not passed a restore test yet."
    return ""


def measure() -> None:
    """Set the gauges. An age that does not exist is left out."""
    BackupState.load()  # starts the clock even if no worker ever runs a backup job
    found = current()
    metrics.backup_overdue.set(int(found.state == OVERDUE))
    metrics.backup_missing.set(int(found.state != OFF and found.last_verified is None))
    metrics.backup_age.values = {} if found.age_s is None else {(): found.age_s}
    metrics.backup_wal_lag.values = {} if found.wal_lag_s is None else {(): found.wal_lag_s}
    metrics.backup_degraded.set(found.degraded_files)
