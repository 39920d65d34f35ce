"""Reads the copies that a pack had before its encoding, while its shards are on absent drives.

Those copies may end early. The absent drives then have the only bytes of the later records, so
the pack's row must stay as it is, and the earlier records move to a new pack.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from uuid import UUID

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import BadFormat, ShardCorrupt
from objstore_core.base.names import new_id
from storage_nodes.formats import pack_format
from storage_nodes.formats.shard_file import HEADER_SIZE, ShardHeader
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.rebuild.directories import Directory, FoundShard
from storage_nodes.journal.rebuild.segment_files import Segment
from storage_nodes.policy import policy

_RECORDS = 'SELECT DISTINCT "offset", record_size FROM extent WHERE segment_id = %s'
_TARGETS = """
SELECT id FROM drive WHERE state <> 'removed' AND group_name = %s
 ORDER BY state <> 'active', draining, id
"""
_ADD_PACK = """
INSERT INTO segment (id, storage_policy, layout, state, size, drives, sealed_at)
VALUES (%s, %s, 'replicated', 'sealed', %s, %s, now())
"""
_MOVE = """
UPDATE extent SET segment_id = %s, "offset" = moved.after
  FROM unnest(%s::bigint[], %s::bigint[]) moved (before, after)
 WHERE segment_id = %s AND "offset" = moved.before
"""


class StagedCopies:
    """`copies` is the pack's row as it would be if it named them."""

    def __init__(
        self, connection: Connection, drives: Mapping[int, Directory], copies: Segment
    ) -> None:
        self._connection, self._drives, self._copies = connection, drives, copies
        self._wanted: dict[int, int | None] = dict(connection.execute(_RECORDS, [copies.id]))
        # The version id and the payload of each record that verifies, by offset.
        self.intact: dict[int, tuple[bytes, bytes]] = {}
        for index, drive in enumerate(copies.drives):
            if drive and not self.are_complete:
                with suppress(OSError):
                    file = drives[drive].file(ShardName(copies.id, copies.epoch, index))
                    self._read(memoryview(file.read_bytes())[HEADER_SIZE:])

    @property
    def are_complete(self) -> bool:
        """Whether every record in use verifies in one of the copies."""
        return len(self.intact) == len(self._wanted)

    def move_intact_records(self) -> tuple[Segment, FoundShard] | None:
        """Returns the new pack and its one copy. None if no drive can take it."""
        pack_id, staged = new_id(), policy(self._copies.policy).staged()
        content, offsets = self._packed(pack_id)
        name = ShardName(pack_id, 1, 0)
        for (drive,) in self._connection.execute(_TARGETS, [staged.group]).fetchall():
            if directory := self._drives.get(drive):
                header = ShardHeader.of_copy(directory.cluster, name, staged.width)
                if copy := directory.publish(name, header.pack() + content):
                    break
        else:
            return None
        drives, rules = [drive, *[0] * (staged.width - 1)], self._copies.policy
        self._connection.execute(_ADD_PACK, (pack_id, rules, len(content), drives))
        self._connection.execute(
            _MOVE, (pack_id, list(offsets), list(offsets.values()), self._copies.id)
        )
        pack = Segment(pack_id, rules, "replicated", "sealed", 1, drives, len(content), None, None)
        return pack, copy

    def _read(self, content: memoryview) -> None:
        for offset, size in self._wanted.items():
            if size is None or offset in self.intact:
                continue
            record = content[offset : offset + pack_format.record_length(size)]
            with suppress(ShardCorrupt, BadFormat):
                payload = pack_format.parse_record(record, self._copies.id, offset)
                self.intact[offset] = pack_format.version_of(record), bytes(payload)

    def _packed(self, pack_id: UUID) -> tuple[bytearray, dict[int, int]]:
        """The new pack's content, and the new offset for each old one."""
        records, content, offsets = pack_format.SegmentRecords(pack_id), bytearray(), {}
        for before, (version, payload) in sorted(self.intact.items()):
            after = offsets[before] = len(content)
            content += records.header(version, len(payload), after)
            content += payload + records.table([payload], after)
            content += bytes(pack_format.aligned(len(content)) - len(content))
        return content, offsets
