"""The doctor's check of database backups."""

from __future__ import annotations

from collections.abc import Iterator

from objstore_core.base.config import Config
from objstore_features.backup import status
from objstore_site.system.findings import Finding

_RETRY = "Remove the cause, then run `objstore backup create`."


def check(config: Config) -> Iterator[Finding]:
    return (finding for _, finding in with_codes())


def with_codes() -> Iterator[tuple[str, Finding]]:
    """Each finding, after the code that status gives it."""
    found = status.current()
    problem = " ".join([found.message, *found.errors])
    if found.state == status.UNAVAILABLE:
        fix = "Allow them, or back up the server yourself and set OBJSTORE_BACKUP_ENABLED=false."
        yield "backup-unavailable", Finding(problem, fix, "warning")
    elif found.state == status.OVERDUE:
        yield "backup-failed", Finding(problem, _RETRY)
    elif found.errors or (found.wal_lag_s or 0) > status.MAX_WAL_LAG_S:
        yield "backup-failed", Finding(problem, _RETRY, "warning")
    if found.wal_unavailable:
        yield (
            "backup-unavailable",
            Finding(
                f"No WAL is archived between backups. {found.wal_unavailable}",
                "Change that setting, then run `objstore backup create`.",
                "warning",
            ),
        )
    if found.degraded_files:
        yield (
            "backup-degraded",
            Finding(
                f"Backup files without a copy in a second failure domain: {found.degraded_files}.",
                "Bring back or add drives; `objstore drive list` shows their states.",
                "warning",
            ),
        )
