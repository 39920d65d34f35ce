"""Turns sealed pack segments into coded ones; several small ones become one.

One attempt: read the copies, each record from the first that verifies; write k + m shards under an
epoch nobody else has; read them back; swap by compare-and-set. Until the swap nobody reads the new
files, after it nobody needs the old. A second attempt, beside or after a lost one, costs only time.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from objects.maintenance import rewrite
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import NotEnoughShards
from objstore_core.base.failpoints import declare
from objstore_core.base.names import new_id
from objstore_core.jobs.catalogue import ENCODE, REPAIR
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster import compression
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.maintenance import copies, encoder, layouts
from storage_nodes.maintenance.copies import Copies, Record, Space
from storage_nodes.maintenance.gather import Gathering, gathered_size
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.policy import StoragePolicy, policy
from storage_nodes.stores.base import Purpose
from workers.handlers.segments import compact
from workers.helpers import salvaging, targets
from workers.helpers.named import copies_of
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context
from workers.runtime.registry import handles

# How long the wait for drives is between two looks.
DRIVES_AFTER_S = 15.0
# How long until copies are looked at again of which too few could be read.
COPIES_AFTER_S = 60.0
# The oldest of several small segments gathers the others; they stand back for so long.
GATHERER_HAS_S = 120.0
STAND_BACK_S = 5.0
# An attempt was in vain because the segment is not what was read; the next reads it anew.
CHANGED = "the segment was modified concurrently"
CHANGED_AFTER_S = 1.0
MOST_SOURCES = 64
# Encoding frees more space than it takes, so it may use part of the reserve.
_PURPOSE: Purpose = "moved"
UNREADABLE = "a record is unreadable in every copy of the segment"

CLAIMED = declare("encode.claimed", point="C12", doc="the job is claimed, nothing written")
VERIFIED = declare("encode.verified", point="C12", doc="every shard verified, layout not swapped")
SWAPPED = declare("encode.swapped", point="C12", doc="layout swapped, the job not finished")


@handles(ENCODE)
def encode(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Code one segment, alone or together with other small ones."""
    row = layouts.segment(UUID(subject))
    if row is None or row.state != "sealed" or row.layout != "replicated":
        return
    wanted = policy(row.policy)
    if wanted.layout != "coded":
        return
    CLAIMED.hit()
    here = storage()
    if row.lost_ranges:
        _drives(row.id, wanted, here)
        if not compact.rewrite_damaged(row, row.policy, here, context):
            raise NotYet(UNREADABLE, after_s=salvaging.retry_s(row))
        return
    sources = _with_neighbours(row)
    if not all(rewrite.is_accounted(one.id) for one in sources):
        raise NotYet("waiting for a check of the metadata", after_s=COPIES_AFTER_S)
    if len(sources) > 1:
        yield from _gather(sources, wanted, here, context)
    else:
        yield from _code(row, wanted, here, context)


def _code(
    row: SegmentRow, wanted: StoragePolicy, here: Storage, context: Context
) -> Iterator[Step]:
    source = copies_of(row)
    if not source.records:
        return  # nobody names it: collect will bury it
    drives = _drives(row.id, wanted, here)
    space = _read(source, here)
    if space is None:
        raise NotYet(UNREADABLE, after_s=COPIES_AFTER_S)
    yield Step(done=1, total=3)
    stored = None
    if compression.is_enabled():
        stored = targets.compressed(row.id, space.content, wanted, len(source.records))
        if stored is None:
            layouts.mark_incompressible(row.id)
    yield from replace_layout(
        row,
        stored or space.content,
        drives,
        here,
        context,
        records=source.records,
        unpacked_size=source.size if stored else 0,
        purpose=_PURPOSE,
    )


def replace_layout(
    row: SegmentRow,
    stored: bytearray,
    drives: Sequence[int],
    here: Storage,
    context: Context,
    *,
    records: Sequence[Record] | None,
    unpacked_size: int,
    purpose: Purpose,
) -> Iterator[Step]:
    """Write, verify and swap in a coded layout. `NotYet` if the segment has changed meanwhile.

    `records` are those that were verified, or None if every byte was. `unpacked_size` is 0 unless
    the stored bytes are compressed.
    """
    epoch = layouts.begin_layout(row, drives)
    if epoch is None:
        raise NotYet(CHANGED, after_s=CHANGED_AFTER_S)
    cell_size = config().coding.cell_size
    layout = CodedLayout(
        cluster=here.cluster,
        segment=row.id,
        epoch=epoch,
        policy=policy(row.policy),
        cell_size=cell_size,
        size=len(stored),
        unpacked_size=unpacked_size,
        drives=drives,
    )
    swapped = False
    try:
        run(encoder.write(layout, stored, here.stores, purpose))
        VERIFIED.hit()
        yield Step(done=2, total=3)
        context.check()
        swapped = rewrite.swap_encoded(
            row,
            epoch=epoch,
            drives=drives,
            cell_size=cell_size,
            size=unpacked_size or len(stored),
            stored_size=len(stored) if unpacked_size else None,
            records=records,
            grace_s=config().jobs.grace_s,
        )
    finally:
        if not swapped:
            layouts.give_back(row.id, epoch)
    if not swapped:
        raise NotYet(CHANGED, after_s=CHANGED_AFTER_S)
    SWAPPED.hit()
    yield Step(done=3, total=3)


def _gather(
    rows: Sequence[SegmentRow], wanted: StoragePolicy, here: Storage, context: Context
) -> Iterator[Step]:
    gathering = Gathering(new_id())
    drives = _drives(gathering.target, wanted, here)
    taken = []
    for done, row in enumerate(rows, start=1):
        source = copies_of(row)
        space = _read(source, here) if source.records else None
        if space is not None:
            gathering.take(source.segment, source.records, space.content)
        elif source.records and row is rows[0]:
            raise NotYet(UNREADABLE, after_s=COPIES_AFTER_S)
        elif source.records:
            continue  # its own job waits for its copies; the others do not
        taken.append(row)
        yield Step(done=done, total=len(rows) + 1)
    if not gathering.content:
        return
    if not targets.move(gathering, taken, drives, wanted, here, context, _PURPOSE):
        raise NotYet(CHANGED, after_s=CHANGED_AFTER_S)
    yield Step(done=len(rows) + 1, total=len(rows) + 1)


def _read(source: Copies, here: Storage) -> Space | None:
    """The address space, or None while one of its records can be read from no copy: what of those
    lies in trash is repair's to bring back.
    """
    try:
        return run(copies.read(source, here.stores))
    except NotEnoughShards:
        enqueue(REPAIR, source.segment, detail={"examine": True})
        return None


def _with_neighbours(row: SegmentRow) -> list[SegmentRow]:
    """The segment and the small ones to be gathered with it; itself alone if it is not small.

    Rivals would both be right and one of them in vain, so the oldest gathers and the others wait.
    """
    small = config().packing.seal_min_bytes
    if row.size >= small:
        return [row]
    neighbours = layouts.small_sealed(row.policy, small, MOST_SOURCES)
    if row.id not in {each.id for each in neighbours}:
        return [row]
    first = neighbours[0]
    if first.id != row.id and not _has_waited(first):
        raise NotYet(f"being merged with {first.id}", after_s=STAND_BACK_S)
    chosen: list[SegmentRow] = []
    size = extents = 0
    for each in [row, *(each for each in neighbours if each.id != row.id)]:
        source = copies_of(each)
        size += gathered_size([source])
        extents += rewrite.counted([each.id]).get(each.id, 0)
        if chosen and (size > config().coding.segment_size or extents > targets.MOST_EXTENTS):
            break
        chosen.append(each)
    return chosen


def _has_waited(row: SegmentRow) -> bool:
    since = row.sealed_at
    return since is not None and abs(clock.now() - since) > timedelta(seconds=GATHERER_HAS_S)


def _drives(segment_id: UUID, wanted: StoragePolicy, here: Storage) -> list[int]:
    drives = targets.drives_for(segment_id, wanted, here)
    if len(drives) < wanted.width:
        drives = targets.full_drives_for(segment_id, wanted, here)
    if len(drives) < wanted.width:
        reason = f"{wanted.name} needs {wanted.width} writable drives, found {len(drives)}"
        raise NotYet(reason, after_s=DRIVES_AFTER_S)
    return drives
