"""What the `journal` family asks the database: how far it is, new changes, a snapshot's rows.

Here: one question each, with its SQL. Not here: files and drives, what is done when.

`Place` orders changes by (xid, id). Only changes below the oldest running transaction are taken:
nothing can appear behind them any more.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from uuid import UUID, uuid4

import psycopg
from django.db import connection, transaction
from psycopg import sql

from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.version import JOURNAL_VERSION
from objstore_core.django_helpers import statements
from storage_nodes.formats.shard_name import NUMBERS_OF_A_YEAR
from storage_nodes.journal import feed, schema
from storage_nodes.journal.format import Place
from storage_nodes.journal.registry import BY_NAME, TABLES

_FETCH = 2000
# Fewer: one change may have megabytes of extents.
_CHANGES = 500
# Deleted in some 50 ms: the journal does not wait, nor does anybody else.
_STRAYS = 10_000
# A journal that predates a recovery can be merged as long as `change` reaches back to it. Without
# the recovery's rows, that merge would undo it.
_DROP_RECOVERY_RECORDS = """
DELETE FROM diverged_row WHERE id IN (SELECT id FROM diverged_row LIMIT %(most)s) AND NOT EXISTS (
    SELECT FROM database_history h, (SELECT id, at FROM change c ORDER BY c.xid, id LIMIT 1) oldest
     WHERE h.number > 0 AND h.cause <> 'start'
       AND (oldest.id < h.first_change OR oldest.at < h.began + interval '1 day'))
"""
# Between two fetches lie writes to drives. Holding no transaction id, it holds up nobody.
PATIENCE = {"idle_in_transaction_session_timeout": 600_000}

# For a week after an upgrade, the former release can still read the journal. Going back to it would
# otherwise lose the later revocations and locks. A new database gets all its migrations at once.
_WAS_JUST_UPGRADED = """
SELECT FROM django_migrations
 WHERE app = 'storage_nodes' AND name = '0025_journal_version_and_purge_time'
   AND applied > now() - interval '7 days'
   AND applied > (SELECT min(applied) FROM django_migrations) + interval '5 s'
"""
STATE = f"""
SELECT lineage, origin, origin = journal_origin() AND NOT EXISTS (
           SELECT FROM drive_coverage c WHERE c.state = 'ahead' AND c.lineage = s.lineage),
       number, xid::text, s.id, snapshot,
       previous_snapshot, snapshot_bytes, segments, bytes,
       coalesce(snapshot_at NOT BETWEEN now() - interval '1 day' AND now(), true),
       coalesce(tended NOT BETWEEN now() - make_interval(secs => %(tend_s)s) AND now(), true),
       schema.id, snapshot_schema IS DISTINCT FROM snapshot || '/' || schema.id,
       EXISTS (SELECT FROM journal_placement WHERE drives = '{{}}' AND last_number >= snapshot),
       (SELECT coalesce(min(journal_version), 1) FROM node
         WHERE id IN (SELECT node_id FROM drive WHERE state <> 'removed')
           AND NOT EXISTS ({_WAS_JUST_UPGRADED}))
FROM journal_state s, (SELECT md5(%(tables)s || max(id)) AS id FROM django_migrations) schema
"""
# Its snapshot is still to come and will hold all that has ended by now.
BEGIN = """
INSERT INTO journal_state AS known (lineage, origin, number, xid)
VALUES (%(lineage)s, journal_origin(), %(number)s, change_horizon())
ON CONFLICT (single) DO UPDATE SET
    lineage = excluded.lineage, origin = excluded.origin,
    number = greatest(known.number, excluded.number), xid = excluded.xid, id = 0, snapshot = NULL,
    previous_snapshot = NULL, segments = 0, bytes = 0, snapshot_bytes = 0, snapshot_at = NULL
WHERE known.lineage = %(known)s
"""
# Of ids no transaction of this server has had: changes of another, restored from a dump of it. They
# would be taken for new ones once it has come so far.
DROP_FOREIGN = "DELETE FROM change WHERE xid >= pg_snapshot_xmax(pg_current_snapshot())"
# Likewise files that wait for the journal (storage_nodes/sql/retire.sql).
RETIRE_FOREIGN = """
UPDATE retired_layout SET since = pg_current_xact_id()
WHERE since >= pg_snapshot_xmax(pg_current_snapshot())
"""
# Whole transactions only: half of one would be a state that never was. `most` says where to stop.
# json, not jsonb, here and of a snapshot's rows: to sort the names costs as much as all the rest.
CHANGES = """
WITH stop AS (
    SELECT coalesce(
        (SELECT xid FROM change
          WHERE (xid, id) > (%(xid)s::text::xid8, %(id)s)
            AND xid < %(horizon)s::text::xid8
          ORDER BY xid, id OFFSET %(most)s - 1 LIMIT 1),
        %(horizon)s::text::xid8) AS xid
)
SELECT DISTINCT ON (1, 2) xid::text::bigint, id, json_build_object(
    'kind', kind, 'at', at, 'bucket', bucket_id, 'key', key, 'seq', seq, 'body', body)::text
FROM change
WHERE (xid, id) > (%(xid)s::text::xid8, %(id)s)
  AND xid < %(horizon)s::text::xid8 AND xid <= (SELECT xid FROM stop)
  -- The index entries of lost rows lead to later ones, which must not come twice or too early.
  AND ((xid, id) > (%(xid)s::text::xid8, %(id)s)
       AND xid < %(horizon)s::text::xid8 AND xid <= (SELECT xid FROM stop)) IS TRUE
ORDER BY 1, 2
"""
SEQUENCES = """
SELECT jsonb_build_object(
    'visible', pg_current_snapshot()::text, 'at', now(), 'only_owned_extents', true,
    'version_seq', (SELECT last_value FROM version_seq),
    'revision_seq', (SELECT last_value FROM revision_seq),
    'change_id_seq', (SELECT last_value FROM change_id_seq),
    'layout_epoch_seq', (SELECT last_value FROM layout_epoch_seq))::text
"""
_ABOUT = f"SELECT (({SEQUENCES})::jsonb || jsonb_build_object('tables', %s::text[]))::text"
ADVANCE = """
UPDATE journal_state SET
    number = number + 1, xid = %(to_xid)s::text::xid8, id = %(to_id)s, copied = now(),
    segments = segments + 1, bytes = bytes + %(bytes)s
WHERE lineage = %(lineage)s AND number = %(number)s
  AND (xid, id) = (%(xid)s::text::xid8, %(id)s)
"""
TAKE_NUMBER = """
UPDATE journal_state SET number = number + 1
WHERE lineage = %(lineage)s AND number = %(number)s RETURNING xid::text::bigint, id
"""
# The number in `snapshot_schema` exposes a snapshot that a worker of release 0.1.0 took later.
FINISH = """
UPDATE journal_state SET
    previous_snapshot = snapshot, snapshot = %(number)s, snapshot_bytes = %(bytes)s,
    snapshot_at = now(), segments = segments - %(segments)s, bytes = bytes - %(before)s,
    snapshot_schema = %(number)s || '/' || %(schema)s
WHERE lineage = %(lineage)s AND (snapshot IS NULL OR snapshot < %(number)s)
"""
# Among the first of them by the index: a day of many would be read whole each time.
DROP_STRAYS = """
DELETE FROM change_default WHERE ctid = ANY (ARRAY(
    SELECT place FROM (
        SELECT ctid AS place, at FROM change_default
        WHERE (xid, id) <= ((SELECT xid FROM change_consumed()), (SELECT id FROM change_consumed()))
        ORDER BY xid, id LIMIT %(most)s) eldest
    WHERE at < date_trunc('day', (SELECT trusted_time(now())), 'UTC')
               - make_interval(days => %(days)s)))
"""
# Drives that a recovery could not see may have files above this number.
UNVERIFIED_AFTER = "SELECT max(journal_number) FROM drive_coverage WHERE state <> 'covered'"
_KEEP_BASELINE = """
INSERT INTO metadata_check (former_journal)
SELECT jsonb_strip_nulls(jsonb_build_object(%(lineage)s::text, journal_baseline()))
  FROM journal_state WHERE lineage = %(known)s FOR UPDATE
    ON CONFLICT (single) DO UPDATE SET former_journal = excluded.former_journal
"""
# The others belong to unfinished moves from a tier, which are not journaled.
_OWNED_EXTENTS = """
SELECT row_to_json(t)::text FROM extent t WHERE version_id IN (SELECT id FROM version)
UNION ALL SELECT row_to_json(t)::text FROM extent t WHERE part_id IN (SELECT id FROM part)
"""
TENDED = "UPDATE journal_state SET tended = now()"


@dataclass(frozen=True, slots=True, kw_only=True)
class State:
    """How far the journal on the drives is."""

    lineage: UUID
    origin: str
    is_ours: bool
    number: int
    reached: Place
    snapshot: int | None
    previous_snapshot: int | None
    snapshot_bytes: int
    segments: int
    bytes: int
    snapshot_is_old: bool
    to_be_tended: bool
    # Identifies the journaled tables and applied migrations; a change calls for a new snapshot.
    schema: str
    schema_changed: bool
    # The last listing found no copy of a file that a rebuild needs.
    file_is_missing: bool
    # The newest format that every host reads, and that allows going back after an upgrade.
    version: int = 1


def state(tend_s: float) -> State | None:
    """None before the first round of this database."""
    rows = statements.rows(STATE, tend_s=tend_s, tables=",".join(BY_NAME))
    if not rows:
        return None
    row = rows[0]
    return State(
        lineage=row[0],
        origin=row[1],
        is_ours=row[2],
        number=row[3],
        reached=Place(int(row[4]), row[5]),
        snapshot=row[6],
        previous_snapshot=row[7],
        snapshot_bytes=row[8],
        segments=row[9],
        bytes=row[10],
        snapshot_is_old=row[11],
        to_be_tended=row[12],
        schema=row[13],
        schema_changed=row[14],
        file_is_missing=row[15],
        version=min(row[16], JOURNAL_VERSION),
    )


def begin_lineage(known: State | None, number: int) -> None:
    """A new history, whose files are numbered above `number`; of rival beginners one wins."""
    statements.changed(DROP_FOREIGN)
    # A snapshot must not attribute this server's transactions to the history before it.
    statements.rows("SELECT history_current()")
    if (unverified := statements.one(UNVERIFIED_AFTER)) is not None:
        number = max(number, unverified + NUMBERS_OF_A_YEAR)
    lineage = uuid4()
    if known is not None:
        lineage = feed.next_lineage(known.lineage, known.origin, files_ahead=number - known.number)
    statements.changed(RETIRE_FOREIGN)
    lineages = {"lineage": lineage, "known": known.lineage if known else UUID(int=0)}
    with transaction.atomic():
        statements.changed(_KEEP_BASELINE, **lineages)
        statements.changed(BEGIN, number=number, **lineages)


def changes(after: Place, most: int, most_bytes: int) -> list[tuple[int, int, str]]:
    """The next changes that nothing can come before any more: xid, id, payload.

    The transaction that reaches `most` changes or `most_bytes` is the last.
    """
    found: list[tuple[int, int, str]] = []
    held, horizon = 0, feed.horizon()
    with transaction.atomic(), connection.chunked_cursor() as cursor:
        cursor.execute(CHANGES, {**after._asdict(), "most": most, "horizon": horizon})
        while batch := cursor.fetchmany(_CHANGES):
            for change in batch:
                if held >= most_bytes and change[0] != found[-1][0]:
                    return found
                found.append(change)
                held += len(change[2])
    return found


def advance(known: State, reached: Place, length: int) -> bool:
    """These changes are on drives as file `known.number + 1`; False: somebody else was faster."""
    return bool(
        statements.changed(
            ADVANCE,
            lineage=known.lineage,
            number=known.number,
            xid=str(known.reached.xid),
            id=known.reached.id,
            to_xid=str(reached.xid),
            to_id=reached.id,
            bytes=length,
        )
    )


def take_number(known: State) -> Place | None:
    """Take `known.number + 1` for a snapshot; everything up to the answer will be visible in it."""
    rows = statements.rows(TAKE_NUMBER, lineage=known.lineage, number=known.number)
    return Place(*rows[0]) if rows else None


def finish_snapshot(known: State, number: int, length: int) -> None:
    """A snapshot is complete on drives."""
    statements.changed(
        FINISH,
        lineage=known.lineage,
        number=number,
        bytes=length,
        segments=known.segments,
        before=known.bytes,
        schema=known.schema,
    )


def recorded_versions() -> int:
    """How many versions the store had when its usage was last summed up."""
    return int(statements.one("SELECT coalesce(sum(versions), 0) FROM usage"))


def request_snapshot() -> None:
    """Make one due."""
    statements.changed("UPDATE journal_state SET snapshot_schema = NULL")


def tended() -> None:
    statements.changed(TENDED)


def drop_day(keep_days: int) -> bool:
    """Drop the oldest day of changes that every reader has passed; False if there is none."""
    return bool(statements.one("SELECT journal_drop_day(%(days)s)", days=keep_days))


def drop_strays(keep_days: int) -> int:
    """Some such changes of days that had no partition of their own go; how many."""
    return statements.changed(DROP_STRAYS, days=keep_days, most=_STRAYS)


def drop_recovery_records() -> int:
    """Drop some rows of `diverged_row` if the last recovery's changes are gone; how many."""
    return statements.changed(_DROP_RECOVERY_RECORDS, most=_STRAYS)


class Snapshot:
    """All rows of all tables as of one moment, on a connection of its own."""

    def __init__(self, connection: conninfo.Connection | None = None) -> None:
        self.connection = connection or conninfo.connect(
            config().database, "objstore journal", required=PATIENCE
        )
        self.connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        self.connection.read_only = True
        try:
            [(about,)] = self.connection.execute(_ABOUT, [list(BY_NAME)])
            self.keys = schema.primary_keys(self.connection)
        except BaseException:
            if connection is None:
                self.close()
            raise
        # What transactions it sees, when it was taken, and how far the sequences had run.
        self.about: str = about

    def rows(self) -> Iterator[Sequence[tuple[str, str]]]:
        """Table and row as JSON, a few thousand at a time."""
        for table in TABLES:
            query = sql.SQL("SELECT {}::text FROM {} t ORDER BY {}").format(
                schema.encoded_row(table),
                sql.Identifier(table.name),
                schema.identifiers(self.keys[table.name]),
            )
            with self.connection.cursor(name="snapshot") as cursor:
                cursor.itersize = _FETCH
                cursor.execute(_OWNED_EXTENTS if table.name == "extent" else query)
                while rows := cursor.fetchmany(_FETCH):
                    yield [(table.name, row[0]) for row in rows]

    def close(self) -> None:
        self.connection.close()
