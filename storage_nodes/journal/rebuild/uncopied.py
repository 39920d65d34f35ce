"""Leaves out the writes that came too late for a file copy, so that their keys keep what they had.

This is only for a copy that was made under a hold, and has all its drives. Nothing was moved or
removed then, so absent bytes had not been written yet, and what they replaced is still there.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from uuid import UUID

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import ShardCorrupt
from objstore_core.base.wording import counted
from storage_nodes.formats.pack_format import parse_record, record_length
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.journal.rebuild.directories import Directory, FoundShard
from storage_nodes.journal.rebuild.report import Report

_MAX_NAMED = 20
# A job may still have moved data at the start of the hold. A write stays if a delete of its key
# followed, because a version that it had replaced or hidden could come back.
_WRITES = """
CREATE TEMP TABLE late_write ON COMMIT DROP AS
SELECT ctid AS place, payload ->> 'key' AS key, payload #> '{body,extents}' AS extents FROM event e
 WHERE kind IN ('put', 'complete', 'part') AND (payload ->> 'at')::timestamptz >= %s
   AND id > (SELECT coalesce(max(id), 0) FROM event WHERE kind IN ('rewrite', 'move'))
   AND NOT EXISTS (SELECT FROM event d WHERE d.kind = 'delete' AND d.seq > e.seq
                      AND d.payload -> 'bucket' = e.payload -> 'bucket'
                      AND d.payload -> 'key' = e.payload -> 'key')
"""
_SEGMENTS = "SELECT DISTINCT (one ->> 0)::uuid FROM late_write, jsonb_array_elements(extents) one"


def leave_out(
    connection: Connection, directories: Sequence[Directory], held_since: datetime, report: Report
) -> None:
    """Call it when the journal is staged, and the directories are surveyed."""
    connection.execute(_WRITES, [held_since])
    copied = _CopiedData(directories, {one for (one,) in connection.execute(_SEGMENTS)})
    count, keys = 0, set[str]()
    with connection.cursor(name="late_writes") as cursor:
        for place, key, extents in cursor.execute("TABLE late_write"):
            if not all(copied.has(UUID(one[0]), one[1], one[2]) for one in extents or ()):
                connection.execute("DELETE FROM event WHERE ctid = %s::tid", [place])
                count += 1
                if key and len(keys) < _MAX_NAMED:
                    keys.add(key)
    if count:
        report.notes.append(
            f"The copy lacks the data of {counted(count, 'write')} from the time of copying. Their"
            f" keys keep their earlier content, among them {sorted(keys)}."
        )


class _CopiedData:
    def __init__(self, directories: Sequence[Directory], segments: set[UUID]) -> None:
        self._shards: dict[UUID, list[tuple[Directory, FoundShard]]] = defaultdict(list)
        # A damaged or trashed file may hold the data, and the later steps find that out.
        self._unsure = {name.segment.hex for one in directories for name in one.trashed}
        self._unsure |= {name.partition(".")[0] for one in directories for name in one.damaged}
        for directory in directories:
            for shard in directory.shards:
                if shard.name.segment in segments:
                    self._shards[shard.name.segment].append((directory, shard))

    def has(self, segment: UUID, offset: int, record_size: int | None) -> bool:
        indexes = defaultdict(set)
        for directory, shard in self._shards[segment]:
            indexes[shard.name.epoch].add(shard.name.index)
            if shard.layout == "coded":
                if len(indexes[shard.name.epoch]) >= shard.needed:
                    return True
            elif record_size is None or _has_record(directory, shard, offset, record_size):
                return True
        return segment.hex in self._unsure


def _has_record(directory: Directory, shard: FoundShard, offset: int, size: int) -> bool:
    """An open pack may have been copied before the record was appended, or meanwhile."""
    with suppress(ShardCorrupt), directory.file(shard.name).open("rb") as file:
        file.seek(HEADER_SIZE + offset)
        parse_record(file.read(record_length(size)), shard.name.segment, offset)
        return True
    return False
