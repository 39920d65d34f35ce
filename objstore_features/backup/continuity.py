"""Whether the archived chain belongs to the history of the database that is running now.

A database that went back, such as a stale standby or a copy of the data directory, still has the
chain's name and slot. If it added to the chain, the WAL of two histories would be mixed.

The archiver commits `target_lsn` before it archives up to there, so a database that has that row
has all of that WAL too. A file beyond the row's position was therefore written by another history.
"""

from __future__ import annotations

from collections.abc import Sequence

from objstore_core.base.errors import BackupDamaged
from objstore_core.django_helpers import statements
from objstore_features.backup import names, timelines
from objstore_features.backup.destinations.base import Destination
from objstore_features.backup.models import BackupState
from objstore_features.backup.names import WalRange
from objstore_features.backup.timelines import Span

# Stands for the server in `BackupState` while a part of the destination could not be listed.
PARTLY_CHECKED = "partly checked"
_SERVER = "SELECT journal_origin() || '/' || extract(epoch FROM pg_postmaster_start_time())"


def server() -> str:
    """Changes with each start and promotion of PostgreSQL, which is when it can have gone back."""
    return str(statements.one(_SERVER))


def holds(state: BackupState, spans: Sequence[Span], destination: Destination) -> bool:
    """Whether this database may add to its chain. The destination is listed once per `server`."""
    current = server()
    if state.server == current:
        return True
    if any(_is_foreign(name, state, spans, destination) for name in destination.names()):
        return False
    if destination.unreachable:
        BackupState.change(server=PARTLY_CHECKED)
    elif state.server == PARTLY_CHECKED:
        # The position has moved on meanwhile, so only a restore shows what the absent drives had.
        BackupState.change(server=current, tested_branch="")
    else:
        BackupState.change(server=current)
    return True


def _is_foreign(
    name: str, state: BackupState, spans: Sequence[Span], destination: Destination
) -> bool:
    ours = [span.timeline for span in spans]
    if (wal := WalRange.parse(name)) and wal.chain == state.chain:
        # An earlier release sets only `archived_lsn`.
        return wal.timeline not in ours or wal.end > max(state.target_lsn, state.archived_lsn)
    if (match := names.HISTORY.fullmatch(name)) and match[1] == state.chain:
        timeline = int(match[2], 16)
        if timeline not in ours:
            return True
        if timeline > state.timeline:
            # Two standbys that are promoted in turn may choose the same number.
            own = timelines.format_history(spans[: ours.index(timeline) + 1])
            try:
                return destination.read(name) != own
            except BackupDamaged:
                return False  # a kill truncated it, and it is written again
    return False
