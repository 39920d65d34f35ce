"""Shards on drives that their segment's row does not name: made part of it again.

A repair that was stopped leaves what it had written. A host that was away for long comes back with
what has been replaced meanwhile. Either is on record as retired, and on its way to the trash.

Here: taking such a file into use. Not here: which shards are broken (`repair`), when retired files
go (`collect`).

Promise: a file is named only after every block of it has been read and verified.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from storage_nodes.cluster.placement import in_group
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts, rebuild, retired
from storage_nodes.maintenance.copies import Copies
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.stores.base import ShardStore
from workers.helpers.named import copies_of
from workers.helpers.storage import Storage, run


def layout_of(row: SegmentRow, here: Storage) -> CodedLayout | Copies:
    """The layout of the row, as whoever reads or restores it wants it described.

    Copies reach to the segment's end, also behind what is named now: an object that is being copied
    at this moment may name a record there again.
    """
    if row.layout != "coded":
        named = copies_of(row)
        return replace(named, size=max(named.size, row.size))
    return row.coded_layout(here.cluster)


async def is_whole(shards: CodedLayout | Copies, index: int, store: ShardStore) -> bool:
    """Does the shard verify on that drive, every block of it?"""
    if isinstance(shards, CodedLayout):
        return await rebuild.is_whole(shards, index, store)
    name = ShardName(shards.segment, shards.epoch, index)
    return await rebuild.copy_is_whole(shards, name, store)


def adopt_any(row: SegmentRow, broken: Collection[int], here: Storage) -> bool:
    """Take the first of these shards into use that lies whole on a drive it was retired from.

    In a zone that has enough of the segment, or on a drive that takes nothing new, only when the
    segment cannot be read without.
    """
    is_needed = len(row.drives) - len(broken) < row.rules.needed
    zones = _zones(row, here, except_for=broken)
    elsewhere = retired.shards_of(row)
    return any(
        (is_needed or zones.have_room_at(drive)) and _adopt(row, index, drive, here)
        for index in sorted(broken)
        for drive in elsewhere.get(index, ())
    )


def would_spread(row: SegmentRow, index: int, drive: int, here: Storage) -> bool:
    """Should the shard lie on `drive` again, from which it was retired?

    While a host is away, others may get more of a segment than it can do without.
    """
    zones = _zones(row, here)
    return zones.are_too_many_at(row.drives[index]) and zones.have_room_at(drive)


def spread(row: SegmentRow, here: Storage) -> bool:
    """Let one shard lie where it should again; false when there is none."""
    return any(
        would_spread(row, index, drive, here) and _adopt(row, index, drive, here)
        for index, drives in retired.shards_of(row).items()
        for drive in drives
    )


@dataclass(frozen=True, slots=True)
class _Zones:
    """How many shards of a segment each zone holds."""

    of: Mapping[int, object]  # of the drives that take writes
    shards: Counter[object]
    unknown: int  # shards on other drives: they may all lie in the zone that is asked about
    cap: int

    def have_room_at(self, drive: int) -> bool:
        return drive in self.of and self.shards[self.of[drive]] + self.unknown < self.cap

    def are_too_many_at(self, drive: int) -> bool:
        return drive in self.of and self.shards[self.of[drive]] > self.cap


def _zones(row: SegmentRow, here: Storage, *, except_for: Collection[int] = ()) -> _Zones:
    zones = {drive.id: drive.zone for drive in in_group(here.writable(), row.rules)}
    drives = [drive for index, drive in enumerate(row.drives) if index not in except_for]
    return _Zones(
        of=zones,
        shards=Counter(zones[drive] for drive in drives if drive in zones),
        unknown=sum(drive not in zones for drive in drives),
        cap=row.rules.zone_cap,
    )


def _adopt(row: SegmentRow, index: int, drive: int, here: Storage) -> bool:
    """Name the file of that shard on `drive`, if it is there and whole."""
    name, store = ShardName(row.id, row.epoch, index), here.stores.get(drive)
    if store is None:
        return False
    try:
        found = run(store.stat(name))
        if found is None or not layouts.begin_shard(row, index, drive):
            return False
        if found.trashed:
            run(store.restore(name))
        if run(is_whole(layout_of(row, here), index, store)):
            grace_s = config().jobs.grace_s
            return layouts.swap_shard(row, index, old=row.drives[index], new=drive, grace_s=grace_s)
    except StoreError, OSError:
        return False  # the intent runs out, and the file goes
    retired.disown(row, index, drive)
    return False
