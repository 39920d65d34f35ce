"""What the primary's records say about the time since a member's copy got its last change."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from objstore_core.base.db.conninfo import Connection
from objstore_site.recovery.divergence import HAS_BEGINNING

_FORK = """
SELECT id, cause FROM database_history WHERE number > 0 AND id <> ALL (%s::uuid[])
 ORDER BY number LIMIT 1
"""
_OLDEST_CHANGE = "SELECT at FROM change c ORDER BY c.xid, id LIMIT 1"
# It takes two later snapshots to replace one, and none is removed while a drive is in doubt.
_IS_HELD_SINCE = """
SELECT EXISTS (SELECT FROM drive_coverage c JOIN drive d ON d.id = c.drive_id
                WHERE c.state <> 'covered' AND d.state <> 'removed' AND c.journal_number <= %s + 1)
"""


def has_left_behind(copy: Connection, primary: Connection, last_change: datetime) -> bool:
    """Whether a restart or failover ended the copy's history, and its changes have gone since."""
    if any(at <= last_change for (at,) in primary.execute(_OLDEST_CHANGE)):
        return False
    return any(cause == "start" for _, cause in _fork(copy, primary))


def has_own_changes(copy: Connection, primary: Connection) -> bool:
    """Whether the primary still has all its changes since the fork, as a merge requires."""
    forks = _fork(copy, primary)
    return all(primary.execute(HAS_BEGINNING, [fork]).fetchall()[0][0] for fork, _ in forks)


def has_kept_journal(primary: Connection, number: int) -> bool:
    """Whether no later snapshot can have replaced the journal that ended with this file."""
    return bool(primary.execute(_IS_HELD_SINCE, [number]).fetchall()[0][0])


def _fork(copy: Connection, primary: Connection) -> list[tuple[Any, ...]]:
    """The id and cause of the primary's first history that the copy lacks, if it has one."""
    shared = [row[0] for row in copy.execute("SELECT id FROM database_history")]
    return primary.execute(_FORK, [shared]).fetchall()
