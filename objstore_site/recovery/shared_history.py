"""Where another copy of the database left the history that it shares with this one.

This database may have gone on in that history, and what it did then is its own. The other copy's
position for it can be a health check behind, so the ids of changes tell the rest.
"""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from psycopg.types.json import Jsonb

from objstore_site.recovery.staging import Staged
from storage_nodes.journal.access_tables import IDENTITIES, SWITCHES
from storage_nodes.journal.rebuild.tables import MARGIN

# After a crash, PostgreSQL skips up to 32 numbers of a sequence.
_SKIPPED_IDS = 40

# No row unless this database has the higher position. A mark that it only accepted does not count.
# A server that was promoted or reverted has run before, so its first change may be a shared one.
# `server` has the system identifier, the timeline and the time of the start.
_FORK = """
WITH shared AS (
    SELECT id, t.number, t.server, t.position, o.position AS own_position, o.first_change
      FROM later.database_history t JOIN database_history o USING (id)
     WHERE t.number > 0 AND o.number > 0 ORDER BY t.number DESC LIMIT 1
)
SELECT s.id, s.position, s.first_change, next.first_change, next.began,
       to_timestamp(split_part(next.server, '/', 3)::float8), next.cause,
       next.cause = 'start' AND (next.server = s.server
           OR split_part(next.server, '/', 2) <> split_part(s.server, '/', 2))
  FROM shared s JOIN later.database_history next ON next.number > s.number
 WHERE s.position < least(own_position, (
    SELECT min((digests #>> '{}')::bigint) FROM diverged_row r
     WHERE operation = 'accepted' AND r.key = jsonb_build_array(s.id)))
 ORDER BY next.number LIMIT 1
"""
# The first change beyond the position, and the first whose time proves it unshared. The margins are
# for the hosts' clocks.
_FIRST_IDS = """
SELECT min(id), min(id) FILTER (WHERE at > %s + interval '5 minutes'
                                   OR at < %s - interval '5 minutes' AND id >= %s)
  FROM change WHERE xid > %s::text::xid8 AND id >= %s
"""
# What tells a row from another that has the same serial or chosen id.
_IDENTITY = """jsonb_build_array(
    {row} -> 'id', {row} -> 'key_id', {row} -> 'tenant_id', {row} -> 'bucket_id', {row} -> 'kind',
    {row} -> 'user_id', {row} -> 'group_id',
    coalesce({row} ->> 'created', {row} ->> 'date_joined')::timestamptz)"""
_CHANGED_ROW = _IDENTITY.format(row="c.body -> 'row'")
_THEIR_ROWS = " UNION ALL ".join(
    f"SELECT '{table}' AS tbl, to_jsonb(t) AS row FROM later.{table} t"
    for table in (*IDENTITIES, "bucket", "bucket_document")
)
# The first change that the other copy cannot have had, because it has the state from before it.
_FIRST_UNSEEN = f"""
WITH beyond AS (SELECT * FROM change WHERE xid > %s::text::xid8 AND id >= %s)
SELECT least((
    SELECT min(c.id) FROM beyond c JOIN ({_THEIR_ROWS}) t ON t.tbl = c.body ->> 'table'
       AND {_IDENTITY.format(row="t.row")} = {_CHANGED_ROW}
     WHERE c.kind = 'configuration' AND (
        c.body ->> 'operation' = 'delete' AND t.row ? 'id'
        OR (t.row ->> 'revision')::bigint < (c.body -> 'row' ->> 'revision')::bigint)
), (
    SELECT min(c.id) FROM beyond c JOIN later.version t USING (bucket_id, key)
     WHERE c.kind IN ('put', 'complete', 'marker') AND (c.body -> 'is_null')::boolean
       AND t.is_null AND -t.rank < c.seq AND t.id::text <> c.body ->> 'id'
       AND c.body -> 'id' NOT IN (  -- a mirror's version has its owner's rank
           SELECT body -> 'id' FROM beyond WHERE kind = 'amend' AND body -> 'set' ? 'rank')
))
"""
# Before that, a change may be shared. It counts if its loss would do harm and it grants nothing.
_IS_WORTH_KEEPING = """CASE
WHEN c.kind IN ('put', 'complete') THEN
    c.body ->> 'id' NOT IN (SELECT payload -> 'body' ->> 'id' FROM event WHERE kind = 'delete')
    AND NOT EXISTS (SELECT FROM later.version t WHERE (t.bucket_id, t.key) = (c.bucket_id, c.key)
                       AND (t.id::text = c.body ->> 'id' OR t.is_null))
WHEN c.kind = 'amend' THEN c.body -> 'set' ?| ARRAY['lock_hold', 'lock_until'] AND EXISTS (
        SELECT FROM version v WHERE v.id = (c.body ->> 'id')::uuid
           AND (v.lock_hold OR v.lock_until IS NOT NULL))
    OR c.body -> 'set' ? 'acl' AND EXISTS (
        SELECT FROM version v WHERE v.id = (c.body ->> 'id')::uuid
           AND coalesce(v.acl, 'private') = 'private')
WHEN c.body ->> 'table' = 'bucket_document' THEN c.body ->> 'operation' = 'insert' AND EXISTS (
    SELECT FROM bucket_document d WHERE to_jsonb(d.id) = c.body -> 'row' -> 'id'
       AND d.kind IN ('policy', 'public_access') AND strpos(d.body, 'Allow') = 0 AND NOT EXISTS (
           SELECT FROM later.bucket_document t WHERE (t.bucket_id, t.kind) = (d.bucket_id, d.kind)))
ELSE EXISTS (
    SELECT FROM jsonb_to_recordset(%s) switch (tbl text, name text, off jsonb)
     WHERE tbl = c.body ->> 'table' AND c.former ? name AND c.body -> 'row' -> name = off
       AND (tbl <> 'auth_user' OR c.body -> 'row' ->> 'username' IN (
           SELECT username FROM later.auth_user t WHERE to_jsonb(t.id) = c.body -> 'row' -> 'id')))
END"""
# A transaction that drew a later id can have committed first.
_MAY_HAVE_OVERTAKEN = f"""(
    c.kind = 'configuration' AND c.body ->> 'operation' = 'insert'
    AND c.body ->> 'table' IN {IDENTITIES}
    AND c.at < (SELECT at + interval '1 s' FROM change WHERE id = %s))"""
# The other copy had whatever it has journaled, and whatever it has deleted.
_OWN_CHANGES = f"""
INSERT INTO own_change
SELECT id, kind, bucket_id, key, body - 'extents', body ? 'extents', former FROM change c
 WHERE xid > %s::text::xid8 AND id >= %s AND NOT EXISTS (SELECT FROM own_change o WHERE o.id = c.id)
   AND NOT EXISTS (SELECT FROM event e WHERE (e.xid, e.id) = (c.xid::text::bigint, c.id)
                                         AND (e.payload ->> 'at')::timestamptz = c.at)
   AND NOT (c.kind = 'configuration' AND c.body ->> 'operation' = 'insert'
            AND (c.body -> 'row' ? 'created' OR c.body -> 'row' ->> 'id' LIKE '%%-%%')
            AND {_CHANGED_ROW} IN (
       SELECT {_IDENTITY.format(row="payload -> 'body' -> 'row'")} FROM event
        WHERE kind = 'configuration' AND payload -> 'body' ->> 'operation' = 'delete'))
   AND (id >= %s OR id >= %s AND NOT {_MAY_HAVE_OVERTAKEN} OR {_IS_WORTH_KEEPING})
"""
_NEXT_HERE = """
SELECT first_change, cause = 'rebuild' OR id IN (SELECT history FROM diverged_row)
  FROM database_history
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
    other_started: datetime
    other_cause: str
    was_running: bool


def longer_here(stage: Staged) -> Fork | None:
    """The fork, if this database may have more of the shared history than the other copy."""
    return next((Fork(*row) for row in stage.run(_FORK)), None)


def add_own_changes(stage: Staged, fork: Fork) -> None:
    """Add this database's later changes in the shared history to `own_change`."""
    beyond = fork.position, fork.first_change
    times = fork.other_began, fork.other_started
    [(first, certain)] = stage.run(_FIRST_IDS, *times, fork.other_first_change, *beyond)
    if first is None:
        return
    if not fork.was_running:
        by_id = first if _has_exact_position(fork, first) else fork.other_first_change
        certain = min(by_id, certain or by_id)
    [(unseen,)] = stage.run(_FIRST_UNSEEN, *beyond)
    switches = [{"tbl": table, "name": name, "off": off} for table, name, off in SWITCHES]
    stage.run(_OWN_CHANGES, *beyond, certain, unseen, unseen, Jsonb(switches))


def has_lost_changes(stage: Staged, fork: Fork) -> bool:
    """Whether a rebuild or the trimming of `change` has taken changes that were its own."""
    next_change, has_margin = next(iter(stage.run(_NEXT_HERE, fork.history)), (None, False))
    if stage.run(_REACHES_BACK, fork.position, next_change)[0][0]:
        return False
    if next_change is None:
        return True
    if fork.was_running:
        return not has_margin  # a rebuild's position is higher even if it has nothing more
    last = next_change - (MARGIN if has_margin else 0)
    return last > fork.other_first_change + _SKIPPED_IDS or _has_exact_position(fork, last)


def _has_exact_position(fork: Fork, nearby_change: int) -> bool:
    """A recovery that reads a journal takes the position from it, and leaves a margin of ids.

    A standby may have more than that journal.
    """
    return fork.other_cause != "standby" and fork.other_first_change - nearby_change > MARGIN // 2
