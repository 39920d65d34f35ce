"""Compaction of a coded segment that has lost bytes outside of records.

Only the shards' block checksums protect such bytes. The new segment keeps whole stripes, so the
same blocks fail in it, and no others.
"""

from __future__ import annotations

from bisect import bisect_left
from math import lcm

from objstore_core.base.errors import NotEnoughShards
from storage_nodes.erasure.striping import BLOCK, Striping
from storage_nodes.formats.pack_format import RECORD_HEADER, SegmentRecords, record_length
from storage_nodes.maintenance.gather import Gathering, sign
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.salvage.assessment import Assessment
from storage_nodes.salvage.content import Span


def gather(row: SegmentRow, found: Assessment, into: Gathering) -> None:
    """Fill an empty gathering. Raises `NotEnoughShards` if that would cost a readable byte."""
    assert row.cell_size is not None
    unit = row.rules.needed * lcm(row.cell_size, BLOCK)
    named = [*found.ranges, *((at, record_length(size)) for at, size in found.records)]
    kept = sorted({n for at, size in named for n in range(at // unit, -(-(at + size) // unit))})

    def place(at: int) -> int:
        return bisect_left(kept, at // unit) * unit + at % unit

    def moved(spans: list[Span]) -> list[Span]:
        return [(place(start), place(stop - 1) + 1) for start, stop in spans]

    for number in kept:
        into.content += found.space[number * unit : (number + 1) * unit]
    if row.stored_size:  # frames line up with blocks only in full stripes
        into.content += bytes(-len(into.content) % unit)
    old, new = SegmentRecords(row.id), SegmentRecords(into.target)
    for at, size in found.records:
        header, table, _ = sign(old, new, memoryview(found.space), (at, size), place(at))
        body = place(at) + RECORD_HEADER
        into.content[place(at) : body] = header
        into.content[body + size : body + size + len(table)] = table
    for at, size in (*found.records, *found.ranges):
        into.note(row.id, at, place(at), size)
    striping = Striping(len(into.content), row.rules.needed, row.cell_size)
    into.cell_size, into.lost = row.cell_size, moved(found.holes)
    into.bad_blocks = _blocks(striping, moved(found.raw_lost))
    if into.bad_blocks & _blocks(striping, moved(found.raw_intact)):
        raise NotEnoughShards("Lost and intact bytes would share a block.", segment=row.id)


def _blocks(striping: Striping, spans: list[Span]) -> set[tuple[int, int]]:
    return {
        (index, at // BLOCK)
        for span in spans
        for index, offset, length in striping.pieces(*span)
        for at in range(*striping.blocks(offset, length), BLOCK)
    }
