"""Chooses which of the files that the drives have a segment's row should name."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from uuid import UUID

from storage_nodes.journal.rebuild.directories import FoundShard
from storage_nodes.policy import policy

# Of one segment: layout epoch -> index -> drive -> the file.
Layouts = dict[int, dict[int, dict[int, FoundShard]]]
# Whether a drive's copy of a pack ends before a record; None if it cannot be read.
LacksRecord = Callable[[int, FoundShard], bool | None]


@dataclass(slots=True)
class Segment:
    """A row, as it is changed here."""

    id: UUID
    policy: str
    layout: str
    state: str
    epoch: int
    drives: list[int]
    size: int
    cell_size: int | None
    confirmed: list[int] | None
    stored_size: int | None = None

    @property
    def short(self) -> set[int]:
        """Copies that may end before the segment does, as nobody has confirmed the rest."""
        return {at for at, length in enumerate(self.confirmed or ()) if length < self.size}

    @property
    def needed(self) -> int:
        return policy(self.policy).needed if self.layout == "coded" else 1

    def names(self, drive: int, shard: FoundShard) -> bool:
        """Whether the row names this file."""
        name = shard.name
        return name.epoch == self.epoch and (name.index, drive) in enumerate(self.drives)


def files(found: Layouts) -> Iterator[tuple[int, FoundShard]]:
    """Each file with its drive, in a fixed order."""
    for _, indexes in sorted(found.items()):
        for _, holders in sorted(indexes.items()):
            yield from sorted(holders.items())


def complete_layouts(segment: Segment, found: Layouts) -> list[int]:
    """Epochs of other coded layouts of which enough shards are here."""
    complete = []
    for epoch, indexes in found.items():
        shards = [shard for holders in indexes.values() for shard in holders.values()]
        if epoch != segment.epoch and all(shard.layout == "coded" for shard in shards):
            sizes = {
                (s.needed, s.parity, s.cell_size, s.segment_size, s.stored_size) for s in shards
            }
            if len(sizes) == 1 and len(indexes) >= shards[0].needed:
                complete.append(epoch)
    return sorted(complete)


def take_coded_layout(segment: Segment, found: Layouts, reach: int) -> bool:
    """Take the newest complete layout that has the first `reach` bytes, if there is one."""
    for epoch in reversed(complete_layouts(segment, found)):
        indexes = found[epoch]
        one = next(iter(next(iter(indexes.values())).values()))
        width = one.needed + one.parity
        if policy(segment.policy).width != width or one.segment_size < reach:
            continue
        segment.drives = [min(indexes.get(index, [0])) for index in range(width)]
        segment.layout, segment.state, segment.epoch = "coded", "stored", epoch
        segment.size, segment.cell_size = one.segment_size, one.cell_size
        segment.confirmed, segment.stored_size = None, one.stored_size
        return True
    return False


def take_staged_copies(segment: Segment, found: Layouts) -> bool:
    """Go back to the copies that the segment had before it was encoded, if there are any."""
    for epoch, indexes in sorted(found.items(), reverse=True):
        if any(one.layout == "coded" for held in indexes.values() for one in held.values()):
            continue
        width = max(policy(segment.policy).staged().width, max(indexes) + 1)
        segment.drives = [min(indexes.get(index, [0])) for index in range(width)]
        segment.layout, segment.state, segment.epoch = "replicated", "sealed", epoch
        segment.cell_size = segment.confirmed = segment.stored_size = None
        return True
    return False


def take_copies_with_record(segment: Segment, found: Layouts, lacks: LacksRecord) -> bool:
    """Take a pack's copies that have the record, if there are any."""
    for epoch in sorted(found, reverse=True):
        whole = {
            drive: shard.name.index
            for drive, shard in _copies(found, epoch)
            if lacks(drive, shard) is False
        }
        if whole:
            _take_copies(segment, epoch, whole)
            return True
    return False


def take_unreadable_copy(segment: Segment, found: Layouts, lacks: LacksRecord) -> bool:
    """Take a copy that gives a read error, so that a repair finds out whether it has the record.

    It never replaces the last copy that can be read.
    """
    copies = _copies(found, segment.epoch)
    named = {shard.name.index for drive, shard in copies if segment.names(drive, shard)}
    for drive, shard in copies:
        can_be_taken = drive not in segment.drives and named - {shard.name.index}
        if can_be_taken and lacks(drive, shard) is None:
            _take_copies(segment, segment.epoch, {drive: shard.name.index})
            return True
    return False


def _copies(found: Layouts, epoch: int) -> list[tuple[int, FoundShard]]:
    return [
        (drive, one)
        for drive, one in files(found)
        if one.name.epoch == epoch and one.layout != "coded"
    ]


def _take_copies(segment: Segment, epoch: int, index_by_drive: dict[int, int]) -> None:
    former = enumerate(segment.drives if epoch == segment.epoch else ())
    chosen = {index: drive for index, drive in former if drive not in index_by_drive}
    chosen |= {index: drive for drive, index in index_by_drive.items()}
    width = max(len(segment.drives), max(chosen) + 1)
    segment.drives = [chosen.get(index, 0) for index in range(width)]
    segment.state, segment.epoch, segment.confirmed = "sealed", epoch, None
