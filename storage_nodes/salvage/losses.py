"""The record of losses: which ranges of a segment's content no drive can supply. Synchronous.

A version is lost while one of its extents overlaps such a range. Copies, renames and deletes
therefore need no bookkeeping.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from uuid import UUID

from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.salvage.assessment import Assessment, assess
from storage_nodes.salvage.content import Content
from storage_nodes.salvage.files import SegmentFiles
from storage_nodes.stores.base import ShardStore

log = logging.getLogger(__name__)

_NAMED = """
SELECT "offset", record_size, max(length) FROM extent WHERE segment_id = %s GROUP BY 1, 2 ORDER BY 1
"""
_RECORD = """
UPDATE segment SET lost_ranges = nullif(%(bounds)s::bigint[], '{}'),
                   lost_since = CASE WHEN %(bounds)s::bigint[] <> '{}' THEN now() END,
                   is_incompressible = false
 WHERE id = %(id)s AND epoch = %(epoch)s AND drives = %(drives)s::integer[] AND state <> 'dead'
   AND coalesce(lost_ranges, '{}') <> %(bounds)s::bigint[]
"""
_HAS_PREDECESSOR = """
SELECT EXISTS (
    SELECT FROM retired_layout r JOIN segment s ON s.id = r.segment_id
     WHERE r.trashed_at IS NULL AND (s.id = %(id)s AND r.epoch < s.epoch
                                     OR s.successor = %(id)s AND s.lost_ranges IS NULL))
"""
_HAS_LASTED = """
SELECT lost_since <= trusted_time(clock_timestamp()) - make_interval(secs => %s)
  FROM segment WHERE id = %s
"""


def examine(
    row: SegmentRow, store: Callable[[int], ShardStore], is_removed: Callable[[int], bool]
) -> Assessment | None:
    """Read the segment, and bring its record up to date.

    None if it has moved meanwhile, or if a shard that is away may have the missing bytes.
    """
    named = statements.rows(_NAMED, row.id)
    records = [(at, size) for at, size, _ in named if size is not None]
    ranges = [(at, length) for at, size, length in named if size is None]
    drives = [0 if is_removed(drive) else drive for drive in row.drives]

    async def read() -> Assessment:
        async with SegmentFiles(row.id, row.epoch, drives, store) as files:
            return await assess(Content(files, row), row.size, records, ranges)

    found, now = bridge.run(read()), layouts.segment(row.id)
    if now is None or now.state == "dead" or not now.is_where(row):
        return None
    if found.files.away and not found.is_within(now.lost_ranges):
        return None
    if record(row.id, row.epoch, row.drives, found.bounds) and found.bounds:
        log.error(
            "Data is damaged beyond repair; `objstore durability lost` names the objects",
            extra={"segment": str(row.id)},
        )
    return found


def record(segment: UUID, epoch: int, drives: Sequence[int], bounds: list[int]) -> bool:
    """Set a segment's lost ranges if it still has this layout. Returns whether they changed."""
    given = {"id": segment, "epoch": epoch, "drives": list(drives), "bounds": bounds}
    return bool(statements.changed(_RECORD, **given))


def has_intact_predecessor(row: SegmentRow) -> bool:
    """Whether files that this layout has replaced are still there, and may have the lost bytes."""
    return bool(statements.one(_HAS_PREDECESSOR, id=row.id))


def may_replace_files(segment: UUID, found: Assessment, wait_s: float) -> bool:
    """Whether the files can give no more than the assessment holds.

    Absent files and sectors that return errors get `wait_s` to come back.
    """
    if not found.bounds:
        return True
    if found.files.away or found.files.is_drive_failing:
        return False
    if found.files.is_complete or not wait_s:
        return True
    return bool(statements.one(_HAS_LASTED, wait_s, segment))
