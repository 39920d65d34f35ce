"""Segments' rows and the shards on drives made to agree.

Here: for each segment which shards are there, which are elsewhere than its row says, which are
missing; what is on drives and in no row. Not here: putting missing shards back (repair is owed).

The row's layout counts while enough of its shards verify. If not, another complete layout of the
same segment is taken: the bytes are the same. Shards of segments nobody knows, of uploads that
never committed, and packs with records nobody knows are kept in quarantine, whatever becomes of
their names.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cache
from pathlib import Path
from typing import Any
from uuid import UUID, uuid5

import msgspec
import psycopg

from objstore_core.base.names import made_at
from storage_nodes.formats.pack_format import record_length, scan
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.rebuild import segment_files
from storage_nodes.journal.rebuild.directories import Directory, FoundShard
from storage_nodes.journal.rebuild.earlier_extents import Extent
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.rebuild.salvage import Salvage, lacks_record
from storage_nodes.journal.rebuild.segment_files import LacksRecord, Layouts, Segment
from storage_nodes.journal.rebuild.staged_copies import StagedCopies
from storage_nodes.policy import policy

Connection = psycopg.Connection[tuple[Any, ...]]

UNKNOWN = "unknown-segment"
UNCOMMITTED = "uncommitted-upload"
UNKNOWN_RECORDS = "unknown-records"
REPLACED = "replaced-copy"
NOT_THERE = "The drive was missing when the database was rebuilt."
_NOT_LINKED = (
    "{path}: some files could not be linked into quarantine, and stay in place. The Django admin"
    " lists those that the store does not use under Kept shards."
)
_MOVED = "Segment {old} needs a missing drive. What its earlier copies had is now in segment {new}."
_NOT_MOVED = (
    "Segment {old} needs a missing drive. Its earlier copies have some of its objects, but no drive"
    " of this host could take them. Make room on one, and run `objstore reconcile`."
)

# The database sorts the shards by segment, because they may not fit in memory.
_FOUND = "CREATE TEMP TABLE found_shard (id uuid, drive_and_shard text) ON COMMIT DROP"
_SEGMENTS = """
SELECT shards, id, storage_policy, layout, state, epoch, drives, size, cell_size, confirmed,
       stored_size
FROM segment LEFT JOIN (
    SELECT id, array_agg(drive_and_shard) AS shards FROM found_shard GROUP BY id) found USING (id)
ORDER BY id
"""
_ONE_SEGMENT = """
SELECT ARRAY(SELECT drive_and_shard FROM found_shard WHERE id = s.id),
       id, storage_policy, layout, state, epoch, drives, size, cell_size, confirmed,
       stored_size
FROM segment s WHERE id = %s
"""
_IN_USE_AGAIN = """
WITH kept AS (DELETE FROM retired_layout WHERE (segment_id, epoch) = (%(id)s, %(epoch)s)),
     forgotten AS (DELETE FROM segment_shard WHERE segment_id = %(id)s)
UPDATE segment SET successor = NULL, sealed_at = coalesce(sealed_at, now()) WHERE id = %(id)s
"""
_UNKNOWN_SEGMENTS = """
SELECT array_agg(drive_and_shard), id FROM found_shard
WHERE NOT EXISTS (SELECT FROM segment WHERE segment.id = found_shard.id) GROUP BY id ORDER BY id
"""
_DECODER = msgspec.json.Decoder(tuple[int, FoundShard])
_DRIVES = "SELECT id, uuid, path, state FROM drive"
_FOUND_AT = "UPDATE drive SET path = %s WHERE id = %s AND path <> %s"
_GONE = """
UPDATE drive SET state = 'gone', gone_since = now(), reason = %s
WHERE id = ANY(%s) AND state NOT IN ('removed', 'gone')
"""
_LOCATED = """
UPDATE segment SET layout = %s, state = %s, epoch = %s, drives = %s, size = %s, cell_size = %s,
    stored_size = %s,
    confirmed = CASE WHEN %s = layout AND epoch = %s THEN confirmed END, changed = now()
WHERE id = %s
"""
_MISSING = """
INSERT INTO segment_shard (segment_id, epoch, index, drive_id, state)
SELECT %s, %s, index, nullif(drive, 0), 'missing'
FROM unnest(%s::int[], %s::int[]) AS lost (index, drive)
ON CONFLICT DO NOTHING
"""
_CORRUPT = "UPDATE segment_shard SET state = 'corrupt' WHERE segment_id = %s AND index = ANY (%s)"
_UNREADABLE = """
SELECT count(DISTINCT e.version_id) FROM extent e LEFT JOIN segment s ON s.id = e.segment_id
WHERE e.version_id IS NOT NULL AND (s.id IS NULL OR s.id = ANY(%s))
  AND NOT EXISTS (SELECT FROM version v JOIN remote_copy r ON r.id = (v.tiering ->> 'copy')::uuid
                  WHERE v.id = e.version_id AND r.problem = '')
"""
_REACH = """
SELECT coalesce(max("offset" + coalesce(segment_record_length(record_size), length)), 0)
FROM extent WHERE segment_id = %s
"""
_NAMED = """
SELECT "offset" FROM extent WHERE segment_id = %s
"""
_MADE = """
CREATE TEMP TABLE journaled_record ON COMMIT DROP AS
SELECT (payload #>> '{body,id}')::uuid AS id FROM event
WHERE kind IN ('put', 'complete', 'part', 'move');
CREATE INDEX ON journaled_record (id)
"""
_MADE_AMONG = "SELECT id FROM journaled_record WHERE id = ANY (%s::uuid[])"
_KEEP_IN_PLACE = """
INSERT INTO kept_shard (id, segment_id, epoch, index, drive, path, reason)
VALUES (%s, %s, %s, %s, %s, %s, %s) ON CONFLICT DO NOTHING
"""


class Reconciler:
    """One pass over all segments."""

    def __init__(
        self, connection: Connection, directories: Sequence[Directory], report: Report
    ) -> None:
        self._connection = connection
        self._report = report
        self._by_drive: dict[int, Directory] = {}
        self._strangers: list[Directory] = []
        self._away: set[int] = set()
        # Only the segment that `_with_shards` is at.
        self._found: dict[UUID, Layouts] = defaultdict(
            lambda: defaultdict(lambda: defaultdict(dict))
        )
        self._trashed: dict[UUID, list[tuple[ShardName, int]]] = defaultdict(list)
        # The unreadable segments that the drives which are away are not expected to complete.
        self._gone: set[UUID] = set()
        self.newest_epoch = 1
        self._learn(directories)
        self._stage_shards()

    def run(self, began: datetime) -> None:
        """`began`: when the snapshot was taken; younger records must have an entry."""
        self._connection.execute(_MADE)
        lost: list[UUID] = []
        for row in self._with_shards(_SEGMENTS):
            segment = Segment(*row)
            if segment.state == "dead":
                continue
            if (segment.state, segment.layout) == ("writing", "coded") and self._reach(segment):
                # Several uploads share it; the entry of the first, which made it stored, is lost.
                segment.state = "stored"
                self._write(segment)
            if segment.state == "writing":
                self._quarantine(segment.id, UNCOMMITTED)
            elif segment.state == "open":
                self._look_for_records(segment, began)
                self._move_to_where_found(segment)
                if self._reach(segment) and not (self._present(segment) or self._settle(segment)):
                    lost.append(segment.id)
            elif not self._settle(segment):
                lost.append(segment.id)
        for (unknown,) in self._with_shards(_UNKNOWN_SEGMENTS):
            self._quarantine(unknown, UNKNOWN)
        lost += self._salvage()
        self._report.segments_lost = [str(each) for each in lost]
        [unreadable] = self._connection.execute(_UNREADABLE, (lost,)).fetchone() or (0,)
        self._report.versions_unreadable = unreadable

    def after_restore(self, *, quarantine: bool = False) -> list[UUID]:
        """The pass for a database that went back to a backup; returns the unreadable segments.

        Newer files are expected. With `quarantine` they are kept, as in a rebuild.
        """
        lost: list[UUID] = []
        for row in self._with_shards(_SEGMENTS):
            segment = Segment(*row)
            if (segment.state, segment.layout) == ("writing", "coded") and self._reach(segment):
                segment.state = "stored"
                self._write(segment)
            if segment.state == "writing" and quarantine:
                self._quarantine(segment.id, UNCOMMITTED)
            if segment.state in ("dead", "writing"):
                continue
            if segment.state == "open":
                self._restore_trashed(segment)
                if self._present(segment) or not self._reach(segment):
                    self._move_to_where_found(segment)
                    continue
            if not self._settle(segment):
                lost.append(segment.id)
        for (unknown,) in self._with_shards(_UNKNOWN_SEGMENTS) if quarantine else ():
            self._quarantine(unknown, UNKNOWN)
        return lost + self._salvage()

    def _salvage(self) -> list[UUID]:
        salvage = Salvage(self._connection, self._by_drive, self._revive, self._find_records)
        lost = salvage.run(set(self._gone))
        if salvage.versions_found:
            found = salvage.versions_found
            self._report.notes.append(f"Versions found at an earlier location: {found}.")
        return lost

    def _revive(self, segment_id: UUID) -> bool:
        """Whether the segment can be read. A dead one that can is in use again afterwards."""
        if segment := self._load(segment_id):
            with self._connection.transaction():
                if segment.state == "dead":
                    segment.state = "stored" if segment.layout == "coded" else "sealed"
                    self._use_again(segment)
                if segment.state == "writing" or not self._settle(segment):
                    raise psycopg.Rollback
                return True
        return False

    def _find_records(self, absent: Sequence[Extent]) -> bool:
        """Take the coded layout or other copies that have the most of a short pack's records."""
        segment = self._load(absent[0].segment)
        assert segment is not None
        self._restore_trashed(segment, every_layout=True)
        found = self._found[segment.id]

        @cache
        def file(drive: int, name: ShardName) -> Path | None:
            try:
                return self._by_drive[drive].file(name)  # it may download
            except OSError:
                return None

        def lacks(record: Extent) -> LacksRecord:
            def in_copy(drive: int, shard: FoundShard) -> bool | None:
                copy = file(drive, shard.name)
                return copy and lacks_record(copy, record.offset, record.record_size or 0)

            return in_copy

        last_first = sorted(absent, key=lambda one: -one.offset)
        is_changed = any(
            self._adopt(segment, one.offset + record_length(one.record_size or 0))
            or segment_files.take_copies_with_record(segment, found, lacks(one))
            for one in last_first
        ) or segment_files.take_unreadable_copy(segment, found, lacks(last_first[0]))
        if is_changed and segment.layout != "coded":
            self._use_again(segment)
        # No file has been read whole, so any of the others may have bytes that the row's lack.
        for drive, shard in segment_files.files(found):
            if not segment.names(drive, shard):
                self._keep(drive, shard.name, REPLACED)
        return is_changed and self._settle(segment)

    def _load(self, segment_id: UUID) -> Segment | None:
        self._connection.execute("CREATE INDEX IF NOT EXISTS found_shard_id ON found_shard (id)")
        rows = list(self._with_shards(_ONE_SEGMENT, segment_id))
        return Segment(*rows[0]) if rows else None

    # -- what there is --------------------------------------------------------------------------

    def _learn(self, directories: Sequence[Directory]) -> None:
        at = {directory.drive: directory for directory in directories}
        for drive, uuid, path, state in self._connection.execute(_DRIVES).fetchall():
            directory = at.pop(uuid, None)
            if directory is None:
                self._away.add(drive)
                if state != "removed":
                    self._report.drives_missing.append(f"{drive}: {uuid}, last at {path}")
                continue
            self._by_drive[drive] = directory
            here = str(directory.path)
            self._connection.execute(_FOUND_AT, (here, drive, here))
        self._connection.execute(_GONE, (NOT_THERE, sorted(self._away)))
        for stranger in at.values():
            self._strangers.append(stranger)
            self._report.notes.append(
                f"{stranger.path}: drive {stranger.drive} is not in the journal; its shards are"
                " not used until it is registered"
            )
        for drive, directory in self._by_drive.items():
            for name in directory.trashed:
                self._trashed[name.segment].append((name, drive))
            self._report.shards_damaged += [
                f"{directory.path}: {name}: {why}" for name, why in directory.damaged.items()
            ]

    def _stage_shards(self) -> None:
        self._connection.execute(_FOUND)
        with self._connection.cursor().copy("COPY found_shard FROM STDIN") as copy:
            for drive, directory in self._by_drive.items():
                for shard in directory.shards:
                    encoded = msgspec.json.encode((drive, shard)).decode()
                    copy.write_row((shard.name.segment, encoded))
                    self.newest_epoch = max(self.newest_epoch, shard.name.epoch)
                    self._report.shards_verified += 1
        self._connection.execute("ANALYZE found_shard")

    def _with_shards(self, query: str, *parameters: object) -> Iterator[list[Any]]:
        """The rows of a query, without the first column, whose shards are put in `_found`."""
        with self._connection.cursor(name="segments") as cursor:
            for shards, *row in cursor.execute(query, parameters or None):
                self._found.clear()
                for drive, shard in map(_DECODER.decode, shards or ()):
                    name = shard.name
                    self._found[name.segment][name.epoch][name.index][drive] = shard
                yield row

    # -- segments that have come to rest ----------------------------------------------------------

    def _settle(self, segment: Segment) -> bool:
        """Make the row say what is there; whether the segment can be read."""
        self._restore_trashed(segment)
        if len(self._present(segment)) < segment.needed:
            self._use_other_files(segment)
        present = self._present(segment)
        self._move_to_where_found(segment)
        # Where all are, their gateway was killed: which hold everything, repair finds out.
        short = segment.short if len(segment.short) < len(segment.drives) else set()
        missing = [
            index
            for index, drive in enumerate(segment.drives)
            if drive not in self._away and (drive not in present.get(index, {}) or index in short)
        ]
        if missing or segment.short:
            self._owe(segment, missing)
        # A file with a damaged header or footer may hold intact objects. Repair finds out which.
        damaged = [index for index in missing if self._is_damaged(segment, index)]
        if damaged and len(present) < segment.needed:
            self._connection.execute(_CORRUPT, (segment.id, damaged))
        return len({*present, *damaged}) >= segment.needed

    def _use_other_files(self, segment: Segment) -> None:
        """For a segment of whose layout too few shards are here."""
        found = self._found[segment.id]
        if not self._may_be_away(segment) or segment_files.complete_layouts(segment, found):
            self._restore_trashed(segment, every_layout=True)
            if len(self._present(segment)) >= segment.needed:
                return
            if self._adopt(segment, self._reach(segment)):
                return
        if self._may_be_away(segment):
            self._use_copies_meanwhile(segment)
        elif segment_files.take_staged_copies(segment, found):
            self._use_other_layout(segment)
        else:
            self._gone.add(segment.id)

    def _use_copies_meanwhile(self, segment: Segment) -> None:
        """Serve what a pack's earlier copies have, and give up nothing on the absent drives."""
        found, staged = self._found[segment.id], replace(segment)
        if segment.layout != "coded" or not segment_files.take_staged_copies(staged, found):
            return
        copies = StagedCopies(self._connection, self._by_drive, staged)
        if copies.are_complete:
            segment_files.take_staged_copies(segment, found)
            self._use_other_layout(segment)
        elif copies.intact and (moved := copies.move_intact_records()):
            pack, copy = moved
            encoded = msgspec.json.encode((pack.drives[0], copy)).decode()
            self._connection.execute("INSERT INTO found_shard VALUES (%s, %s)", (pack.id, encoded))
            self._use_again(pack)
            self._owe(pack, list(range(1, len(pack.drives))))
            self._report.notes.append(_MOVED.format(old=segment.id, new=pack.id))
        elif copies.intact:
            self._report.notes.append(_NOT_MOVED.format(old=segment.id))

    def _is_damaged(self, segment: Segment, index: int) -> bool:
        directory = self._by_drive.get(segment.drives[index])
        name = ShardName(segment.id, segment.epoch, index)
        return directory is not None and str(name) in directory.damaged

    def _present(self, segment: Segment) -> Mapping[int, Mapping[int, FoundShard]]:
        """Shards of the row's layout that are here: index -> drive -> the file."""
        found = self._found.get(segment.id, {}).get(segment.epoch, {})
        return {
            index: holders
            for index, holders in found.items()
            if all(shard.layout == segment.layout for shard in holders.values())
        }

    def _may_be_away(self, segment: Segment) -> bool:
        """Shards on drives that were not given may make up for what is missing here."""
        away = sum(1 for drive in segment.drives if drive in self._away)
        return len(self._present(segment)) + away >= segment.needed

    def _restore_trashed(self, segment: Segment, *, every_layout: bool = False) -> None:
        named = {(segment.epoch, *shard) for shard in enumerate(segment.drives)}
        for name, drive in self._trashed.get(segment.id, ()):
            holders = self._found.get(segment.id, {}).get(name.epoch, {}).get(name.index, {})
            if drive in holders or not (every_layout or (name.epoch, name.index, drive) in named):
                continue
            if (restored := self._by_drive[drive].restore(name)) is not None:
                self._found[segment.id][name.epoch][name.index][drive] = restored
                self._report.shards_restored += 1

    def _adopt(self, segment: Segment, reach: int) -> bool:
        """Take the newest complete layout in place of the row's, which cannot be read."""
        is_taken = segment_files.take_coded_layout(segment, self._found[segment.id], reach)
        if is_taken:
            self._use_other_layout(segment)
        return is_taken

    def _use_other_layout(self, segment: Segment) -> None:
        self._use_again(segment)
        self._report.layouts_adopted.append(f"{segment.id}: layout {segment.epoch}")

    def _use_again(self, segment: Segment) -> None:
        self._write(segment)
        self._connection.execute(_IN_USE_AGAIN, {"id": segment.id, "epoch": segment.epoch})
        if segment.state == "sealed" and policy(segment.policy).needed > 1:
            self._connection.execute("SELECT owe('encode', %s)", (str(segment.id),))

    def _reach(self, segment: Segment) -> int:
        """How far extents reach; coding leaves out what lies behind the last one."""
        [reach] = self._connection.execute(_REACH, (segment.id,)).fetchone() or (0,)
        return int(reach)

    def _move_to_where_found(self, segment: Segment) -> None:
        present = self._present(segment)
        moved = 0
        for index, drive in enumerate(segment.drives):
            holders = present.get(index, {})
            elsewhere = [each for each in sorted(holders) if each not in segment.drives]
            if drive not in holders and elsewhere and drive not in self._away:
                segment.drives[index] = elsewhere[0]
                moved += 1
        if moved:
            self._write(segment)
            self._report.shards_moved += moved

    def _write(self, segment: Segment) -> None:
        self._connection.execute(
            _LOCATED,
            (
                segment.layout,
                segment.state,
                segment.epoch,
                segment.drives,
                segment.size,
                segment.cell_size,
                segment.stored_size,
                segment.layout,
                segment.epoch,
                segment.id,
            ),
        )

    def _owe(self, segment: Segment, missing: list[int]) -> None:
        drives = [segment.drives[index] for index in missing]
        self._connection.execute(_MISSING, (segment.id, segment.epoch, missing, drives))
        self._connection.execute("SELECT owe('repair', %s)", (str(segment.id),))
        self._report.shards_missing += len(missing)

    # -- what no entry names ----------------------------------------------------------------------

    def _quarantine(self, segment: UUID, reason: str) -> None:
        for drive, shard in segment_files.files(self._found[segment]):
            self._keep(drive, shard.name, reason)

    def _keep(self, drive: int, name: ShardName, reason: str) -> None:
        """A file that a full or read-only drive cannot link is exempted from collection."""
        directory = self._by_drive[drive]
        line = f"{directory.path}: {name}: {reason}"
        if not directory.quarantine(name, reason):
            row_id = uuid5(name.segment, f"{drive}/{name}")
            kept = (row_id, name.segment, name.epoch, name.index, drive, name.path, reason)
            self._connection.execute(_KEEP_IN_PLACE, kept)
            line += f" (could not be linked, and is kept as {name.path})"
            if (note := _NOT_LINKED.format(path=directory.path)) not in self._report.notes:
                self._report.notes.append(note)
        self._report.quarantined.append(line)

    def _look_for_records(self, segment: Segment, began: datetime) -> None:
        """Records of an open pack that neither an extent nor any entry knows."""
        named = {row[0] for row in self._connection.execute(_NAMED, (segment.id,))}
        for index, holders in self._found.get(segment.id, {}).get(segment.epoch, {}).items():
            for drive in holders:
                name = ShardName(segment.id, segment.epoch, index)
                directory = self._by_drive[drive]
                try:
                    content = directory.file(name).read_bytes()[HEADER_SIZE:]
                except OSError as why:
                    self._report.shards_damaged.append(f"{directory.path}: {name}: {why}")
                    continue
                strays = [
                    record
                    for record in scan(content, segment.id)
                    if record.position not in named and made_at(record.version_id) >= began
                ]
                ids = [record.version_id for record in strays]
                made = {row[0] for row in self._connection.execute(_MADE_AMONG, (ids,))}
                strays = [record for record in strays if record.version_id not in made]
                if strays:
                    self._keep(drive, name, UNKNOWN_RECORDS)
                self._report.records_without_entry += [
                    f"{directory.path}: {name} at {record.position}: version"
                    f" {record.version_id.hex}, {record.length} bytes"
                    for record in strays
                ]
