"""Decides which shard of a segment should move to which drive. Pure.

A segment's drives are treated as a set, and a shard moves only for a reason: it is in the wrong
group, its zone or node holds too much of the segment, or a drive is far from its fair share.
"""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from storage_nodes.cluster import placement
from storage_nodes.cluster.placement import Candidate, free_fraction, in_group, weighted_capacity
from storage_nodes.cluster.tolerance import losses_survived
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.policy import StoragePolicy

# A drive within this fraction of its fair share is left alone.
THRESHOLD = 0.1


@dataclass(frozen=True)
class Move:
    """Shard `index` goes to `drive`."""

    index: int
    drive: int
    reason: str


@dataclass
class Load:
    """The bytes that a drive holds and should hold, and whether it began too far from that."""

    held: int
    share: float
    is_skewed: bool

    def ratio(self, added: float = 0) -> float:
        return (self.held + added) / self.share


def loads(drives: Sequence[Candidate], held: Mapping[int, tuple[int, float]]) -> dict[int, Load]:
    """`held` has, by drive, the sum of its shards' sizes and the sum of their squares."""
    result = {}
    for group in {drive.group for drive in drives}:
        members = [drive for drive in drives if drive.group == group]
        capacity = sum(map(weighted_capacity, members))
        sums = [held.get(drive.id, (0, 0.0)) for drive in members]
        total, squares = map(sum, zip(*sums, strict=True))
        for drive, (size, _) in zip(members, sums, strict=True):
            part = weighted_capacity(drive) / capacity
            share = max(1.0, total * part)
            # With few segments, random placement alone deviates by more than the threshold.
            tolerated = max(1.0, THRESHOLD * share, 2 * math.sqrt(squares * part))
            result[drive.id] = Load(size, share, abs(size - share) > tolerated)
    return result


@dataclass
class Planner:
    """Plans one move at a time."""

    drives: Mapping[int, Candidate]
    writable: Sequence[Candidate]
    loads: dict[int, Load] = field(default_factory=dict)

    def evacuate(self, row: SegmentRow, index: int, reason: str) -> Move | None:
        """The move of this shard to the best other drive, if there is any."""
        keep = set(row.drives) - {row.drives[index]}
        candidates = [self.drives[drive] for drive in keep if drive in self.drives]
        candidates += [drive for drive in self.writable if drive.id not in row.drives]
        chosen = placement.replace(candidates, row.rules, row.id, keep=keep, count=1)
        return Move(index, chosen[0], reason) if chosen else None

    def next_move(self, row: SegmentRow) -> Move | None:
        """The most useful move for a segment whose drives are all known."""
        held = [self.drives[drive] for drive in row.drives]
        for index, drive in enumerate(held):
            if drive.group != row.rules.group:
                return self.evacuate(row, index, "group")
        return self._spread(row, held) or self._balance(row, held)

    def moved(self, row: SegmentRow, move: Move) -> None:
        """Account for a move that was made."""
        for drive, sign in ((row.drives[move.index], -1), (move.drive, 1)):
            if drive in self.loads:
                self.loads[drive].held += sign * row.shard_bytes

    def _spread(self, row: SegmentRow, held: list[Candidate]) -> Move | None:
        rules = row.rules
        excess = _excess(held, rules)
        if not any(excess):
            return None
        tried = set()
        for index in self._fullest_first(row):
            if held[index].node in tried:
                continue
            tried.add(held[index].node)
            move = self.evacuate(row, index, "spread")
            if move and _excess(_with(held, index, self.drives[move.drive]), rules) < excess:
                return move
        return None

    def _balance(self, row: SegmentRow, held: list[Candidate]) -> Move | None:
        if not any(load.is_skewed for load in self.loads.values()):
            return None
        size, rules = row.shard_bytes, row.rules
        targets = [
            (self.loads[drive.id], drive)
            for drive in in_group(self.writable, rules)
            if drive.id in self.loads and drive.id not in row.drives
        ]
        sources = [at for at in self._fullest_first(row) if row.drives[at] in self.loads]
        for load, target in sorted(targets, key=lambda each: each[0].ratio()):
            if load.ratio(size / 2) > 1:
                continue
            for index in sources:
                source = self.loads[row.drives[index]]
                if (
                    (load.is_skewed or (source.is_skewed and source.ratio() > 1))
                    and load.ratio(size) <= source.ratio(-size)
                    # Something other than shards may fill the target.
                    and free_fraction(target) > min(0.1, free_fraction(held[index]) / 2)
                    and _is_as_safe(_with(held, index, target), held, rules)
                ):
                    return Move(index, target.id, "balance")
        return None

    def _fullest_first(self, row: SegmentRow) -> list[int]:
        ratios = [self.loads[one].ratio() if one in self.loads else math.inf for one in row.drives]
        return sorted(range(len(ratios)), key=lambda index: -ratios[index])


def _with(held: list[Candidate], index: int, drive: Candidate) -> list[Candidate]:
    return [*held[:index], drive, *held[index + 1 :]]


def _domains(held: list[Candidate]) -> list[Counter[Any]]:
    return [Counter(getattr(drive, name) for drive in held) for name in ("zone", "machine", "node")]


def _excess(held: list[Candidate], rules: StoragePolicy) -> list[int]:
    """The shards beyond what one zone should hold, then the same for hosts and nodes."""
    cap = rules.zone_cap
    return [sum(max(0, count - cap) for count in domain.values()) for domain in _domains(held)]


def _is_as_safe(new: list[Candidate], old: list[Candidate], rules: StoragePolicy) -> bool:
    disks = Counter(map(placement.disk_of, new)), Counter(map(placement.disk_of, old))
    return _excess(new, rules) <= _excess(old, rules) and all(
        losses_survived(after, rules.parity) >= losses_survived(before, rules.parity)
        for after, before in (*zip(_domains(new), _domains(old), strict=True), disks)
    )
