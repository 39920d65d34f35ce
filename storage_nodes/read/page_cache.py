"""Reads and verifies a window from the page cache in one pass, without waiting for a drive.

The C extension does that without the GIL. Whatever is not cached or not intact gives None, and the
caller goes through `window`, which hedges, decodes and reports damage.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import NamedTuple

from objstore_core.base import native
from objstore_core.base.errors import StoreError
from objstore_core.base.host_limits import cores
from objstore_core.base.io.malloc import unfilled
from objstore_core.base.io.threads import Hands
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats import blocks
from storage_nodes.formats.pack_format import RECORD_HEADER, records_of, table_length
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.located import Located
from storage_nodes.read.shard_reads import OpenShard
from storage_nodes.read.window import striping_of
from storage_nodes.stores.base import Buffer, ShardReader
from storage_nodes.stores.local_reader import LocalShardReader

# With fewer, no core is free for it, and the hand-over only costs time.
_READ_AHEAD_FROM_CORES = 3
# More than the page that a record may share with the one before it.
_PROBE_BYTES = 4097


class _Blocks(NamedTuple):
    """Whole blocks of one file. The fields after the first are those of `native.BlockRange`."""

    reader: ShardReader
    offset: int
    length: int
    salt: int
    first: int
    checksums: bytes


def threads() -> Hands | None:
    """Threads for `read`, where it can run beside the event loop."""
    if native.extension is None or cores() < _READ_AHEAD_FROM_CORES:
        return None
    return Hands(2, "read ahead", is_for_asker=True)


def read(located: Located, shards: Sequence[OpenShard], start: int, stop: int) -> Buffer | None:
    """[start, stop) of an extent, from the data shards of raw bytes or one copy of a record.

    Any thread may call this.
    """
    try:
        if located.record_size is None:
            return _cells(located, shards, start, stop)
        return _record(located, located.record_size, shards[0].reader, start, stop)
    except StoreError, OSError:
        return None


def _record(
    located: Located, size: int, reader: ShardReader, start: int, stop: int
) -> Buffer | None:
    first, last = located.skip + start, located.skip + stop
    low, high = first - first % BLOCK, min(last + -last % BLOCK, size)
    body, table_bytes = HEADER_SIZE + located.offset + RECORD_HEADER, table_length(high - low)
    # A miss starts a read. If that were of the table, a disk would have to seek back to the body.
    if start == 0 and reader.read_now(body + low, min(_PROBE_BYTES, high - low)) is None:
        return None
    table = reader.read_now(body + size + table_length(low), table_bytes)
    if table is None or len(table) != table_bytes:
        return None
    salt = records_of(located.segment_id.int).salt(located.offset)
    content = _verified([_Blocks(reader, body + low, high - low, salt, low // BLOCK, table)])
    return content and _cut(content, [(first - low, last - low)])


def _cells(located: Located, shards: Sequence[OpenShard], start: int, stop: int) -> Buffer | None:
    striping = striping_of(located)
    ranges, size = [], 0
    wanted: list[tuple[int, int]] = []
    for index, offset, length in striping.pieces(located.offset + start, located.offset + stop):
        low, high = striping.blocks(offset, length)
        shard, first = shards[index], low // BLOCK
        assert shard.footer is not None
        sums = shard.footer.checksums[first : -(-high // BLOCK)]
        table = struct.pack(f"<{len(sums)}I", *sums)
        ranges.append(
            _Blocks(shard.reader, HEADER_SIZE + low, high - low, shard.salt, first, table)
        )
        at = size + offset - low
        follows = wanted and wanted[-1][1] == at
        wanted.append((wanted.pop()[0] if follows else at, at + length))
        size += high - low
    content = _verified(ranges)
    return content and _cut(content, wanted)


def _cut(content: Buffer, wanted: list[tuple[int, int]]) -> Buffer:
    """Only whole blocks can be verified, so more may have been read than is wanted."""
    if wanted == [(0, len(content))]:
        return content
    parts = [memoryview(content)[start:stop] for start, stop in wanted]
    return parts[0] if len(parts) == 1 else b"".join(parts)


def _verified(ranges: list[_Blocks]) -> Buffer | None:
    if native.extension is not None:
        # These references keep the descriptors open during the call.
        files = [one.reader.descriptor() for one in ranges if type(one.reader) is LocalShardReader]
        if len(files) == len(ranges):
            pairs = zip(files, ranges, strict=True)
            return native.extension.read_blocks(tuple((file.fd, *one[1:]) for file, one in pairs))
    content = unfilled(sum(one.length for one in ranges))
    rest = memoryview(content)
    for one in ranges:
        place, rest = rest[: one.length], rest[one.length :]
        if not one.reader.read_into_now(one.offset, place):
            return None
        if blocks.checksums(place, one.salt, one.first) != one.checksums:
            return None
    return content
