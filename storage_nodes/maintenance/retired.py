"""Files that no segment names any more, or that nobody names yet: the rows of `retired_layout`.

What a newer layout or another drive replaced is retired; so is, from before its first byte, what an
attempt writes, until its swap takes it over. `collect` clears the drives of what is due.

Here: the rows, one question each. Not here: moving files (`garbage`), whether they may still be of
use (`workers.helpers.adoption`).
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from uuid import UUID

from objstore_core.django_helpers import statements
from storage_nodes.maintenance.layouts import SegmentRow


@dataclass(frozen=True, slots=True, kw_only=True)
class RetiredRow:
    """The files of one layout, or a single shard, on some drives."""

    id: int
    segment: UUID
    epoch: int
    drives: tuple[int, ...]  # by index; 0: none of its files there
    is_journaled: bool = True


def due(limit: int) -> list[RetiredRow]:
    """Rows whose grace is over and whose files have not been trashed, the longest due first. What
    the journal does not know to be replaced waits for it, as a rebuild would ask for it; an hour at
    most, or drives that are too full for the journal would stay so.
    """
    return [
        RetiredRow(
            id=row[0], segment=row[1], epoch=row[2], drives=tuple(row[3]), is_journaled=row[4]
        )
        for row in statements.rows(
            "SELECT id, segment_id, epoch, drives, since < (SELECT journal_covers())"
            " FROM retired_layout WHERE trashed_at IS NULL AND not_before <= clock_timestamp()"
            " AND (since < (SELECT journal_covers())"
            "      OR not_before <= clock_timestamp() - interval '1 hour')"
            " AND NOT EXISTS (SELECT FROM segment s WHERE s.id = segment_id"
            "      AND state IN ('dead', 'stored')"
            "      AND lease_until BETWEEN now() AND now() + interval '2 hours')"  # a reader
            " ORDER BY not_before, id LIMIT %s",
            limit,
        )
    ]


def claim(row: RetiredRow) -> list[int]:
    """Drives by index that may be cleared of the row's files now; 0 where nothing is to be done."""
    return list(statements.one("SELECT retired_claim(%s)", row.id) or [])


def trashed(row: RetiredRow) -> None:
    """Every file of the row lies in trash."""
    statements.changed(
        "UPDATE retired_layout SET trashed_at = clock_timestamp(), claimed_at = NULL"
        " WHERE id = %s AND not_before <= clock_timestamp()",
        row.id,
    )


def put_off(row: RetiredRow, after_s: float) -> None:
    """Look at the row again later."""
    statements.changed(
        "UPDATE retired_layout SET not_before = clock_timestamp() + make_interval(secs => %s)"
        " WHERE id = %s AND trashed_at IS NULL AND not_before <= clock_timestamp()",
        after_s,
        row.id,
    )


def put_off_all_on(drives: Collection[int], after_s: float) -> int:
    """Look again later at the rows whose files lie on these drives alone; how many."""
    return statements.changed(
        "UPDATE retired_layout SET not_before = clock_timestamp() + make_interval(secs => %s)"
        " WHERE trashed_at IS NULL AND not_before <= clock_timestamp() AND drives <@ %s::integer[]",
        after_s,
        [0, *drives],
    )


def forget(older_than_s: float, limit: int) -> int:
    """Delete rows of what has been unlinked by now; how many.

    A segment stays while it links older files to the segment that has their bytes now.
    """
    gone = statements.rows(
        "DELETE FROM retired_layout WHERE id IN (SELECT id FROM retired_layout r"
        " WHERE trashed_at < trusted_time(statement_timestamp())"
        " - make_interval(secs => %s) AND NOT EXISTS ("
        "   SELECT FROM retired_layout older JOIN segment s ON s.id = older.segment_id"
        "    WHERE s.state = 'dead' AND s.successor = r.segment_id) LIMIT %s)"
        " RETURNING segment_id",
        older_than_s,
        limit,
    )
    statements.changed(
        "DELETE FROM segment s WHERE state = 'dead' AND s.id = ANY (%s) AND NOT EXISTS"
        " (SELECT FROM retired_layout r WHERE r.segment_id = s.id)",
        [row[0] for row in gone],
    )
    return len(gone)


def shards_of(row: SegmentRow) -> dict[int, list[int]]:
    """Where shards of the present layout lie besides, as far as rows know: index -> drives."""
    found: dict[int, list[int]] = {}
    for index, drive in statements.rows(
        "SELECT held.at - 1, held.drive FROM retired_layout r,"
        " unnest(r.drives) WITH ORDINALITY AS held (drive, at)"
        " WHERE r.segment_id = %s AND r.epoch = %s AND held.drive <> 0 ORDER BY r.id",
        row.id,
        row.epoch,
    ):
        found.setdefault(index, []).append(drive)
    return found


def disown(row: SegmentRow, index: int, drive: int) -> None:
    """That shard is of no use. Its row goes; the file is an orphan, which `collect` finds."""
    statements.changed(
        "DELETE FROM retired_layout WHERE segment_id = %s AND epoch = %s"
        " AND drives = only_drive(%s, %s, %s)",
        row.id,
        row.epoch,
        len(row.drives),
        index,
        drive,
    )
