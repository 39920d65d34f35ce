"""Requesting scrubs, recording their results and summing these up."""

from collections.abc import Collection
from datetime import timedelta
from typing import Any

from django.db import transaction

from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import SCRUB
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.tenants import audit
from storage_nodes.maintenance.layouts import AT_REST, SegmentRow
from storage_nodes.models import SegmentCheck

# SQL over `segment`. One that was never scrubbed counts from when it was written.
LAST_CHECK = "coalesce((SELECT completed FROM segment_check WHERE segment_id = id), created)"


@transaction.atomic
def request(subject: str, *, actor: str) -> Job:
    """Queue a scrub of `drive:ID` or `version:ID`, ahead of scheduled ones."""
    enqueue(SCRUB, subject, priority=-1)
    audit.record(actor, "scrub.request", subject)
    return Job.objects.get(family=SCRUB.name, key=subject)


def record(row: SegmentRow, intact: Collection[int], *, complete: bool, inconsistent: bool) -> None:
    """Note that these shards were found intact just now."""
    now = statements.one("SELECT clock_timestamp()")
    last = SegmentCheck.objects.filter(pk=row.id).first()
    values = {
        "epoch": row.epoch,
        "drives": list(row.drives),
        "verified": [
            now if index in intact else last and last.verified_at(row.epoch, index, drive)
            for index, drive in enumerate(row.drives)
        ],
        "completed": now if complete else last and last.completed,
        "inconsistent": inconsistent or (not complete and last is not None and last.inconsistent),
    }
    SegmentCheck.objects.update_or_create(pk=row.id, defaults=values)


def forget_deleted() -> None:
    """Drop the results for segments that no longer exist."""
    statements.changed(
        "DELETE FROM segment_check WHERE NOT EXISTS (SELECT FROM segment WHERE id = segment_id)"
    )


def coverage() -> dict[str, Any]:
    """How many segments were scrubbed within the period, are overdue, or are inconsistent."""
    period_s = config().jobs.scrub_period_s
    [counts] = statements.rows(
        f"""
        SELECT count(*), count(*) FILTER (WHERE completed >= now() - %(period)s),
               count(*) FILTER (WHERE coalesce(completed, created) < now() - %(period)s),
               count(*) FILTER (WHERE inconsistent)
          FROM segment LEFT JOIN segment_check ON segment_id = id WHERE {AT_REST}
        """,
        period=timedelta(seconds=period_s),
    )
    names = ("segments", "verified", "overdue", "inconsistent")
    return {"period_s": period_s, **dict(zip(names, counts, strict=True))}
