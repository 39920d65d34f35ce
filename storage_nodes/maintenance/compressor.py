"""Decides from samples whether a segment is worth compressing, and compresses its content."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AsyncExitStack, suppress
from random import Random
from uuid import UUID

from objstore_core.base.errors import ShardCorrupt
from storage_nodes.erasure.striping import Striping
from storage_nodes.formats import frames
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.stores.base import ShardReader, ShardStore

MAX_RATIO = 7 / 8
# A read of a small object unpacks a whole frame, so segments of such objects get small ones.
SMALL_FRAME_BYTES = 16 << 10
_SAMPLES = 24
_SAMPLE_BYTES = 32 << 10


def is_promising(segment: UUID, content: bytearray) -> bool:
    """Whether samples of the content shrink enough."""
    samples = [content[start:stop] for start, stop in _sample_ranges(segment, len(content))]
    return frames.ratio(samples) <= MAX_RATIO


async def sampled_ratio(row: SegmentRow, store: Callable[[int], ShardStore]) -> float:
    """The fraction to which an uncompressed segment would shrink, from samples on its drives."""
    readers: dict[int, ShardReader] = {}
    samples = []
    async with AsyncExitStack() as stack:
        for start, stop in _sample_ranges(row.id, row.size):
            sample = b""
            for index, offset, length in _pieces(row, start, stop):
                if index not in readers:
                    name = ShardName(row.id, row.epoch, index)
                    readers[index] = await store(row.drives[index]).open(name)
                    stack.push_async_callback(readers[index].close)
                sample += await readers[index].read(HEADER_SIZE + offset, length)
            if len(sample) != stop - start and row.cell_size:  # a copy may lack its padding
                raise ShardCorrupt("The shard is truncated.", segment=row.id)
            samples.append(sample)
    return frames.ratio(samples)


def compress(
    segment: UUID, content: bytearray, needed: int, cell_size: int, objects: int
) -> bytearray | None:
    """The stored bytes, unpacked and compared; None if the shards would not shrink by an eighth.

    With a result, `content` is emptied to make room for the parity.
    """
    if not is_promising(segment, content):
        return None
    are_small = len(content) < objects * frames.MAX_FRAME_BYTES
    frame_bytes = SMALL_FRAME_BYTES if are_small else frames.MAX_FRAME_BYTES
    stored = frames.pack(content, segment, frame_bytes)
    before, after = (Striping(len(one), needed, cell_size) for one in (content, stored))
    if after.shard_length > before.shard_length * MAX_RATIO:
        return None
    if not frames.holds(stored, segment, content, frame_bytes):
        raise ShardCorrupt("The compressed segment differs from its source.", segment=segment)
    with suppress(BufferError):  # the traceback of a failed read may still hold a view of it
        content.clear()
    return stored


def _sample_ranges(segment: UUID, size: int) -> list[tuple[int, int]]:
    """One at a random place in each part, so that equal objects cannot fall in step with them."""
    step, random = max(-(-size // _SAMPLES), _SAMPLE_BYTES), Random(segment.int)
    starts = [at + random.randint(0, step - _SAMPLE_BYTES) for at in range(0, size, step)]
    return [(start, min(start + _SAMPLE_BYTES, size)) for start in starts if start < size]


def _pieces(row: SegmentRow, start: int, stop: int) -> list[tuple[int, int, int]]:
    if row.cell_size:
        return list(Striping(row.size, row.rules.needed, row.cell_size).pieces(start, stop))
    longest = row.confirmed.index(max(row.confirmed)) if row.confirmed else 0
    return [(longest, start, stop - start)]
