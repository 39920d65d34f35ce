"""Bytes per level and by time since the last read, as the last scan of each bucket found them."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from typing import Any
from uuid import UUID

from buckets.access_levels import LEVELS
from buckets.models import AccessLevel
from objects.models import AccessSummary
from objects.services.tiers.access.scan import Entry
from objects.values import read_days
from objstore_core.base import clock
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements

# Each band starts at this many days unread, and ends where the next starts.
BANDS = (0, 7, 30, 90, 180, 365)
# Objects and bytes under the name of a level, a band's first day, or `untracked`.
Totals = dict[str, list[int]]

_UNTRACKED = "untracked"
_SUMS = """
    SELECT t.key, sum((t.value ->> 0)::bigint)::bigint, sum((t.value ->> 1)::bigint)::bigint
      FROM access_summary s JOIN bucket b ON b.id = s.bucket_id, jsonb_each(s.totals) t
     WHERE %(bucket)s::uuid IS NULL OR s.bucket_id = %(bucket)s GROUP BY 1
"""


def count(totals: Totals, entries: Iterable[Entry]) -> None:
    """Add the versions to the totals."""
    for entry in entries:
        band = BANDS[bisect_right(BANDS, read_days.idle_days(entry.last_read)) - 1]
        for name in (entry.level, str(band) if entry.is_tracked else _UNTRACKED):
            objects, size = totals.get(name, (0, 0))
            totals[name] = [objects + 1, size + entry.size]


def save(bucket_id: UUID, totals: Totals) -> None:
    """A bucket that has never had such objects gets no row."""
    scanned = {"totals": totals, "scanned": clock.now()}
    if totals:
        AccessSummary.objects.update_or_create(bucket_id=bucket_id, defaults=scanned)
    else:
        AccessSummary.objects.filter(bucket_id=bucket_id).update(**scanned)


def usage(bucket_id: UUID | None = None) -> dict[str, Any]:
    """Of one bucket or of the whole store. `scanned` is the time of the oldest figures."""
    sums = {name: rest for name, *rest in statements.rows(_SUMS, bucket=bucket_id)}
    rows = AccessSummary.objects.filter(**{"bucket_id": bucket_id} if bucket_id else {})
    mapped = set(AccessLevel.objects.values_list("name", flat=True))
    ends: Sequence[int | None] = (*BANDS[1:], None)

    def amount(name: str) -> dict[str, int]:
        return dict(zip(("objects", "bytes"), sums.get(name, (0, 0)), strict=True))

    return {
        "scanned": rows.order_by("scanned").values_list("scanned", flat=True).first(),
        "levels": [{"level": name, "mapped": name in mapped, **amount(name)} for name in LEVELS],
        "unread": [
            {"from_days": start, "to_days": end, **amount(str(start))}
            for start, end in zip(BANDS, ends, strict=True)
        ],
        "untracked": amount(_UNTRACKED),
    }


def measure() -> None:
    levels = usage()["levels"]
    metrics.access_level_bytes.values = {(one["level"],): one["bytes"] for one in levels}
    metrics.access_level_objects.values = {(one["level"],): one["objects"] for one in levels}
