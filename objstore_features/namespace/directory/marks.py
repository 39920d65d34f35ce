"""Notices that this cell has gone back in time without a recovery, as with a disk snapshot.

Each report of a cell carries the mark that it leaves on its drives, and every cell has a copy of
all reports. A database that does not contain its own mark has lost what it once had.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import Any

import orjson
from django.db import transaction
from django.db.models import Min

from buckets import directory
from objstore_core.django_helpers import statements
from objstore_features.namespace import notices
from objstore_features.namespace.models import CellStatus, LogEntry, Mirror, SyncState

log = logging.getLogger("objstore_namespace.directory.marks")

# `history`, `position`, and the time `at` by that cell's clock.
Mark = dict[str, Any]

_MAX_NAMED = 50
_OWN = """
SELECT json_build_object('history', id, 'position', position, 'at', clock_timestamp())::text
FROM history_current()
"""


def own() -> Mark:
    return dict(orjson.loads(statements.one(_OWN)))


def last_seen(cell: str | None = None) -> dict[str, list[Mark]]:
    """The marks of the last two histories of each cell, or of one."""
    rows = CellStatus.objects.filter(**({"name": cell} if cell else {}))
    marks = rows.values_list("name", "report__mark", "report__earlier_mark")
    return {name: [mark for mark in pair if mark] for name, *pair in marks}


def carried_over(stored: dict[str, Any], report: dict[str, Any]) -> dict[str, Any]:
    """A new report, which keeps the last mark of the history before it."""
    mark = stored.get("mark")
    is_same = not mark or mark["history"] == report.get("mark", {}).get("history")
    earlier = stored.get("earlier_mark") if is_same else mark
    return report | {"earlier_mark": earlier} if earlier else report


def compare(marks: Iterable[Mark]) -> None:
    """Start to rejoin if another cell has seen a mark of this one that its database lacks."""
    for mark in marks:
        if not statements.one("SELECT history_covers(%s::jsonb)", orjson.dumps(mark).decode()):
            _go_back(mark)


@transaction.atomic
def _go_back(mark: Mark) -> None:
    state = SyncState.objects.select_for_update().get()
    accepted = state.accepted or {}
    if accepted.get(mark["history"], -1) >= mark["position"]:
        return
    # The directory's changes since it came back have positions that it had issued before.
    again = LogEntry.objects.filter(at__gt=mark["at"]).aggregate(first=Min("position"))["first"]
    forks = [one for one in (state.forked_at, again and again - 1) if one is not None]
    SyncState.objects.update(
        accepted=accepted | {mark["history"]: mark["position"]}, forked_at=min(forks, default=None)
    )
    statements.one("SELECT namespace_went_back()")
    _name_losses(mark)
    log.warning("This cell has gone back in time", extra={"last_seen": mark["at"]})


def _name_losses(mark: Mark) -> None:
    standbys = Mirror.objects.filter(purpose=Mirror.Purpose.STANDBY).values("bucket_id")
    alone = directory.at_home().exclude(id__in=standbys).order_by("name")
    names = list(alone.values_list("name", flat=True)[: _MAX_NAMED + 1])
    listed = ", ".join(names[:_MAX_NAMED]) + (" and others" if names[_MAX_NAMED:] else "")
    notices.add(
        notices.Kind.CONFLICT,
        "this cell",
        f"This cell came back with an earlier state than it had at {mark['at']}."
        + (f" Without a standby, these buckets may lack changes: {listed}." if names else ""),
    )
