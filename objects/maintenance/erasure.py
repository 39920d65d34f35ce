"""Which segments may still hold bytes that were deleted, and since when.

Deletes leave no record. Instead each segment is checked once in every period, and is rewritten if
it holds anything that no extent names. A segment that was never checked counts from its creation.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from objects.maintenance import rewrite
from objects.maintenance.rewrite import Sparse
from objects.models import SegmentErasure
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from storage_nodes.formats.pack_format import ALIGNMENT, record_length

# The rest of the period is left for the rewrite and the collection of the old files.
DUE_AFTER = 0.75

_UNCHECKED = """
      FROM segment s LEFT JOIN segment_erasure e ON e.segment_id = s.id
     WHERE s.state IN ('sealed', 'stored')
       AND coalesce(e.checked, s.created)
           NOT BETWEEN now() - make_interval(secs => %(age_s)s) AND now() + interval '1 hour'
"""
_DUE = f"SELECT s.id {_UNCHECKED} AND s.id > %(after)s ORDER BY s.id LIMIT %(limit)s"
# Collection moves `not_before` when it puts a row off, so a dead segment counts from its burial.
_OVERDUE = f"""
    SELECT (SELECT count(*) {_UNCHECKED})
         + (SELECT count(DISTINCT r.segment_id) FROM retired_layout r
              LEFT JOIN segment s ON s.id = r.segment_id AND s.state = 'dead'
             WHERE r.trashed_at IS NULL
               AND least(r.not_before, s.changed) < now() - make_interval(secs => %(left_s)s))
"""
_FORGET = """
    DELETE FROM segment_erasure e
     WHERE NOT EXISTS (SELECT FROM segment s WHERE s.id = e.segment_id AND s.state <> 'dead')
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Contents:
    """What extents named of a segment at the time `at` or later."""

    segment: Sparse
    at: datetime
    # The ranges [start, stop) that they did not name, without the alignment of records.
    gaps: list[tuple[int, int]]
    # `segment.named` at the last check, which found no deleted bytes.
    named_before: int | None


def due(after: UUID, limit: int) -> list[UUID]:
    """The next segments to check, by id."""
    age_s = config().jobs.erase_within_s * DUE_AFTER
    return [row[0] for row in statements.rows(_DUE, age_s=age_s, after=after, limit=limit)]


def contents(segment_id: UUID, policy: str, size_bytes: int) -> Contents:
    """Reads no data."""
    at = statements.one("SELECT clock_timestamp()")
    spans = [(start, record_length(length)) for start, length in rewrite.named(segment_id).records]
    gaps, reached, named = [], 0, 0
    for start, length in [*sorted(spans + rewrite.ranges(segment_id)), (size_bytes, 0)]:
        if start - reached >= ALIGNMENT:
            gaps.append((reached, start))
        named += max(0, start + length - max(start, reached))
        reached = max(reached, start + length)
    extents = rewrite.counted([segment_id]).get(segment_id, 0)
    before = SegmentErasure.objects.filter(pk=segment_id).values_list("named_bytes", flat=True)
    return Contents(
        segment=Sparse(
            id=segment_id,
            policy=policy,
            size=size_bytes,
            named=named,
            extents=extents,
            is_damaged=bool(rewrite.with_losses([segment_id])),
        ),
        at=at,
        gaps=gaps,
        named_before=before.first(),
    )


def record_clean(found: Contents) -> None:
    """The segment holds nothing that was deleted before `found.at`."""
    columns = {"checked": found.at, "named_bytes": found.segment.named}
    SegmentErasure.objects.update_or_create(pk=found.segment.id, defaults=columns)


def forget_dead() -> None:
    statements.changed(_FORGET)


def count_overdue() -> int:
    """The segments that may hold deleted bytes for longer than promised. It scans all segments."""
    period_s = config().jobs.erase_within_s
    if not period_s:
        return 0
    [(count,)] = statements.rows(_OVERDUE, age_s=period_s, left_s=period_s * (1 - DUE_AFTER))
    return int(count)
