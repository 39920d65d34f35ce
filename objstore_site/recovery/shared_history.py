"""Where another copy of the database left the history that it shares with this one.

This database may have gone on in that history, and what it did then is its own. The other copy's
position for it can be a health check behind, so the ids of changes tell the rest.
"""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from objstore_site.recovery.staging import Staged
from storage_nodes.journal.rebuild.tables import MARGIN

# After a crash, PostgreSQL skips up to 32 numbers of a sequence.
_SKIPPED_IDS = 40

# No row unless this database has the higher position. A mark that it only accepted does not count.
# A server that was promoted or reverted has run before, so its first change may be a shared one.
# `server` has its timeline, which changes only at a checkpoint, and the time of its start.
_FORK = """
WITH shared AS (
    SELECT id, t.number, t.server, t.position, o.position AS own_position, o.first_change
      FROM later.database_history t JOIN database_history o USING (id)
     WHERE t.number > 0 AND o.number > 0 ORDER BY t.number DESC LIMIT 1
)
SELECT s.id, s.position, s.first_change, next.first_change, next.began,
       next.cause = 'start' AND (
           next.server = s.server OR split_part(next.server, '/', 2) <> split_part(s.server, '/', 2)
           OR extract(epoch FROM next.began) - split_part(next.server, '/', 3)::numeric > 60)
  FROM shared s JOIN later.database_history next ON next.number > s.number
 WHERE s.position < least(own_position, (
    SELECT min((digests #>> '{}')::bigint) FROM diverged_row r
     WHERE operation = 'accepted' AND r.key = jsonb_build_array(s.id)))
 ORDER BY next.number LIMIT 1
"""
# The margin is for the hosts' clocks.
_FIRST_IDS = """
SELECT min(id), min(id) FILTER (WHERE at > %s + interval '5 minutes') FROM change
 WHERE xid > %s::text::xid8 AND id >= %s
"""
_NEXT_HERE = """
SELECT first_change, cause = 'rebuild' FROM database_history
 WHERE number > (SELECT number FROM database_history WHERE id = %s) ORDER BY number LIMIT 1
"""
_REACHES_BACK = """
SELECT EXISTS (SELECT FROM change WHERE xid <= %s::text::xid8 AND id < coalesce(%s, id + 1))
"""


class Fork(NamedTuple):
    """`history` is the last shared one. The other copy has had it up to `position` at least."""

    history: UUID
    position: int
    first_change: int
    other_first_change: int
    other_began: datetime
    was_running: bool


def longer_here(stage: Staged) -> Fork | None:
    """The fork, if this database may have more of the shared history than the other copy."""
    return next((Fork(*row) for row in stage.run(_FORK)), None)


def first_own_change(stage: Staged, fork: Fork) -> int | None:
    """From this id on, the changes beyond the fork's position are certainly not shared."""
    [(first, late)] = stage.run(_FIRST_IDS, fork.other_began, fork.position, fork.first_change)
    if fork.was_running:
        return late and int(late)
    return first if first and _has_exact_position(fork, first) else fork.other_first_change


def has_lost_changes(stage: Staged, fork: Fork) -> bool:
    """Whether a rebuild or the trimming of `change` has taken changes that were its own."""
    next_change, was_rebuilt = next(iter(stage.run(_NEXT_HERE, fork.history)), (None, False))
    if fork.was_running or stage.run(_REACHES_BACK, fork.position, next_change)[0][0]:
        return False
    if next_change is None:
        return True
    last = next_change - (MARGIN if was_rebuilt else 0)
    return last > fork.other_first_change + _SKIPPED_IDS or _has_exact_position(fork, last)


def _has_exact_position(fork: Fork, nearby_change: int) -> bool:
    """A recovery that reads a journal takes the position from it, and leaves a margin of ids."""
    return fork.other_first_change - nearby_change > MARGIN // 2
