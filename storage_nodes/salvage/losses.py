"""The record of losses: which ranges of a segment's content no drive can supply. Synchronous.

A version is lost while one of its extents overlaps such a range. Copies, renames and deletes
therefore need no bookkeeping.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from uuid import UUID

from objstore_core.base.config import config
from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.maintenance.retired import RetiredRow
from storage_nodes.salvage.assessment import Assessment, assess
from storage_nodes.salvage.content import Content
from storage_nodes.salvage.files import SegmentFiles
from storage_nodes.stores.base import ShardStore

log = logging.getLogger(__name__)

_SHORT_WAIT_S = 600.0

_NAMED = """
SELECT "offset", record_size, max(length) FROM extent WHERE segment_id = %s GROUP BY 1, 2 ORDER BY 1
"""
_RECORD = """
UPDATE segment SET lost_ranges = nullif(%(bounds)s::bigint[], '{}'),
                   lost_since = CASE WHEN %(bounds)s::bigint[] = '{}' THEN NULL
                                     WHEN %(has_grown)s THEN now()
                                     ELSE coalesce(lost_since, now()) END,
                   is_incompressible = false
 WHERE id = %(id)s AND epoch = %(epoch)s AND drives = %(drives)s::integer[] AND state <> 'dead'
   AND coalesce(lost_ranges, '{}') <> %(bounds)s::bigint[]
"""
_HAS_PREDECESSOR = """
WITH RECURSIVE chain (id) AS (
    SELECT %(id)s::uuid
    UNION SELECT s.id FROM segment s JOIN chain ON s.successor = chain.id WHERE s.state = 'dead')
SELECT EXISTS (
    SELECT FROM chain JOIN segment s USING (id) JOIN retired_layout r ON r.segment_id = s.id
     WHERE r.trashed_at IS NULL AND (r.epoch < s.epoch OR s.id <> %(id)s AND s.lost_ranges IS NULL))
"""
# Whether the dead segment `s` was rewritten with all the losses that its successor `live` has.
_WAS_SALVAGED = """
SELECT EXISTS (
    SELECT FROM retired_layout r, segment s, segment live
     WHERE r.id = %s AND live.id = %s AND s.state = 'dead'
       AND s.lost_ranges IS NOT NULL AND s.changed >= live.lost_since
       AND (s.id, s.epoch, s.drives) = (r.segment_id, r.epoch, r.drives))
"""
_MARK = """
INSERT INTO segment_shard (segment_id, epoch, index, drive_id, state, noticed)
SELECT id, epoch, %(index)s, %(drive)s, %(state)s, now() FROM segment
 WHERE id = %(id)s AND epoch = %(epoch)s AND drives[%(index)s + 1] = %(drive)s AND state <> 'dead'
   FOR SHARE ON CONFLICT DO NOTHING
"""
_SINCE_MARKED = """
SELECT max(noticed) <= (SELECT compared FROM metadata_check WHERE compared <= clock_timestamp()),
       extract(epoch FROM clock_timestamp() - max(noticed))::float8
  FROM segment_shard WHERE segment_id = %s AND epoch = %s AND index = ANY (%s)
"""
_AWAITS_COMPARISON = """
SELECT EXISTS (SELECT FROM segment_shard WHERE segment_id = ANY (%s::uuid[]) AND state = 'missing'
                  AND (noticed <= (SELECT compared FROM metadata_check)) IS NOT TRUE)
"""
_HAS_LASTED = """
SELECT lost_since <= trusted_time(clock_timestamp()) - make_interval(secs => %s)
  FROM segment WHERE id = %s
"""
_WAS_FILLED = """
SELECT filled_at > trusted_time(clock_timestamp()) - make_interval(secs => %s)
  FROM segment WHERE id = %s
"""


def examine(
    row: SegmentRow, store: Callable[[int], ShardStore], is_removed: Callable[[int], bool]
) -> Assessment | None:
    """Read the segment, and bring its record up to date.

    None if it has moved meanwhile, if the database is damaged, or if a new loss is not yet certain.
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
    if statements.one("SELECT metadata_is_damaged()"):
        return None
    has_grown = not found.is_within(now.lost_ranges)
    if has_grown and not _is_certain(row, found.files):
        return None
    if record(row.id, row.epoch, row.drives, found.bounds, has_grown=has_grown) and found.bounds:
        log.error(
            "Data is damaged beyond repair; `objstore durability lost` names the objects",
            extra={"segment": str(row.id)},
        )
    return found


def await_comparison(segments: Sequence[UUID | str]) -> bool:
    """Whether any of them was found to lack a file since the database last matched the journal."""
    return bool(statements.one(_AWAITS_COMPARISON, list(segments)))


def short_wait_s() -> float:
    """How long read errors must last where the whole trash period would be too long a wait."""
    return min(_SHORT_WAIT_S, config().jobs.trash_s)


def _is_certain(row: SegmentRow, files: SegmentFiles) -> bool:
    """Whether neither an outage nor an outdated row can explain the unreadable bytes."""
    if files.away:
        return False
    absent = {index for index in files.absent if row.drives[index]}
    # An outdated row names files that are long gone. Updating it would put it into the journal,
    # after which no check could tell, and the real files would be collected as orphans.
    if absent and not _mark(row, absent, "missing")[0]:
        statements.rows("SELECT metadata_suspect()")
        return False
    return not files.failing or _mark(row, files.failing, "corrupt")[1] >= short_wait_s()


def _mark(row: SegmentRow, indexes: set[int], state: str) -> tuple[bool, float]:
    """Mark shards as damaged, without changing the segment's row.

    Returns whether the database has matched the journal since the newest mark, and that mark's age.
    """
    for index in sorted(indexes):
        shard = {"id": row.id, "epoch": row.epoch, "index": index, "drive": row.drives[index]}
        statements.changed(_MARK, **shard, state=state)
    [(is_compared, age_s)] = statements.rows(_SINCE_MARKED, row.id, row.epoch, list(indexes))
    return bool(is_compared), age_s or 0.0


def record(
    segment: UUID, epoch: int, drives: Sequence[int], bounds: list[int], *, has_grown: bool = True
) -> bool:
    """Set a segment's lost ranges if it still has this layout. Returns whether they changed."""
    given = {"id": segment, "epoch": epoch, "drives": list(drives), "bounds": bounds}
    return bool(statements.changed(_RECORD, **given, has_grown=has_grown))


def has_intact_predecessor(row: SegmentRow) -> bool:
    """Whether files that this layout has replaced are still there, and may have the lost bytes."""
    return bool(statements.one(_HAS_PREDECESSOR, id=row.id))


def may_have_lost_bytes(old: RetiredRow, live: SegmentRow) -> bool:
    """Whether retired files may have bytes that their successor has lost."""
    return bool(live.lost_ranges) and not statements.one(_WAS_SALVAGED, old.id, live.id)


def has_lasted(segment: UUID, wait_s: float) -> bool:
    """Whether the segment's newest loss was recorded at least this long ago."""
    return not wait_s or bool(statements.one(_HAS_LASTED, wait_s, segment))


def note_filling(segment: UUID) -> None:
    """Record that a file that lacks lost bytes replaces one that is absent or unreadable.

    The files look complete afterwards, although the original may still come back.
    """
    statements.changed("UPDATE segment SET filled_at = now() WHERE id = %s", segment)


def may_replace_files(segment: UUID, found: Assessment, wait_s: float) -> bool:
    """Whether the files can give no more than the assessment holds.

    Absent files and sectors that return errors get `wait_s` to come back.
    """
    if not found.bounds:
        return True
    if found.files.away or found.files.is_drive_failing:
        return False
    if found.files.is_complete and not statements.one(_WAS_FILLED, wait_s, segment):
        return True
    return has_lasted(segment, wait_s)
