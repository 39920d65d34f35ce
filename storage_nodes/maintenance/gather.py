"""What several segments still hold becomes the content of one: records made anew for their place.

Here: which records go where, and the address space that results. Not here: writing it (`encoder`),
the extents that must follow (`objects.maintenance.rewrite`). Pure but for the bytes it is given.

Records are salted with segment and position, so each is verified where it was and signed where it
goes; what nobody names any more is left behind.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from uuid import UUID

from objstore_core.base.errors import ShardCorrupt
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.pack_format import RECORD_HEADER, SegmentRecords, aligned, record_length
from storage_nodes.maintenance.copies import Copies, Record, verifies

Range = tuple[int, int]  # where it begins, bytes

# Where in a record's header the id of the version lies that it was written for.
_VERSION_ID = slice(24, 40)


@dataclass(slots=True)
class Moved:
    """Where each record or range was and is, element by element."""

    segments: list[UUID] = field(default_factory=list)
    before: list[int] = field(default_factory=list)
    after: list[int] = field(default_factory=list)
    lengths: list[int] = field(default_factory=list)  # bytes of the payload, or of the range


class Gathering:
    """The address space of one new segment, filled from others."""

    def __init__(self, target: UUID) -> None:
        self.target = target
        self.content = bytearray()
        self.moved = Moved()
        # The ranges [start, stop) that were lost in the sources, and fail verification here too.
        self.lost: list[tuple[int, int]] = []
        # For lost bytes outside of records: the shard and number of their blocks, under this cell.
        self.bad_blocks: set[tuple[int, int]] = set()
        self.cell_size: int | None = None
        self._records = SegmentRecords(target)

    def take(
        self,
        segment: UUID,
        records: Sequence[Record],
        space: bytearray,
        ranges: Sequence[Range] = (),
        *,
        takes_losses: bool = False,
    ) -> None:
        """Append what is named of a segment whose address space is `space`, in records and outside
        of them: all of it, or nothing where a part is not whole. With `takes_losses`, the damaged
        blocks of records are taken too, and still fail their checksums.
        """
        theirs = SegmentRecords(segment)
        for position, length in records:
            if not takes_losses and not verifies(theirs, space, position, length):
                raise ShardCorrupt("A record to be merged failed verification.", position=position)
        if any(start + length > len(space) for start, length in ranges):
            raise ShardCorrupt("A range to be merged extends past its segment.", segment=segment)
        view = memoryview(space)
        for position, length in sorted(records):
            body = position + RECORD_HEADER
            place = self._pad()
            header, table, lost = sign(theirs, self._records, view, (position, length), place)
            for piece in (header, view[body : body + length], table):
                self.content += piece
            self.lost += lost
            self.note(segment, position, place, length)
        self._take_ranges(segment, ranges, view)

    def _take_ranges(self, segment: UUID, ranges: Sequence[Range], view: memoryview) -> None:
        """Ranges that overlap, as those of copied parts may, stay together."""
        taken = shift = 0  # up to where, and how far what was taken last has moved
        for start, length in sorted(ranges):
            if start >= taken:
                self._pad()
                taken, shift = start, len(self.content) - start
            if start + length > taken:
                self.content += view[taken : start + length]
                taken = start + length
            self.note(segment, start, start + shift, length)

    def note(self, segment: UUID, before: int, after: int, length: int) -> None:
        """Record where a record or a range has moved."""
        self.moved.segments.append(segment)
        self.moved.before.append(before)
        self.moved.after.append(after)
        self.moved.lengths.append(length)

    def _pad(self) -> int:
        place = aligned(len(self.content))
        self.content += bytes(place - len(self.content))
        return place


def sign(
    old: SegmentRecords, new: SegmentRecords, space: memoryview, record: Record, place: int
) -> tuple[bytes, bytes, list[tuple[int, int]]]:
    """A record's header and table for a new place, and the ranges there that fail verification.

    A damaged block misses its new checksum by the same bits as its old one.
    """
    position, length = record
    body = position + RECORD_HEADER
    payload, stored = (
        space[body : body + length],
        space[body + length : position + record_length(length)],
    )
    header = new.header(bytes(space[position:body][_VERSION_ID]), length, place)
    table, computed = new.table([payload], place), old.table([payload], position)
    if computed == stored:
        return header, table, []
    start = place + RECORD_HEADER
    lost = [
        (start + at, start + min(at + BLOCK, length))
        for n, at in enumerate(range(0, length, BLOCK))
        if computed[4 * n : 4 * n + 4] != stored[4 * n : 4 * n + 4]
    ]
    return header, bytes(a ^ b ^ c for a, b, c in zip(table, computed, stored, strict=True)), lost


def gathered_size(sources: Sequence[Copies]) -> int:
    """Upper bound of the address space they will need."""
    return sum(aligned(record_length(length)) for each in sources for _, length in each.records)
