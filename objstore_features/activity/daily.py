"""Requests and bytes by day, for each bucket and tenant: reading them, and their upkeep."""

from __future__ import annotations

import csv
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, date
from io import StringIO
from typing import Any

from django.db.models import F, OuterRef, Q, QuerySet, Subquery, Sum, TextField, Value

from objstore_core.base.errors import InvalidArgument
from objstore_core.jobs import trusted_clock
from objstore_core.tenants.models import Tenant
from objstore_features.activity.models import DailyTraffic

# Whole months are kept, besides the current one.
KEPT_MONTHS = 13
COLUMNS = ("day", "tenant", "bucket", "requests", "bytes_in", "bytes_out")
BATCH = 1000

Row = dict[str, Any]
# The day, tenant and bucket of the last row that was read.
Position = tuple[date, str, str]


@dataclass(frozen=True, kw_only=True)
class Selection:
    """`since` and `until` are inclusive. Without `by_bucket`, a row is a tenant's total."""

    tenants: QuerySet[Tenant]
    since: date | None = None
    until: date | None = None
    bucket: str | None = None
    by_bucket: bool = True

    def __post_init__(self) -> None:
        if self.since and self.until and self.since > self.until:
            raise InvalidArgument("The period ends before it begins.", field="until")


def page(selection: Selection, after: Position | None, limit: int) -> list[Row]:
    """Rows by day, tenant and bucket. In a tenant's total, the bucket is empty."""
    filters = {"day__gte": selection.since, "day__lte": selection.until, "bucket": selection.bucket}
    rows = DailyTraffic.objects.filter(
        tenant_id__in=selection.tenants.values("id"),
        **{lookup: value for lookup, value in filters.items() if value is not None},
    ).annotate(
        tenant=Subquery(Tenant.objects.filter(pk=OuterRef("tenant_id")).values("name")),
        shown=F("bucket") if selection.by_bucket else Value("", TextField()),
    )
    if after is not None:
        day, tenant, bucket = after
        later = Q(day__gt=day) | Q(tenant__gt=tenant) | Q(tenant=tenant, shown__gt=bucket)
        rows = rows.filter(later, day__gte=day)
    sums = {f"sum_{name}": Sum(name) for name in COLUMNS[3:]}
    grouped = rows.values("day", "tenant", "shown").annotate(**sums)
    found = grouped.order_by("day", "tenant", "shown").values_list("day", "tenant", "shown", *sums)
    return [dict(zip(COLUMNS, row, strict=True)) for row in found[:limit]]


def position_of(row: Row) -> Position:
    return row["day"], row["tenant"], row["bucket"]


def all_rows(selection: Selection) -> Iterator[Row]:
    after = None
    while rows := page(selection, after, BATCH):
        yield from rows
        after = position_of(rows[-1])


def as_csv(selection: Selection) -> Iterator[str]:
    """With a heading. Names of tenants and buckets cannot begin like a formula."""
    yield ",".join(COLUMNS) + "\r\n"
    for row in all_rows(selection):
        line = StringIO()
        csv.writer(line).writerow(row.values())
        yield line.getvalue()


def journal_counts() -> int:
    """Copy up to a batch of rows that have changed to the journal. Returns how many."""
    changed = DailyTraffic.objects.exclude(journaled_requests=F("requests"))
    batch = list(changed.values_list("pk", flat=True)[:BATCH])
    return DailyTraffic.objects.filter(pk__in=batch).update(journaled_requests=F("requests"))


def expire() -> int:
    """Delete up to a batch of rows that are too old. Returns how many."""
    today = trusted_clock.now().astimezone(UTC).date()
    year, month = divmod(today.year * 12 + today.month - 1 - KEPT_MONTHS, 12)
    old = DailyTraffic.objects.filter(day__lt=date(year, month + 1, 1))
    return DailyTraffic.objects.filter(
        pk__in=list(old.values_list("pk", flat=True)[:BATCH])
    ).delete()[0]
