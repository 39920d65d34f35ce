"""Where another copy of the database left the history that it shares with this one.

This database may have gone on in that history, and what it did then is its own. The other copy
recorded what it had when its next history began; see `history_inherited` in `history.sql`.
"""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from objstore_core.base.errors import ConfigurationError
from objstore_site.recovery.staging import Staged
from storage_nodes.journal.rebuild.tables import MARGIN

# Neither the other copy's journal nor its histories list the change `c`. Both terms are anti-joins.
IS_NOT_LISTED_THERE = """
NOT EXISTS (SELECT FROM event e WHERE (e.xid, e.id) = (c.xid::text::bigint, c.id)
                                  AND (e.payload ->> 'at')::timestamptz = c.at)
AND NOT EXISTS (
    SELECT FROM later.database_history, string_to_table(inherited ->> 'transactions', ' ') listed
     WHERE listed = history_transaction(c.xid, c.at))"""

# Neither copy's position counts where it only accepted a mark. If the other's has risen since its
# records were made, a later merge has brought it that far.
_FORK = """
WITH shared AS (
    SELECT id, o.first_change, t.position, t.is_current, least(o.position, (
               SELECT min((digests #>> '{}')::bigint) FROM diverged_row r
                WHERE operation = 'accepted' AND r.key = jsonb_build_array(o.id))) AS own_position
      FROM database_history o JOIN later.database_history t USING (id)
     WHERE o.number > 0 AND t.server <> '' ORDER BY o.number DESC LIMIT 1
), listed AS (
    SELECT max(r.position) AS position, max(up_to) AS up_to, max(last_change) AS last_change
      FROM shared s, later.database_history,
           jsonb_to_record(inherited) r (position bigint, up_to bigint, last_change bigint)
     WHERE inherited ->> 'history' = s.id::text AND inherited ? 'transactions'
), reached AS (
    SELECT coalesce(max(up_to), min(s.position)) AS position
      FROM shared s LEFT JOIN (
           SELECT r.* FROM shared s, later.database_history,
                  jsonb_to_record(inherited -> 'accepted' -> s.id::text)
                  r (position bigint, up_to bigint)) accepted USING (position)
)
SELECT s.id, s.first_change,
       greatest(l.up_to, CASE WHEN s.position > coalesce(l.position, -1) THEN r.position END),
       s.own_position > greatest(r.position, l.up_to), l.last_change,
       (SELECT CASE WHEN cause IN ('start', 'standby') AND inherited -> 'transactions' IS NULL
                    THEN began END
          FROM later.database_history WHERE server <> '' AND l.position IS NULL
           AND id NOT IN (SELECT id FROM database_history WHERE server <> '')
         ORDER BY began LIMIT 1)
  FROM shared s, listed l, reached r WHERE NOT s.is_current
"""
# The margin is for the hosts' clocks.
_MAY_BE_SHARED = f"""
SELECT count(*) FROM change c
 WHERE xid > %s::text::xid8 AND id >= %s AND at < %s + interval '5 minutes'
   AND {IS_NOT_LISTED_THERE}
"""
_NEXT_HERE = """
SELECT first_change, cause FROM database_history
 WHERE number > (SELECT number FROM database_history WHERE id = %s) ORDER BY number LIMIT 1
"""
_REACHES_BACK = """
SELECT 1 FROM change WHERE xid <= %s::text::xid8 AND id < coalesce(%s, id + 1) LIMIT 1
"""
_FIRST_ID_ABOVE = "SELECT min(id) FROM change WHERE id > %s"


class Fork(NamedTuple):
    """The other copy has `history` up to the transaction `up_to`, and those that it has listed."""

    history: UUID
    first_change: int
    up_to: int
    is_longer_here: bool
    # The id of the last change up to that transaction.
    last_change: int | None
    # When the other copy started or was promoted, if it has no list. It may then have more.
    unrecorded: datetime | None


def find(stage: Staged) -> Fork | None:
    """The fork, if this database may have more of the shared history than the other copy."""
    fork = next((Fork(*row) for row in stage.run(_FORK)), None)
    return fork if fork and (fork.is_longer_here or not fork.unrecorded) else None


def undecidable(stage: Staged, *, is_accepted: bool) -> list[str]:
    """If nothing tells whether some changes here are shared, refuse, or return a warning."""
    fork = find(stage)
    if fork is None or fork.unrecorded is None:
        return []
    if not stage.run(_MAY_BE_SHARED, fork.up_to, fork.first_change, fork.unrecorded)[0][0]:
        return []
    text = (
        "The other copy of the database has not recorded which of this one's changes it had when"
        f" it was taken into use, at {fork.unrecorded:%Y-%m-%d %H:%M} UTC. If they all count as"
        " this database's own, an object or a setting from just before the copy was made can stay"
        " although the other copy has removed it."
    )
    if not is_accepted:
        raise ConfigurationError(
            f"{text} Nothing was changed. `objstore reconcile --accept-gaps` accepts that."
        )
    return [text]


def has_lost_changes(stage: Staged, fork: Fork) -> bool:
    """Whether a rebuild or the trimming of `change` has taken changes that were its own."""
    if not fork.is_longer_here:
        return False
    next_change, cause = next(iter(stage.run(_NEXT_HERE, fork.history)), (None, None))
    if next_change is None or cause != "rebuild":
        return not stage.run(_REACHES_BACK, fork.up_to, next_change)
    # A snapshot raises the position even if nothing has changed, so the ids decide.
    [(first,)] = stage.run(_FIRST_ID_ABOVE, next_change - MARGIN // 2)
    last_rebuilt: int = min(first, next_change) - MARGIN - 1
    return fork.last_change is None or last_rebuilt > fork.last_change
