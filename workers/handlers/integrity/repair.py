"""Puts lost shards of a segment back, on other drives where that is possible.

Owed for a segment by a read that met damage, by a write that fell short, and by the health loop
for every segment of a drive that is gone, the least redundant first.

A shard is written before any row names it, under an intent that `collect` would clean up after;
the row changes by compare-and-set. What was on the old drive is retired, never overwritten.

A shard that lies in its drive's trash while the row names it there is taken out before it is called
missing, and counts once it has been read through. One that lies whole on a drive it was retired
from is named again (`adoption`) before anything is written.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any
from uuid import UUID

from objects.maintenance import rewrite
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import NotEnoughShards, StoreError
from objstore_core.base.failpoints import declare
from objstore_core.base.wording import counted
from objstore_core.jobs.catalogue import REPAIR
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster import placement
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.formats.shard_file import ShardHeader
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import copies, layouts, rebuild, returning
from storage_nodes.maintenance.copies import Copies
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.salvage import losses
from storage_nodes.salvage.assessment import Assessment
from workers.handlers.segments import compact
from workers.helpers import kept_files, salvaging
from workers.helpers.adoption import adopt_any, is_whole, layout_of, spread
from workers.helpers.storage import Storage, run, storage
from workers.runtime import repair_pacing
from workers.runtime.context import Context
from workers.runtime.registry import handles

# How long until a segment is looked at again that could not be made whole now.
AGAIN_AFTER_S = 15.0
# It is not what was read, and is read anew.
CHANGED = "the segment was modified concurrently"
CHANGED_AFTER_S = 1.0
UNREADABLE = "a record is unreadable in every copy of the segment"

CLAIMED = declare("repair.claimed", point="C14", doc="a lost shard is known, nothing written")
COPIED = declare(
    "repair.copied", point="C14", doc="the shard is published, the row still names none"
)
SWAPPED = declare("repair.swapped", point="C14", doc="the row names the new shard")


@dataclass(frozen=True, slots=True)
class Health:
    """Which shards of a segment are in order, which are not, and which could not be asked."""

    good: frozenset[int]
    broken: dict[int, str]
    unknown: frozenset[int]
    trashed: frozenset[int]  # the broken ones that lie in trash


@dataclass(frozen=True, slots=True)
class Restored:
    """What came of an attempt."""

    indexes: list[int]  # shards that are there now
    others: dict[int, str]  # found bad on the way


class LacksRecords(Exception):
    """The new copies would lack records that verify in no copy. Nothing was written."""


class _BeyondRedundancy(NotYet):
    """The other shards do not suffice to restore one."""


@handles(REPAIR)
def repair(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Make one segment whole."""
    row = layouts.segment(UUID(subject))
    if row is None or row.state not in ("sealed", "stored"):
        return
    yield from repair_pacing.let_urgent_pass(context.job_id, cursor)
    yield from _mend(row, storage(), context)


def _mend(row: SegmentRow, here: Storage, context: Context) -> Iterator[Step]:
    began = clock.monotonic()
    shards, doubtful = layout_of(row, here), _doubtful(row)
    health = run(examine(shards, here, doubtful))
    if health.trashed:
        _take_back(row, health.trashed, here)
        yield Step(done=0, total=len(health.broken))
        doubtful = _doubtful(row)
        health = run(examine(shards, here, doubtful))
    for index in health.good & doubtful.keys():
        layouts.mended(row, index, row.drives[index])
    total = len(health.broken)
    if total:
        CLAIMED.hit()
        context.check()
    if adopt_any(row, health.broken, here):
        yield Step(done=1, total=total)
        yield from repair(str(row.id), None, context)  # fewer are broken now
        return
    is_suspect = row.lost_ranges or context.detail.get("examine")
    if is_suspect and _salvage(row, health, here, context):
        return
    try:
        yield from _restore_broken(row, shards, health, here, context)
    except NotYet as waiting:
        is_short = len(health.good) < row.rules.needed or isinstance(waiting, _BeyondRedundancy)
        if is_suspect or not is_short or not _salvage(row, health, here, context):
            raise
        return
    if not total and spread(row, here):
        yield Step(done=1)
        yield from repair(str(row.id), None, context)
    else:
        # A rebalance passes over degraded segments, and repair takes whichever drives there are.
        layouts.queue_spread(row)
    if total:
        spare = len(health.good) - (shards.policy.needed if isinstance(shards, CodedLayout) else 1)
        yield from repair_pacing.rest(
            clock.monotonic() - began, spare, Step(done=total, total=total)
        )


def _restore_broken(
    row: SegmentRow, shards: CodedLayout | Copies, health: Health, here: Storage, context: Context
) -> Iterator[Step]:
    total = len(health.broken)
    targets = _targets(row, health.broken, here)
    if targets:
        yield Step(done=0, total=total)
        try:
            restored = _restore(row, shards, targets, here)
        except NotEnoughShards as why:
            # Nothing was changed; what is lost may come back, with its drive or its node.
            raise _BeyondRedundancy(why.message, after_s=AGAIN_AFTER_S) from why
        for index, state in restored.others.items():
            layouts.noticed(row, index, state)
        COPIED.hit()
        context.check()
        for done, index in enumerate(restored.indexes, start=1):
            _settle(row, index, targets[index])
            yield Step(done=done, total=total)
        SWAPPED.hit()
        if len(restored.indexes) < len(targets):
            raise _BeyondRedundancy(UNREADABLE, after_s=AGAIN_AFTER_S)
    if health.unknown:
        silent = f"{counted(len(health.unknown), 'shard')} unreachable"
        raise NotYet(silent, after_s=AGAIN_AFTER_S)
    if len(targets) < total:
        waiting = health.broken.keys() - targets.keys()
        raise NotYet(_waiting_text(row, waiting, here), after_s=AGAIN_AFTER_S)


def _waiting_text(row: SegmentRow, indexes: Collection[int], here: Storage) -> str:
    text = f"{counted(len(indexes), 'shard')} waiting for a drive"
    if paths := kept_files.describe(row, indexes, here):
        text += f", or for {paths} to be quarantined (see the worker's log)"
    return text


def _salvage(row: SegmentRow, health: Health, here: Storage, context: Context) -> bool:
    """Record what is lost, and restore the redundancy of the rest. False if that is undecided."""
    away = health.unknown | {at for at, drive in enumerate(row.drives) if drive in here.away()}
    if len(row.drives) - len(away) < row.rules.needed:
        return False
    if (found := salvaging.examine(row, here)) is None:
        return False
    if found.bounds:
        _restore_around_losses(row, found, here)
    elif found.intact:
        _heal(row, here, context)
        layouts.queue_spread(row)
    return True


def _heal(row: SegmentRow, here: Storage, context: Context) -> None:
    """No named byte is lost. If the shards cannot be restored, the data moves to a new segment."""
    shards = layout_of(row, here)
    health = run(examine(shards, here, {}, thoroughly=True))
    for index in health.broken.keys() - layouts.known_damage(row).keys():
        layouts.noticed(row, index, health.broken[index])
    try:
        list(_restore_broken(row, shards, health, here, context))
    except _BeyondRedundancy:
        if not compact.rewrite_damaged(row, row.policy, here, context):
            raise


def _restore_around_losses(row: SegmentRow, found: Assessment, here: Storage) -> None:
    """A shard counts as repaired once all its remaining damage is on record as lost."""
    files, writable = found.files, {drive.id for drive in here.writable()}
    is_hopeless = len(files.readers) < row.rules.needed or files.is_drive_failing
    if is_hopeless or losses.has_intact_predecessor(row) or not rewrite.is_accounted(row.id):
        raise NotYet(
            f"{NotEnoughShards.says} See `objstore durability lost`.",
            after_s=salvaging.retry_s(row),
        )
    waiting: list[int] = []
    for index, own in enumerate(row.drives):
        if index in files.away and not here.is_lost(own):
            waiting.append(index)
            continue
        image, is_better = salvaging.best_file(row, index, found, here)
        if not is_better or len(row.drives) == 1:
            layouts.mended(row, index, own)
            continue
        stays = own in writable and kept_files.release_name(row, index, own, here)
        drive = own if stays else _targets(row, [index], here).get(index)
        may_replace = losses.may_replace_files(row.id, found, config().jobs.trash_s)
        if drive is None or (index in files.bad_sectors and not may_replace):
            waiting.append(index)
            continue
        salvaging.publish(found, index, image, here.stores[drive])
        _settle(row, index, drive)
        if drive != own:
            raise NotYet(CHANGED, after_s=CHANGED_AFTER_S)
    if waiting:
        raise NotYet(_waiting_text(row, waiting, here), after_s=salvaging.retry_s(row))


def _doubtful(row: SegmentRow) -> dict[int, str]:
    """Shards that are to be read through: index -> what they are if they do not verify.

    Those on record as damaged; copies of which nobody has confirmed that they hold everything,
    because their gateway was killed.
    """
    short = {at: "missing" for at, length in enumerate(row.confirmed or ()) if length < row.size}
    return short | layouts.known_damage(row)


async def examine(
    shards: CodedLayout | Copies,
    here: Storage,
    known: Mapping[int, str],
    *,
    thoroughly: bool = False,
) -> Health:
    """Ask every drive for its shard. Those `known` to be bad are read through, the others only
    looked for, unless asked to be thorough.
    """
    stores = here.stores
    good: set[int] = set()
    broken: dict[int, str] = {}
    unknown: set[int] = set()
    trashed: set[int] = set()
    for index, drive in enumerate(shards.drives):
        if drive == 0 or here.is_lost(drive):
            broken[index] = "missing"
            continue
        try:
            found = await stores[drive].stat(_name(shards, index))
            if found is None or found.trashed:
                broken[index] = "missing"
                if found is not None:
                    trashed.add(index)
            elif (thoroughly or index in known) and not await is_whole(
                shards, index, stores[drive]
            ):
                broken[index] = known.get(index, "corrupt")
            else:
                good.add(index)
        except StoreError, OSError, KeyError:
            unknown.add(index)
    return Health(frozenset(good), broken, frozenset(unknown), frozenset(trashed))


def _take_back(row: SegmentRow, trashed: Collection[int], here: Storage) -> None:
    """Take these shards out of trash, as long as the row names them where they are.

    One that its drive does not give back now is still there afterwards, and missing like any other.
    """
    named = [index for index in trashed if returning.begin(row, index)]
    run(returning.take_out(row, named, here.stores))
    still_named = [index for index in named if returning.end(row, index)]
    if len(still_named) < len(trashed):
        raise NotYet(CHANGED, after_s=CHANGED_AFTER_S)


def _targets(row: SegmentRow, broken: Collection[int], here: Storage) -> dict[int, int]:
    """Where each broken shard goes: another drive, or its own again when there is no other.

    What a crash would leave on another drive is owed to collect from here on; a drive that is still
    to be cleared of the same shard is passed over.
    """
    candidates = here.writable()
    # A broken shard's own drive is passed over, but takes no place in its zone.
    lost = {row.drives[index] for index in broken}
    kept = set(row.drives) - lost
    others = [drive for drive in candidates if drive.id not in row.drives]
    # Full and draining drives still count towards their zones.
    others += [drive for drive in here.drives.values() if drive.id in kept]
    count = len(broken) + len(row.drives)
    fresh = iter(placement.replace(others, row.rules, row.id, keep=kept, count=count))
    takes_writes = {drive.id for drive in candidates}
    targets = {}
    for index in sorted(broken):
        free = (drive for drive in fresh if kept_files.release_name(row, index, drive, here))
        drive = next((d for d in free if layouts.begin_shard(row, index, d)), row.drives[index])
        if drive in takes_writes and kept_files.release_name(row, index, drive, here):
            targets[index] = drive
    return targets


def _restore(
    row: SegmentRow, shards: CodedLayout | Copies, targets: Mapping[int, int], here: Storage
) -> Restored:
    """An incomplete copy is recorded before it exists, because it looks complete afterwards."""
    try:
        return run(restore(shards, targets, here, may_lack_records=False))
    except LacksRecords:
        losses.note_filling(row.id)
        return run(restore(shards, targets, here))


async def restore(
    shards: CodedLayout | Copies,
    targets: Mapping[int, int],
    here: Storage,
    *,
    may_lack_records: bool = True,
) -> Restored:
    """Write the shards. A damaged one keeps its name until its whole and durable successor takes
    that over.
    """
    stores = here.stores
    in_the_way = {
        index
        for index, drive in targets.items()
        if await stores[drive].stat(_name(shards, index)) is not None
    }
    if isinstance(shards, CodedLayout):
        others = await rebuild.restore(shards, targets, stores, in_the_way=in_the_way)
        return Restored(list(targets), others)
    return await _restore_copies(shards, targets, in_the_way, here, may_lack_records)


async def _restore_copies(
    shards: Copies,
    targets: Mapping[int, int],
    in_the_way: Collection[int],
    here: Storage,
    may_lack_records: bool,
) -> Restored:
    """Write the copies.

    While a record verifies nowhere, a copy is made with all the others, a segment has thousands, if
    the one it replaces can never come back. Any other may have that record when it does.
    """
    stores = here.stores
    space = await copies.read(shards, stores, takes_losses=True)
    if space.lost:
        targets = {
            index: drive
            for index, drive in targets.items()
            if await _is_lost_for_good(shards, index, here)
        }
        if targets and not may_lack_records:
            raise LacksRecords
        lost = set(space.lost)
        shards = replace(shards, records=[one for one in shards.records if one not in lost])
    for index, drive in targets.items():
        header = ShardHeader.of_copy(here.cluster, _name(shards, index), len(shards.drives))
        await rebuild.restore_copy(
            shards, space.content, header, stores[drive], is_in_the_way=index in in_the_way
        )
    others = dict.fromkeys(space.damaged - targets.keys(), "corrupt")
    return Restored(list(targets), others)


async def _is_lost_for_good(shards: Copies, index: int, here: Storage) -> bool:
    """Whether nobody will ever read this copy again: a drive that is gone may come back."""
    drive = shards.drives[index]
    if drive == 0 or here.is_removed(drive):
        return True
    try:
        return await here.stores[drive].stat(_name(shards, index)) is None
    except StoreError, OSError, KeyError:
        return False


def _settle(row: SegmentRow, index: int, drive: int) -> None:
    """The row follows; if it has changed meanwhile, everything is looked at anew."""
    old = row.drives[index]
    done = (
        layouts.mended(row, index, drive)
        if drive == old
        else layouts.swap_shard(row, index, old=old, new=drive, grace_s=config().jobs.grace_s)
    )
    if not done:
        raise NotYet(CHANGED, after_s=CHANGED_AFTER_S)


def _name(shards: CodedLayout | Copies, index: int) -> ShardName:
    return ShardName(shards.segment, shards.epoch, index)
