"""What extents say about segments, asked and changed by background work; synchronous.

Here: what of a segment is still named, whether anything is, and the transactions that bury a
segment, swap its layout or move its extents. Not here: bytes (storage_nodes), when to do it
(workers).

Promise: each decision is made in `sql/rewrite.sql` under the segment's lock; false means the
segment is no longer what the caller read, and nothing was changed.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from uuid import UUID

from django.db import OperationalError, transaction
from psycopg.errors import LockNotAvailable

from objstore_core.base.failpoints import declare
from objstore_core.django_helpers import statements
from storage_nodes.maintenance.copies import Record
from storage_nodes.maintenance.gather import Moved, Range
from storage_nodes.maintenance.layouts import SegmentRow

SWAPPING = declare("encode.swapping", point="C12", doc="the new layout is in place, uncommitted")
MOVING = declare("gather.moving", point="C12", doc="the extents have moved, uncommitted")
BURYING = declare("collect.burying", point="C13", doc="a segment is dead, uncommitted")

# Each gives way after 0.1 s to those who delete; all bytes were written for it.
_MOST_MOVES = 50
_LOCK_DRIVES = "SELECT drives FROM segment WHERE id = %s FOR UPDATE"


@dataclass(frozen=True, slots=True, kw_only=True)
class Named:
    """What extents name of one segment."""

    records: list[Record]
    has_raw: bool  # ranges outside of records


def named(segment_id: UUID) -> Named:
    """The records that versions or parts still name, each once, in the order of their place."""
    rows = statements.rows("SELECT * FROM named_records(%s)", segment_id)
    return Named(
        records=[(row[0], row[1]) for row in rows if row[1] is not None],
        has_raw=any(row[1] is None for row in rows),
    )


def is_accounted(segment_id: UUID) -> bool:
    """Whether recorded deletes explain every extent that is gone. If not, a check is queued."""
    return bool(statements.one("SELECT segment_is_accounted(%s)", segment_id))


def fold_ledger(limit: int) -> bool:
    """Add that many deltas to the segments' accounts. Returns whether more may be waiting."""
    return bool(statements.one("SELECT ledger_fold(%s)", limit) == limit)


def ranges(segment_id: UUID) -> list[Range]:
    """What extents name of a segment outside of records."""
    rows = statements.rows(
        'SELECT "offset", max(length) FROM extent WHERE segment_id = %s AND record_size IS NULL'
        " GROUP BY 1 ORDER BY 1",
        segment_id,
    )
    return [(row[0], row[1]) for row in rows]


def counted(segment_ids: Sequence[UUID]) -> dict[UUID, int]:
    """How many extents name each of these segments; copies name the same bytes with their own."""
    return dict(
        statements.rows(
            "SELECT segment_id, count(*) FROM extent WHERE segment_id = ANY (%s) GROUP BY 1",
            list(segment_ids),
        )
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Sparse:
    """A segment of which little is still named."""

    id: UUID
    policy: str
    size: int
    named: int  # bytes, about
    extents: int
    is_damaged: bool = False  # beyond its redundancy


def sparse(
    after: UUID, limit: int, *, share: float, rested_s: float
) -> tuple[UUID | None, list[Sparse]]:
    """Of the next `limit` segments behind `after` that have not changed for a while: the last
    of them, and those of which less than this share is named, but something.
    """
    asked = "SELECT * FROM named_bytes(%s, make_interval(secs => %s), %s)"
    rows = statements.rows(asked, after, rested_s, limit)
    few = [row for row in rows if 0 < row[3] < row[2] * share]
    extents = counted([row[0] for row in few])
    lossy = with_losses([row[0] for row in few])
    found = [
        Sparse(
            id=row[0],
            policy=row[1],
            size=row[2],
            named=row[3],
            extents=extents.get(row[0], 0),
            is_damaged=row[0] in lossy,
        )
        for row in few
    ]
    return (rows[-1][0] if rows else None), found


def with_losses(segment_ids: Sequence[UUID]) -> set[UUID]:
    """Those of the segments that have lost ranges."""
    asked = "SELECT id FROM segment WHERE id = ANY (%s) AND lost_ranges IS NOT NULL"
    return {row[0] for row in statements.rows(asked, list(segment_ids))} if segment_ids else set()


def unnamed(after: UUID, limit: int) -> tuple[UUID | None, list[UUID]]:
    """Of the next `limit` segments behind `after`: the last of them, and those no extent names."""
    rows = statements.rows("SELECT * FROM segments_named(%s, %s)", after, limit)
    return (rows[-1][0] if rows else None), [row[0] for row in rows if not row[1]]


def bury(segment_id: UUID, grace_s: float) -> bool:
    """The segment is dead if no extent names it; its files follow after the grace."""
    with transaction.atomic():
        asked = "SELECT bury_unnamed(%s, make_interval(secs => %s))"
        buried = statements.one(asked, segment_id, grace_s)
        BURYING.hit()
    return bool(buried)


def swap_encoded(
    row: SegmentRow,
    *,
    epoch: int,
    drives: Sequence[int],
    cell_size: int,
    size: int,
    records: Sequence[Record] | None,
    grace_s: float,
    stored_size: int | None = None,
) -> bool:
    """The coded layout of [0, size), with these records, takes the place of that in `row`.

    `records` is None if every byte was verified. A compressed layout has a `stored_size`.
    """
    with transaction.atomic():
        # A layout that keeps its drives must not undo a drain or a repair that came in between.
        if tuple(drives) == row.drives and statements.one(_LOCK_DRIVES, row.id) != list(drives):
            return False
        swapped = statements.one(
            "SELECT swap_rewritten(%s, %s, %s, %s, %s, %s, %s, %s::bigint[],"
            " make_interval(secs => %s))",
            row.id,
            row.epoch,
            epoch,
            list(drives),
            cell_size,
            size,
            stored_size,
            None if records is None else [position for position, _ in records],
            grace_s,
        )
        SWAPPING.hit()
    return bool(swapped)


def move(sources: Sequence[SegmentRow], target: UUID, moved: Moved, grace_s: float) -> bool:
    """Every extent of the sources now names the target; the sources are buried. False also when
    others kept deleting what was to be moved.
    """
    for _ in range(_MOST_MOVES):
        try:
            return _move(sources, target, moved, grace_s)
        except OperationalError as why:
            if not isinstance(why.__cause__, LockNotAvailable):
                raise
    return False


def _move(sources: Sequence[SegmentRow], target: UUID, moved: Moved, grace_s: float) -> bool:
    with transaction.atomic():
        done = statements.one(
            "SELECT move_named(%s, %s, %s, %s, %s, %s, %s, make_interval(secs => %s))",
            [row.id for row in sources],
            [row.epoch for row in sources],
            target,
            moved.segments,
            moved.before,
            moved.after,
            moved.lengths,
            grace_s,
        )
        MOVING.hit()
    return bool(done)
