"""Moves what is left in mostly dead segments together, so that their room is free again.

A segment goes when nothing names it any more. One object that stays would hold the room of all that
lay beside it, so a round looks at the next segments and rewrites those of which little is left. In
the end it has looked at all of them, and begins anew.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from typing import Any
from uuid import UUID

from objects.maintenance import rewrite
from objects.maintenance.rewrite import Sparse
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import LeaseLost, NotEnoughShards, ShardCorrupt, StoreError
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from objstore_core.jobs import control
from objstore_core.jobs.catalogue import COMPACT, REPAIR
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import Step
from storage_nodes import space_policy
from storage_nodes.cluster.placement import pack_size
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.maintenance import coded_space, copies, layouts
from storage_nodes.maintenance.gather import Gathering
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.policy import policy
from storage_nodes.salvage import stripes
from storage_nodes.stores.base import Purpose
from workers.helpers import salvaging, targets
from workers.helpers.adoption import layout_of
from workers.helpers.holding import wait_if_held
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context
from workers.runtime.disk_share import DiskShare
from workers.runtime.registry import handles

log = logging.getLogger(__name__)

# Segments looked at between two steps, and for how long a round goes on: looking, and as long as
# some of the last have moved.
PAGE = 20
ROUND_S = 0.3
BUSY_S = 30.0
# One segment alone is not written anew for less room than this.
WORTH_BYTES = 1 << 20
_ROOM = """
SELECT sum(size_bytes), sum(free_bytes + trash_bytes) FROM drive
 WHERE state NOT IN ('gone', 'removed') GROUP BY group_name
"""


@handles(COMPACT)
def compact(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One round, from where the last one ended; or, on request, a full pass."""
    wait_if_held()  # a rewrite would only take room, even that of the reserve
    here = storage()
    is_full = context.detail.get("full")
    after = UUID(cursor or (not is_full and control.last_cursor(COMPACT)) or str(UUID(int=0)))
    began = clock.monotonic()
    done = Job.objects.filter(pk=context.job_id).values_list("done", flat=True).first() or 0
    jobs, share = config().jobs, _threshold()
    disks = DiskShare()
    while True:
        last, sparse = rewrite.sparse(after, PAGE, share=share, rested_s=jobs.compact_after_s)
        before = done
        for count in merge(sparse, here, context):
            done += count
            # Only after progress, because the page is then begun again.
            rest_s = disks.rest_s() if count and not _is_space_short() else 0.0
            yield Step(done=done, cursor=str(after), rest_s=rest_s)
        after = last or UUID(int=0)
        yield Step(done=done, cursor=str(after))
        is_over = clock.monotonic() - began > (BUSY_S if done > before else ROUND_S)
        if last is None or (is_over and not is_full):
            return


def _is_space_short() -> bool:
    return any(room < size / 4 for size, room in statements.rows(_ROOM))


def _threshold() -> float:
    """That of the fullest group of drives. A single full drive is left to `rebalance`."""
    setting = config().jobs.compact_below
    return max(
        (
            space_policy.allowance(int(size), int(room), compact_below=setting).compact_below
            for size, room in statements.rows(_ROOM)
        ),
        default=setting,
    )


def merge(
    sparse: Sequence[Sparse], here: Storage, context: Context, worth_bytes: int | None = None
) -> Iterator[int]:
    """Rewrite these segments; yields how many each new segment has replaced."""
    for group in _together(sparse, here):
        garbage_bytes = sum(one.size - one.named for one in group)
        is_worth_it = len(group) > 1 or garbage_bytes >= (worth_bytes or WORTH_BYTES)
        yield _move(group, here, context) if is_worth_it else 0


def rewrite_all(segments: Sequence[Sparse], here: Storage, context: Context) -> Iterator[int]:
    """`merge`, even if that frees no room or holds up deletes. It leaves the reserve alone."""
    crowded = [[one] for one in segments if one.extents > targets.MOST_EXTENTS]
    for group in (*_together(segments, here), *crowded):
        yield _move(group, here, context, is_for_room=False)


def rewrite_damaged(row: SegmentRow, policy_name: str, here: Storage, context: Context) -> bool:
    """Move what is left of one segment into a new one under this policy."""
    one = Sparse(
        id=row.id, policy=policy_name, size=row.size, named=row.size, extents=0, is_damaged=True
    )
    return bool(_move([one], here, context, is_for_room=False))


def read_space(row: SegmentRow, here: Storage, bad: dict[int, str]) -> bytearray:
    """A segment's whole address space. `bad` is told which shards were missing or corrupt."""
    layout = layout_of(row, here)
    if isinstance(layout, CodedLayout):
        return run(coded_space.read(layout, here.stores, bad))
    return run(copies.read(layout, here.stores)).content


def _together(sparse: Sequence[Sparse], here: Storage) -> Iterator[list[Sparse]]:
    """Those of one policy, as many as one segment has room for and may move at once."""
    most = pack_size(here.drives.values(), config().coding.segment_size)
    groups: dict[str, list[Sparse]] = {}
    for one in sparse:
        if one.extents > targets.MOST_EXTENTS:
            continue
        if one.is_damaged:
            yield [one]
            continue
        group = groups.setdefault(one.policy, [])
        if group and (
            sum(each.named for each in group) + one.named > most
            or sum(each.extents for each in group) + one.extents > targets.MOST_EXTENTS
        ):
            yield group
            group = groups[one.policy] = []
        group.append(one)
    yield from groups.values()


def _move(
    group: Sequence[Sparse], here: Storage, context: Context, *, is_for_room: bool = True
) -> int:
    """Write what is left of these segments into one; how many are gone."""
    wanted = policy(group[0].policy)
    gathering = Gathering(new_id())
    purpose: Purpose = "moved" if is_for_room else "shard"
    drives = targets.drives_for(gathering.target, wanted, here)
    if is_for_room and len(drives) < wanted.width:
        drives = targets.full_drives_for(gathering.target, wanted, here)
    if len(drives) < wanted.width:
        return 0  # the next round may find more
    taken = [row for one in group if (row := _take(one, gathering, here)) is not None]
    if not gathering.content:
        return 0  # all of it was deleted meanwhile: collect will bury them
    if is_for_room and len(taken) == 1 and len(gathering.content) >= taken[0].size:
        return 0  # the garbage is padding, which the new segment would have too
    if (
        is_for_room
        and gathering.bad_blocks
        and len(gathering.content) >= (taken[0].stored_size or taken[0].size)
    ):
        return 0
    try:
        moved = targets.move(gathering, taken, drives, wanted, here, context, purpose)
    except LeaseLost:
        raise
    except (StoreError, OSError) as why:
        # A round that failed here would begin here again, and never come to the others.
        log.error("Segments skipped by compaction", extra={"policy": wanted.name, "why": str(why)})
        return 0
    return len(taken) if moved else 0


def _take(one: Sparse, gathering: Gathering, here: Storage) -> SegmentRow | None:
    """Gather what is named of one segment; None where it cannot be read whole, or has changed."""
    row = layouts.segment(one.id)
    if row is None or row.state not in ("sealed", "stored") or not rewrite.is_accounted(row.id):
        return None
    records, ranges = rewrite.named(row.id).records, rewrite.ranges(row.id)
    bad: dict[int, str] = {}
    try:
        if one.is_damaged:
            return _take_damaged(row, gathering, here)
        gathering.take(row.id, records, read_space(row, here, bad), ranges)
    except NotEnoughShards:
        for index, state in bad.items():
            layouts.noticed(row, index, state)  # repair reads through what is on record
        enqueue(REPAIR, str(row.id), detail={"examine": True})
        return None
    except ShardCorrupt as why:
        log.error("Segment skipped by compaction", extra={"segment": str(row.id), "why": str(why)})
        return None
    return row


def _take_damaged(row: SegmentRow, gathering: Gathering, here: Storage) -> SegmentRow | None:
    """The gathering must be empty, and takes no other segment."""
    try:
        found = salvaging.for_rewrite(row, here)
        if found.raw_lost:
            stripes.gather(row, found, gathering)
        else:
            gathering.take(row.id, found.records, found.space, found.ranges, takes_losses=True)
    except NotEnoughShards as why:
        log.warning("Damaged segment kept", extra={"segment": str(row.id), "why": str(why)})
        gathering.content = bytearray()
        return None
    return row
