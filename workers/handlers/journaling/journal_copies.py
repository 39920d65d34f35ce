"""Copies journal files until they are spread over as many zones, hosts and drives as possible.

Copies are only added. Surplus ones go when a later snapshot makes their file needless.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from objstore_core.jobs.journal_placement import Placement
from storage_nodes.cluster import placement
from storage_nodes.cluster.placement import Candidate, Spread
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files
from storage_nodes.journal.files import COPIES
from storage_nodes.journal.queries import State
from workers.helpers.storage import Storage


class Spreader:
    """For one pass over the files. A drive that fails to take a copy is not asked again in it.

    Copies on `leaving` drives are read, but not counted.
    """

    def __init__(self, here: Storage, leaving: Collection[int] = ()) -> None:
        self._here = here
        self._leaving = leaving
        self._failed: set[int] = set()
        # Full drives take changes into their reserve, but a snapshot only if it must leave a drive.
        takers = [one for one in here.for_journal() if one.id not in leaving]
        self._takers = {"jrn": takers, "snap": takers if leaving else list(here.writable())}
        self._best = {kind: self._best_spread(able) for kind, able in self._takers.items()}

    def is_spread(self, kind: str, held: Collection[int]) -> bool:
        """Whether copies on these drives are spread as well as the writable drives allow."""
        return self._spread_of(held).covers(self._best[kind])

    async def spread(self, name: JournalName, held: Collection[int]) -> set[int]:
        """Add copies where they help. Returns the holders, without those found to be corrupt."""
        holders, corrupt = set(held), set[int]()
        while holders and (target := self._next_target(name.kind, holders, corrupt)) is not None:
            is_copied, bad = await files.copy(self._here.stores, name, holders, target)
            holders -= bad
            corrupt |= bad
            if is_copied:
                holders.add(target)
            elif holders:
                self._failed.add(target)
        return holders

    def _next_target(self, kind: str, held: set[int], corrupt: set[int]) -> int | None:
        """A drive in a new zone if zones are lacking, else on a new host, else any other."""
        have, best, kept = self._spread_of(held), self._best[kind], self._counted(held)
        unusable = held | corrupt | self._failed
        free = [one for one in self._takers[kind] if one.id not in unusable]
        zones, hosts = {one.zone for one in kept}, {one.machine for one in kept}
        for is_lacking, useful in (
            (have.zones < best.zones, [one for one in free if one.zone not in zones]),
            (have.hosts < best.hosts, [one for one in free if one.machine not in hosts]),
            (have.drives < best.drives, free),
        ):
            if is_lacking and useful:
                prompt = self._here.avoided.filter(useful, 1)
                return placement.place_stably(prompt, COPIES, self._here.cluster, kept)[0]
        return None

    def _counted(self, held: Collection[int]) -> list[Candidate]:
        here = self._here
        staying = [one for one in held if one not in self._leaving and not here.is_lost(one)]
        return [here.drives[one] for one in staying if one in here.drives]

    def _spread_of(self, held: Collection[int]) -> Spread:
        return Spread.of(self._counted(held))

    def _best_spread(self, able: list[Candidate]) -> Spread:
        chosen = placement.place_stably(able, COPIES, self._here.cluster)
        return Spread.of([one for one in able if one.id in chosen])


def placements(known: State, found: Mapping[JournalName, set[int]]) -> dict[Placement, int]:
    """The placements of the files that a rebuild needs, each with its last file number.

    If one of those files has no copy, the result has a placement without drives.
    """
    first = known.snapshot or 0
    needed = {name: held for name, held in found.items() if name.number >= first and held}
    result = {
        Placement(name.kind, frozenset(held)): name.number for name, held in sorted(needed.items())
    }
    has_snapshot = any(name.kind == "snap" and name.number == first for name in needed)
    numbers = {name.number for name in needed if name.kind == "jrn" and name.number <= known.number}
    if not has_snapshot or len(numbers) < known.segments:
        result[Placement("jrn", frozenset())] = known.number
    return result
