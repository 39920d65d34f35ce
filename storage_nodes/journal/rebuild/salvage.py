"""Finds the data of versions whose extents name bytes that the drives lack.

That happens when the drives are older than the database, as in a file copy of a running store. A
pack may then end early, and the target of a compaction may not exist yet. Only rows are changed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from functools import cache, lru_cache
from pathlib import Path
from uuid import UUID

from psycopg.types.json import Jsonb

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.io import strict_paths
from objstore_core.base.names import new_id
from storage_nodes.formats.pack_format import record_length
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.rebuild import history
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.journal.rebuild.earlier_extents import EarlierExtents, Extent
from storage_nodes.journal.rebuild.remote import RemoteDirectory

_TAIL_BYTES = 16
_FIELDS = 'segment_id, "offset", record_size, skip, length'
_LAST_RECORDS = f"""
SELECT DISTINCT ON (segment_id) epoch, drives, {_FIELDS}
  FROM extent JOIN segment s ON s.id = segment_id
 WHERE layout = 'replicated' AND state <> 'dead' AND record_size IS NOT NULL
 ORDER BY segment_id, "offset" DESC
"""
_IN_SEGMENTS = f"SELECT id, version_id, {_FIELDS} FROM extent WHERE segment_id = ANY (%s::uuid[])"
_OF_VERSION = f"SELECT {_FIELDS} FROM extent WHERE version_id = %s ORDER BY position"
_ADD_EXTENT = f"INSERT INTO extent (version_id, position, {_FIELDS}) VALUES (%s{', %s' * 6})"
# Columns that an older journal may lack get their defaults.
_SEGMENT_FIELDS = (
    "id, storage_policy, layout, state, epoch, size, drives, confirmed, cell_size, stored_size"
)
_ADD_SEGMENT = f"""
INSERT INTO segment ({_SEGMENT_FIELDS})
SELECT {_SEGMENT_FIELDS} FROM jsonb_populate_record(NULL::segment, %s) ON CONFLICT DO NOTHING
"""
_LAYOUT = "SELECT layout, epoch, drives, size FROM segment WHERE id = %s"
_ADD_PLACEHOLDER = """
INSERT INTO segment (id, storage_policy, layout, state, size, drives, sealed_at,
                     lost_ranges, lost_since)
SELECT %s, 'rep-1', 'replicated', 'sealed', size, '{0}', now(), ARRAY[0, size], now()
  FROM CAST(%s AS bigint) size
"""
# With no length confirmed, repair reads each copy and completes the short ones.
_TRIM = """
UPDATE segment s SET confirmed = array_fill(0::bigint, ARRAY[cardinality(drives)]), size = (
    SELECT coalesce(max("offset" + segment_record_length(record_size)), 0)
      FROM extent WHERE segment_id = s.id)
 WHERE id = %s AND state <> 'open' AND layout = 'replicated' RETURNING owe('repair', id::text)
"""


def lacks_record(copy: Path, offset: int, record_size: int) -> bool | None:
    """Whether a pack's copy ends before the record does; None if the file cannot be read.

    A record ends in a checksum, and an open pack is filled with zeros. Damage is left to repair.
    """
    try:
        with copy.open("rb") as file:
            file.seek(HEADER_SIZE + offset + record_length(record_size) - _TAIL_BYTES)
            tail = file.read(_TAIL_BYTES)
    except FileNotFoundError:
        return True
    except OSError:
        return None
    return len(tail) < _TAIL_BYTES or not any(tail)


class Salvage:
    """`revive` makes a segment's row usable if its files exist, and says whether they do.

    `find_records` points a pack's row at files with some of these records, if there are any.
    """

    def __init__(
        self,
        connection: Connection,
        drives: Mapping[int, Directory],
        revive: Callable[[UUID], bool],
        find_records: Callable[[list[Extent]], bool] = lambda _: False,
    ) -> None:
        self._connection, self._drives, self._revive = connection, drives, cache(revive)
        self._layout = lru_cache(4096)(lambda one: connection.execute(_LAYOUT, [one]).fetchall()[0])
        self._find_records = find_records
        self.versions_found = 0

    def run(self, gone: Collection[UUID]) -> list[UUID]:
        """`gone` are the segments that no drive has. Returns further unreadable segments."""
        short = self._short_packs() - set(gone)
        replaced = set(filter(self._use_longer_files, sorted(short)))
        self._layout.cache_clear()
        broken = {
            version
            for _, version, *fields in self._connection.execute(_IN_SEGMENTS, [[*gone, *short]])
            if version and (fields[0] in gone or self._is_absent(Extent(*fields)))
        }
        if broken:
            self._relocate_all(broken, gone)
            short = (self._short_packs() - set(gone)) | replaced
        return [placeholder for pack in sorted(short) if (placeholder := self._trim(pack))]

    def _use_longer_files(self, pack: UUID) -> bool:
        """A database that is older than the drives does not know the pack's later files."""
        extents = {Extent(*row[2:]) for row in self._connection.execute(_IN_SEGMENTS, [[pack]])}
        absent = list(filter(self._is_absent, extents))
        return bool(absent) and self._find_records(absent)

    def _short_packs(self) -> set[UUID]:
        """Those with a copy that ends before their last record."""
        with self._connection.cursor(name="last_records") as cursor:
            return {
                segment
                for epoch, drives, segment, offset, size, *_ in cursor.execute(_LAST_RECORDS)
                for copy in self._copies(segment, epoch, drives)
                if copy and lacks_record(copy, offset, size) and strict_paths.exists(copy)
            }

    def _copies(self, segment: UUID, epoch: int, drives: list[int]) -> list[Path | None]:
        """None stands for a copy that cannot be examined from here."""
        found = ((index, self._drives.get(drive)) for index, drive in enumerate(drives) if drive)
        return [
            None
            if directory is None or isinstance(directory, RemoteDirectory)
            else directory.file(ShardName(segment, epoch, index))
            for index, directory in found
        ]

    def _is_absent(self, extent: Extent) -> bool:
        layout, epoch, drives, size = self._layout(extent.segment)
        if layout == "coded" or extent.record_size is None:
            return bool(_end(extent) > size)
        return all(
            copy and lacks_record(copy, extent.offset, extent.record_size)
            for copy in self._copies(extent.segment, epoch, drives)
        )

    def _relocate_all(self, versions: set[UUID], gone: Collection[UUID]) -> None:
        journal = history.find(list(self._drives.values()), longest=True)
        earlier = EarlierExtents(self._connection, journal, versions)
        options = {version: self._options(version, earlier) for version in versions}
        extents = (one for lists in options.values() for listed in lists for one in listed)
        segments = {place.segment for one in extents for place in earlier.places(one)}
        for row in earlier.segment_rows(segments):
            self._connection.execute(_ADD_SEGMENT, [Jsonb(row | {"state": "dead"})])

        def exists(one: Extent) -> bool:
            is_readable = one.segment not in gone and self._revive(one.segment)
            return is_readable and not self._is_absent(one)

        for version, lists in options.items():
            for listed in lists:
                found = [next(filter(exists, earlier.places(one)), None) for one in listed]
                if all(found):
                    self._replace_extents(version, list(filter(None, found)))
                    break

    def _options(self, version: UUID, earlier: EarlierExtents) -> list[list[Extent]]:
        current = [Extent(*row) for row in self._connection.execute(_OF_VERSION, [version])]
        size = sum(one.length for one in current)
        lists = (current, *earlier.of_version(version))
        return [listed for listed in lists if sum(one.length for one in listed) == size]

    def _replace_extents(self, version: UUID, extents: list[Extent]) -> None:
        execute = self._connection.execute
        execute("DELETE FROM extent WHERE version_id = %s", [version])
        for position, extent in enumerate(extents):
            execute(_ADD_EXTENT, (version, position, *extent))
            grow = "UPDATE segment SET size = %(end)s WHERE id = %(id)s AND size < %(end)s"
            execute(grow, {"id": extent.segment, "end": _end(extent)})
        self.versions_found += 1

    def _trim(self, pack: UUID) -> UUID | None:
        """Move the records that no copy has to a segment without drives, and return that.

        The rest of the pack can then be repaired and encoded, and the loss shows in the status.
        """
        execute, placeholder = self._connection.execute, None
        extents = {row[0]: Extent(*row[2:]) for row in execute(_IN_SEGMENTS, [[pack]])}
        if absent := {row: one for row, one in extents.items() if self._is_absent(one)}:
            placeholder = new_id()
            execute(_ADD_PLACEHOLDER, (placeholder, max(map(_end, absent.values()))))
            execute(
                "UPDATE extent SET segment_id = %s WHERE id = ANY (%s)", (placeholder, [*absent])
            )
            execute("SELECT owe('repair', %s)", [str(placeholder)])  # it narrows the lost range
        execute(_TRIM, [pack])
        return placeholder


def _end(extent: Extent) -> int:
    is_raw = extent.record_size is None
    return extent.offset + (extent.length if is_raw else record_length(extent.record_size or 0))
