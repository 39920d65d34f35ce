"""The last step of every recovery: account for the drives, and begin a new history.

Nothing is written to the drives, so a recovery that fails or is abandoned leaves no trace on them.
"""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

import msgspec
from psycopg.types.json import Jsonb

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.wording import counted
from storage_nodes.formats.shard_name import NUMBERS_OF_A_YEAR
from storage_nodes.journal.files import ENOUGH
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.journal.rebuild.history import History
from storage_nodes.node.history_mark import Mark

# Room for the drives that a host which is away may have added. Segments refer to drives by id.
_DRIVE_ID_MARGIN = 100
RIVAL_WRITER = "was written by another copy of the database, which used the same journal"

_REACHED = "UPDATE database_history SET position = greatest(position, %s) WHERE is_current"
_JOURNALED = "SELECT lineage, xid::text::bigint FROM journal_state"
_ACCEPT = """
INSERT INTO database_history AS known
    (id, number, cause, server, is_current, position, first_change)
VALUES (%s, 0, 'start', '', false, %s, 0)
ON CONFLICT (id) DO UPDATE SET position = greatest(known.position, excluded.position)
"""
_PRESENT = """
DELETE FROM drive_coverage WHERE drive_id IN (SELECT id FROM drive WHERE uuid = ANY (%s))
"""
# The drives of a node share its fate, so those that are here speak for the others. That does not
# hold if journal files are missing, which may be on any absent drive.
_ABSENT = """
INSERT INTO drive_coverage AS known (drive_id, state, journal_number)
SELECT id, 'unverified', %(number)s FROM drive d
 WHERE state <> 'removed'
   AND NOT EXISTS (SELECT FROM drive s WHERE s.node_id = d.node_id AND s.uuid = ANY (%(present)s)
                                         AND (s.id = d.id OR NOT %(lacks_files)s))
ON CONFLICT (drive_id) DO UPDATE SET state = 'unverified', history = NULL,
    journal_number = excluded.journal_number
 WHERE known.state = 'covered'
"""
# Drives that were ahead and are away now do not stop the store, unless they are examined again.
_EXAMINE_AGAIN = """
UPDATE drive_coverage SET has_newer_rules = NULL
 WHERE state = 'ahead' AND drive_id NOT IN (SELECT id FROM drive WHERE uuid = ANY (%s))
"""
_LEFT_AHEAD = """
INSERT INTO drive_coverage AS known (drive_id, state, has_newer_rules)
SELECT id, 'ahead', true FROM drive WHERE uuid = ANY (%s)
ON CONFLICT (drive_id) DO UPDATE
SET state = 'ahead', has_newer_rules = coalesce(known.has_newer_rules, true)
"""
# The journal knows that a segment is dead, but not whether its files were removed.
_RETIRE_DEAD = """
SELECT retire(id, epoch, drives, layout, interval '0') FROM segment s
 WHERE state = 'dead' AND NOT EXISTS (
     SELECT FROM retired_layout r WHERE (r.segment_id, r.epoch) = (s.id, s.epoch))
"""
_IN_DOUBT = """
SELECT count(*) FROM drive_coverage c JOIN drive d ON d.id = c.drive_id
 WHERE c.state <> 'covered' AND d.state <> 'removed'
"""
_POSITIONS = "SELECT id, position FROM database_history"
# The starts at which this database parts from a history: those that ended it or, if only marks
# name it, its own.
_FORKS = """
SELECT id FROM database_history WHERE cause = 'start' AND inherited ->> 'history' = %(id)s::text
UNION ALL
SELECT %(id)s::uuid
 WHERE NOT EXISTS (SELECT FROM database_history WHERE id = %(id)s::uuid AND server <> '')
"""
_CURRENT_POSITION = "SELECT coalesce(max(position), 0) FROM database_history WHERE is_current"
# How far the database really has a history whose position is higher; see `versions_contested.sql`.
_RECORD_ACCEPTED = """
INSERT INTO diverged_row (history, table_name, key, operation, digests)
VALUES (%s, 'database_history', jsonb_build_array(%s::uuid), 'accepted', to_jsonb(%s::bigint))
"""
# The other rows say what their recovery has changed, and this one must not count as such a record.
_NO_RECOVERY = UUID(int=0)
_ACCEPTED_BEFORE = """
SELECT min(up_to) FROM database_history,
       jsonb_to_record(inherited -> 'accepted' -> %s::text) r (position bigint, up_to bigint)
 WHERE r.position = %s
"""
_BEGIN = """
SELECT history_begin_with(%(cause)s, history_inherited(least(
           (SELECT least(position, (%(accepted)s -> id::text ->> 'up_to')::bigint)
              FROM database_history WHERE is_current),
           (SELECT %(journaled)s::bigint FROM journal_state WHERE lineage = %(lineage)s)
       ), %(lineage)s::uuid IS NOT NULL) || jsonb_build_object('accepted', %(accepted)s))
"""
_ABSENT_IN_USE = """
SELECT count(*) FROM drive WHERE state NOT IN ('gone', 'removed') AND uuid <> ALL (%s)
"""
_SKIP_DRIVE_IDS = """
SELECT setval(pg_get_serial_sequence('drive', 'id'),
              nextval(pg_get_serial_sequence('drive', 'id')) + %s)
"""


def record_position(connection: Connection, journal: History) -> None:
    """After tables were filled from the journal, which does not carry the latest position."""
    connection.execute(_REACHED, [journal.position])


def uncovered(connection: Connection, directories: Sequence[Directory]) -> dict[Directory, Mark]:
    """The drives that a history has marked which the database does not wholly contain."""
    marks = {one: mark for one in directories if (mark := one.mark()) is not None}
    return {
        directory: mark
        for directory, mark in marks.items()
        if connection.execute(
            "SELECT NOT history_covers(%s)", [Jsonb(msgspec.to_builtins(mark))]
        ).fetchall()[0][0]
    }


def missing_journal(
    connection: Connection, directories: Sequence[Directory], journal: History | None
) -> list[str]:
    """Evidence of journaled changes that are neither in the database nor in `journal`.

    A mark that is merely ahead of its own journal stands for the last seconds before a crash.
    """
    reached: dict[UUID, int] = dict(connection.execute(_JOURNALED).fetchall())
    if journal is not None:
        reached[journal.lineage] = max(reached.get(journal.lineage, 0), journal.last.xid)
    return [
        f"{directory.path} was written by a newer database than any that was found"
        for directory, mark in uncovered(connection, directories).items()
        if mark.lineage
        and (mark.journaled > reached.get(mark.lineage, -1) or _is_past_a_fork(connection, mark))
    ]


def _is_past_a_fork(connection: Connection, mark: Mark) -> bool:
    """Whether the mark's history has journaled changes since the database parted from it.

    Copies of a database reuse each other's transaction ids, so the journal's end cannot show that.
    """
    positions: dict[UUID, int] = dict(connection.execute(_POSITIONS).fetchall())
    starts = [row[0] for row in connection.execute(_FORKS, {"id": str(mark.history)})]
    if not starts or any(one.version != 8 for one in starts):
        return False  # the ids of earlier releases do not end with a transaction id
    first_missing = max(positions.get(mark.history, 0) + 1, *(one.node for one in starts))
    return mark.journaled >= first_missing


def rival_writers(
    connection: Connection, directories: Sequence[Directory], journal: History | None
) -> list[str]:
    """Evidence that another copy of the database wrote to the same journal, and got less far.

    A single writer's database covers every mark from before its journal's cursor.
    """
    cursors: dict[UUID, int] = dict(connection.execute(_JOURNALED).fetchall())
    positions: dict[UUID, int] = dict(connection.execute(_POSITIONS).fetchall())
    return [
        f"{directory.path} {RIVAL_WRITER}"
        for directory, mark in uncovered(connection, directories).items()
        if mark.lineage
        and positions.get(mark.history, 0) < mark.journaled
        and (mark.journaled < cursors.get(mark.lineage, 0) or _is_bypassed(mark, journal))
    ]


def _is_bypassed(mark: Mark, journal: History | None) -> bool:
    """Whether the journal goes on without the changes that the mark says it has."""
    if journal is None or journal.lineage != mark.lineage:
        return False
    end = (journal.before_gap.end if journal.before_gap else journal.last).xid
    if mark.journaled not in {file.end.xid for file in (journal.snapshot, *journal.segments)}:
        return mark.journaled < end
    # A single writer may not have journaled its restart yet, and members add stranded changes.
    return max(mark.position, mark.journaled) < end and not journal.has_continuations


def lacks_journal_files(
    connection: Connection, directories: Sequence[Directory], journal: History | None
) -> bool:
    """Whether the journal has a gap, or ends early while absent drives may have the only copies."""
    if journal and journal.before_gap:
        return True
    [(absent,)] = connection.execute(_ABSENT_IN_USE, [[one.drive for one in directories]])
    return absent >= ENOUGH and bool(missing_journal(connection, directories, journal))


def begin_history(
    connection: Connection,
    directories: Sequence[Directory],
    cause: str,
    journal: History | None = None,
    *,
    left_ahead: Sequence[Directory] = (),
    lacks_files: bool = False,
    with_missed_files: Sequence[Directory] = (),
) -> list[str]:
    """Accept what the drives hold, except for those `left_ahead`. Returns notes for the report.

    The caller has taken in their newer data, quarantined it, or was told to give it up. The drives
    `with_missed_files` stay ahead too, but their marks are accepted.
    """
    accepted = [one for one in directories if one not in left_ahead]
    incomplete = _accept_marks(connection, accepted, journal)
    present = [one.drive for one in directories]
    connection.execute(_PRESENT, [[one.drive for one in accepted if one not in with_missed_files]])
    number = _last_known_file(connection, directories, journal)
    connection.execute(_ABSENT, {"number": number, "present": present, "lacks_files": lacks_files})
    connection.execute(_EXAMINE_AGAIN, [present])
    connection.execute(_LEFT_AHEAD, [[one.drive for one in (*left_ahead, *with_missed_files)]])
    connection.execute(_RETIRE_DEAD)
    merged = {
        "lineage": journal and journal.lineage,
        "journaled": journal and journal.complete_position,
    }
    connection.execute(_BEGIN, {"cause": cause, "accepted": Jsonb(incomplete), **merged})
    connection.execute("DELETE FROM journal_state; DELETE FROM metadata_check")
    connection.execute("SELECT namespace_recovered()")
    connection.execute("SELECT audit_recovered(%s)", [cause])
    connection.execute("SELECT mfa_recovered()")
    connection.execute("SELECT install_release_source() FROM minio_volume")
    [(in_doubt,)] = connection.execute(_IN_DOUBT)
    if not in_doubt:
        return []
    connection.execute(_SKIP_DRIVE_IDS, [_DRIVE_ID_MARGIN])
    return [
        f"{counted(in_doubt, 'drive')} may have newer data. Nothing is collected until"
        " `objstore status` no longer says so."
    ]


def _accept_marks(
    connection: Connection, accepted: Sequence[Directory], journal: History | None
) -> dict[str, dict[str, int]]:
    """Returns the histories whose position is now higher than the changes that are here."""
    contained = _contained(connection, accepted, journal)
    for mark in uncovered(connection, accepted).values():
        connection.execute(_ACCEPT, (mark.history, mark.position))
    incomplete = {}
    for history, position in connection.execute(_POSITIONS).fetchall():
        if contained.get(history, position) < position:
            connection.execute(_RECORD_ACCEPTED, (_NO_RECOVERY, history, contained[history]))
            [(earlier,)] = connection.execute(_ACCEPTED_BEFORE, (history, contained[history]))
            up_to = contained[history] if earlier is None else earlier
            incomplete[str(history)] = {"position": position, "up_to": up_to}
    return incomplete


def _contained(
    connection: Connection, accepted: Sequence[Directory], journal: History | None
) -> dict[UUID, int]:
    """Up to which transaction the database has every change of each history."""
    positions: dict[UUID, int] = dict(connection.execute(_POSITIONS).fetchall())
    # A history that only a mark names has followed the last known one.
    last = journal.position if journal else connection.execute(_CURRENT_POSITION).fetchall()[0][0]
    marked = {mark.history: last for mark in uncovered(connection, accepted).values()}
    if journal is None or journal.before_gap is None:
        return marked | positions
    return {one: min(at, journal.complete_position) for one, at in (marked | positions).items()}


def _last_known_file(
    connection: Connection, directories: Sequence[Directory], journal: History | None
) -> int:
    """The number up to which no journal file of a returning drive can have news."""
    number = max((name.number for one in directories for name in one.journal()), default=0)
    if journal and journal.before_gap:
        # A repeated round uses its number again. A returning drive is searched for a year of
        # numbers, which must include the newest files too.
        number = max(journal.before_gap.name.number - 1, number - NUMBERS_OF_A_YEAR // 2)
    own = [row[0] for row in connection.execute("SELECT number FROM journal_state")]
    return max([number, *own])
