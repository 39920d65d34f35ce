"""Reads all that extents name of a damaged segment, and finds out which bytes are lost."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import product

from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.pack_format import RECORD_HEADER, records_of, table_length
from storage_nodes.maintenance.copies import Record, end_of
from storage_nodes.maintenance.gather import Range
from storage_nodes.salvage.content import Content, Span
from storage_nodes.salvage.files import SegmentFiles


@dataclass(slots=True)
class Assessment:
    """`space` has zeros where nothing is named. Lost blocks are as read, with their checksums."""

    files: SegmentFiles
    records: Sequence[Record]
    ranges: Sequence[Range]
    space: bytearray
    # Every verified part of `space`, including the headers and checksums of records.
    intact: list[Span] = field(default_factory=list)
    # The starts and stops of the lost ranges, ascending. A range may span unnamed bytes.
    bounds: list[int] = field(default_factory=list)
    # The verdicts on the bytes outside of records.
    raw_intact: list[Span] = field(default_factory=list)
    raw_lost: list[Span] = field(default_factory=list)
    lacks_index: bool = False
    _is_in_hole: bool = False
    _lost: list[Span] = field(default_factory=list)

    @property
    def holes(self) -> list[Span]:
        """The lost ranges."""
        return list(zip(self.bounds[::2], self.bounds[1::2], strict=True))

    def is_within(self, bounds: Sequence[int]) -> bool:
        """Whether these ranges cover everything that is lost."""
        return all(
            (place := bisect_right(bounds, start)) % 2 and stop <= bounds[place]
            for start, stop in self._lost
        )

    def note(self, start: int, stop: int, *, is_verified: bool) -> None:
        """Add the verdict on the next bytes of payload."""
        if start == stop:
            return
        if is_verified:
            self.intact.append((start, stop))
        elif self._is_in_hole:
            self.bounds[-1] = stop
        else:
            self.bounds += [start, stop]
        if not is_verified:
            self._lost.append((start, stop))
        self._is_in_hole = not is_verified


async def assess(
    content: Content, size: int, records: Sequence[Record], ranges: Sequence[Range]
) -> Assessment:
    """It holds one segment in memory. The files of `content` must be open."""
    found = Assessment(content.files, records, ranges, bytearray(max(size, end_of(records))))
    named = [(*one, True) for one in records] + [(*one, False) for one in _disjoint(ranges)]
    for start, length, is_record in sorted(named):
        await (_record if is_record else _range)(content, found, start, length)
    found.lacks_index = content.lacks_index
    return found


def _disjoint(ranges: Sequence[Range]) -> Iterator[Range]:
    reached = 0
    for start, length in sorted(ranges):
        for at in range(max(start, reached), start + length, 16 * BLOCK):
            reached = min(at + 16 * BLOCK, start + length)
            yield at, reached - at


async def _range(content: Content, found: Assessment, start: int, length: int) -> None:
    stop = start + length
    found.space[start:stop], holes = await content.read(start, stop, content.variants[0])
    found.raw_lost += holes
    for (low, high), variant in product(holes, content.variants[1:]):
        # Where the data shard gave nothing, most of what the others give may still be right.
        if found.space.count(0, low, high) == high - low:
            found.space[low:high], _ = await content.read(low, high, variant)
    for low, high in [*holes, (stop, stop)]:
        if start < low:
            found.raw_intact.append((start, low))
        found.note(start, low, is_verified=True)
        found.note(low, high, is_verified=False)
        start = high


async def _record(content: Content, found: Assessment, position: int, size: int) -> None:
    body, is_whole = position + RECORD_HEADER, True
    found.space[position:body] = await _header(content, position, size)
    for at in range(0, size, BLOCK):
        block = await content.record_block(position, size, at)
        entry, stop = body + size + table_length(at), body + at + len(block.data)
        found.space[body + at : stop], found.space[entry : entry + 4] = block.data, block.checksum
        found.note(body + at, stop, is_verified=block.is_verified)
        is_whole &= block.is_verified
        if block.is_verified:
            found.intact.append((entry, entry + 4))
    if is_whole:
        found.intact.append((position, body))


async def _header(content: Content, position: int, size: int) -> bytes:
    """A damaged header is made again from the extent, without the id that no read uses."""
    records = records_of(content.files.names[0].segment.int)
    for variant in content.variants:
        header, _ = await content.read(position, position + RECORD_HEADER, variant)
        if records.verify_header(header, size, position):
            return header
    return records.header(bytes(16), size, position)
