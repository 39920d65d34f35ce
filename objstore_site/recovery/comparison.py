"""The quick comparison of the database and the drives that every start makes.

It reads the drives' marks, lists their journals, and looks for the files of the newest segments.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.io import strict_paths
from objstore_site.recovery import missed_files
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.format import Place
from storage_nodes.journal.rebuild import history, new_history
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.policy import policy

_SAMPLED_SEGMENTS = 500
_STATE = "SELECT lineage, number, xid::text::bigint, id FROM journal_state"
_HAS_CHANGE = "SELECT FROM change WHERE (xid, id) = (%s::text::xid8, %s)"
# Two copies of a database draw the same ids, so the time tells their changes apart.
_IS_FOREIGN = """
SELECT EXISTS (SELECT FROM change WHERE xid <= %(xid)s::text::xid8) AND NOT EXISTS (
    SELECT FROM change
     WHERE (xid, id) = (%(xid)s::text::xid8, %(id)s)
       AND at = (%(entry)s::json ->> 'at')::timestamptz)
"""
_LAST_FILE = """
SELECT p.last_number, p.drives FROM journal_placement p, journal_state s
 WHERE p.last_number >= s.snapshot ORDER BY p.last_number DESC, p.recorded DESC LIMIT 1
"""
_NEWEST_SEGMENTS = f"""
SELECT id, epoch, drives, layout, storage_policy,
       ARRAY(SELECT index FROM segment_shard WHERE segment_id = s.id)
  FROM (SELECT * FROM segment ORDER BY id DESC LIMIT {_SAMPLED_SEGMENTS}) s
 WHERE state <> 'dead' AND EXISTS (SELECT FROM extent WHERE segment_id = s.id)
"""
_ABSENT_DRIVES = """
SELECT id FROM drive WHERE id <> ALL (%(here)s)
   AND node_id IN (SELECT node_id FROM drive WHERE id = ANY (%(here)s))
"""
_WITH_TOO_FEW_SHARDS = """
WITH lacking (id, drive) AS (
    SELECT s.id, b.drive_id
      FROM segment s JOIN segment_shard b ON (b.segment_id, b.epoch) = (s.id, s.epoch)
     WHERE b.state = 'missing' AND b.drive_id IS NOT NULL
    UNION
    SELECT s.id, d.id FROM drive d JOIN segment s ON s.drives @> ARRAY[d.id::integer]
     WHERE d.state IN ('gone', 'removed') AND s.layout = 'coded'
       AND EXISTS (SELECT FROM extent WHERE segment_id = s.id))
SELECT FROM segment s JOIN lacking USING (id) GROUP BY s.id
HAVING cardinality(array_remove(s.drives, 0)) - count(*) < CASE
       WHEN s.layout = 'coded' AND starts_with(s.storage_policy, 'ec-')
       THEN split_part(s.storage_policy, '-', 2)::integer ELSE 1 END
"""


def is_database_empty(connection: Connection) -> bool:
    """Whether no store has ever registered a drive in this migrated database."""
    return not connection.execute("SELECT FROM drive LIMIT 1").rowcount


def drives_have_more(connection: Connection, directories: Sequence[Directory]) -> bool:
    """Whether a drive was written by a database that had more than this one."""
    if new_history.uncovered(connection, directories) or missed_files.find(connection, directories):
        return True
    if (state := connection.execute(_STATE).fetchone()) is None:
        return False
    lineage, number, *reached = state
    if all(name.number <= number for one in directories for name in one.journal()):
        return False
    if (journal := history.find(directories)) is None:
        return False
    if journal.snapshot.name.number > number:
        return True
    # A kill between writing a file and recording it leaves the journal ahead of the cursor.
    is_further = journal.lineage == lineage and journal.last > Place(*reached)
    return is_further and not connection.execute(_HAS_CHANGE, journal.last).rowcount


def ends_with_foreign_change(connection: Connection, journal: history.History) -> bool:
    """Whether another copy of the database has continued this one's journal, however far."""
    if (last := journal.last_entry()) is None:
        return False
    change = {"xid": last.xid, "id": last.id, "entry": bytes(last.payload).decode()}
    return bool(connection.execute(_IS_FOREIGN, change).fetchall()[0][0])


def database_has_more(connection: Connection, directories: Sequence[Directory]) -> bool:
    """Whether the database names files that these local drives should have, and all lack."""
    by_uuid = {one.drive: one for one in directories}
    rows = connection.execute("SELECT id, uuid FROM drive")
    drives = {number: by_uuid[uuid] for number, uuid in rows if uuid in by_uuid}
    for last, holders in connection.execute(_LAST_FILE):
        numbers = (name.number for one in directories for name in one.journal())
        if drives.keys() & set(holders) and max(numbers, default=0) < last:
            return True
    absent = {row[0] for row in connection.execute(_ABSENT_DRIVES, {"here": list(drives)})}
    for segment, epoch, holders, layout, name, known in connection.execute(_NEWEST_SEGMENTS):
        lacking = {
            index
            for index, drive in enumerate(holders)
            if drive in drives and not _may_exist(drives[drive], ShardName(segment, epoch, index))
        }
        # Known damage is left out, or a store that has lost data would be recovered at every start.
        if lacking.issubset(known):
            continue
        possible = [drive for index, drive in enumerate(holders) if drive and index not in lacking]
        needed = policy(name).needed if layout == "coded" else 1
        if len(possible) < needed:
            return True
        needs_absent = len(set(possible) - absent) < needed
        if needs_absent and _has_earlier_files(directories, ShardName(segment, epoch, 0)):
            return True
    return False


def has_known_losses(connection: Connection) -> bool:
    """Whether reads or checks have found a segment with too few files, or too few drives."""
    return bool(connection.execute(_WITH_TOO_FEW_SHARDS).rowcount)


def _has_earlier_files(directories: Sequence[Directory], name: ShardName) -> bool:
    """Whether a drive has a file of this segment that belongs to another layout."""
    own = f"{name.segment.hex}.{name.epoch}."
    for directory in directories:
        with suppress(OSError):
            found = strict_paths.glob(directory.file(name).parent, f"{name.segment.hex}.*")
            if any(not file.name.startswith(own) for file in found):
                return True
    return False


def _may_exist(directory: Directory, name: ShardName) -> bool:
    try:
        return strict_paths.exists(directory.file(name))
    except OSError:
        return True
