"""Every record of a replicated segment that somebody names, in each copy that has to hold it.

Records nobody names are garbage or not committed yet: no read can meet them and no repair restores
them, so nothing is said about them; nor about the gaps between records.

Promise: a copy nothing is said about is this copy of this segment, and each of those records was
read from it and verifies, every block. Memory: one piece of each copy.
"""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from uuid import UUID

from objstore_core.base.errors import BadFormat, StoreError
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.blocks import checksums
from storage_nodes.formats.pack_format import (
    RECORD_HEADER,
    SegmentRecords,
    record_length,
    table_length,
)
from storage_nodes.formats.shard_file import HEADER_SIZE, ShardHeader
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance.copies import Record
from storage_nodes.maintenance.verify.findings import (
    Bad,
    Finding,
    Store,
    Throttle,
    check_header,
    judged,
)
from storage_nodes.stores.base import ShardReader

# A multiple of the block size, and what one trip to a drive carries.
PIECE = 1 << 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Replicated:
    """A replicated layout, its named records in the order of their positions, and how much of the
    address space each copy has to hold.
    """

    cluster: UUID
    segment: UUID
    epoch: int
    drives: Sequence[int]
    records: Sequence[Record]
    due: Sequence[int]

    def header(self, index: int) -> ShardHeader:
        name = ShardName(self.segment, self.epoch, index)
        return ShardHeader.of_copy(self.cluster, name, len(self.drives))


async def check(
    replicated: Replicated,
    store: Store,
    throttle: Throttle,
    indexes: Collection[int] | None = None,
) -> list[Finding]:
    """What is wrong with the copies; with `indexes`, with those of them."""
    chosen = range(len(replicated.drives)) if indexes is None else sorted(indexes)
    found = await asyncio.gather(*(_copy(replicated, index, store, throttle) for index in chosen))
    return [
        Finding(
            kind=bad.kind,
            segment=replicated.segment,
            epoch=replicated.epoch,
            index=index,
            drive=replicated.drives[index] or None,
            detail=bad.detail,
        )
        for index, bad in zip(chosen, found, strict=True)
        if bad is not None
    ]


async def _copy(replicated: Replicated, index: int, store: Store, throttle: Throttle) -> Bad | None:
    """The first thing that is wrong with a copy."""
    drive = replicated.drives[index]
    if drive == 0:
        return Bad("missing", "No drive is assigned yet.")
    try:
        reader = await store(drive).open(ShardName(replicated.segment, replicated.epoch, index))
        throttle.tally.shards += 1
        try:
            await check_header(reader, replicated.header(index))
            await throttle.took(HEADER_SIZE)
            copy = _Copy(reader, SegmentRecords(replicated.segment), throttle)
            for position, length in replicated.records:
                if position + record_length(length) <= replicated.due[index]:
                    await copy.record(position, length)
        finally:
            await reader.close()
    except (Bad, StoreError, OSError) as why:
        return judged(why)
    return None


class _Copy:
    """Reads one copy from its beginning to its end."""

    def __init__(self, reader: ShardReader, records: SegmentRecords, throttle: Throttle) -> None:
        self._reader = reader
        self._records = records
        self._throttle = throttle
        self._start = 0
        self._held = b""

    async def record(self, position: int, length: int) -> None:
        """Raise `Bad` unless this record is whole."""
        body = position + RECORD_HEADER
        header = await self._take(position, RECORD_HEADER)
        if not self._is_header(header, length, position):
            raise Bad("corrupt", f"The header of the record at {position} failed verification.")
        salt, table = self._records.salt(position), b""
        for start in range(0, length, PIECE):
            piece = await self._take(body + start, min(PIECE, length - start))
            table += checksums(piece, salt, start // BLOCK)
        # Last, as in the file, so that a disk need not seek.
        if table != await self._take(body + length, table_length(length)):
            raise Bad("corrupt", f"The record at {position} failed verification.")
        self._throttle.tally.blocks += -(-length // BLOCK)
        self._throttle.tally.records += 1

    def _is_header(self, header: bytes, length: int, position: int) -> bool:
        try:
            return self._records.verify_header(header, length, position)
        except BadFormat:
            return False

    async def _take(self, position: int, length: int) -> bytes:
        """Bytes of the address space; small pieces that follow one another come in one trip."""
        at = position - self._start
        if not 0 <= at <= at + length <= len(self._held):
            kept = self._held[at:] if at >= 0 else b""
            offset = HEADER_SIZE + position + len(kept)
            # Up to a block's end, because direct I/O would read a part of one twice.
            more = await self._reader.read(offset, max(length, PIECE) + -offset % BLOCK)
            self._held, self._start, at = kept + more, position, 0
            await self._throttle.took(len(more))
        if len(self._held) - at < length:
            ends = self._start + len(self._held)
            raise Bad("truncated", f"Truncated inside a record, at segment offset {ends}.")
        return self._held[at : at + length]
