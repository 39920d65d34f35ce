"""Queues the inventory reports that are due, and writes one of them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from django.db.models import CharField
from django.db.models.functions import Cast

from buckets import control
from objstore_core.base import clock
from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics
from objstore_core.jobs.catalogue import INVENTORY
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, Job
from objstore_core.jobs.step import NotYet, Step
from objstore_features.inventory import schedule
from objstore_features.inventory.models import InventoryReport
from objstore_features.inventory.run import Progress, Run
from workers.runtime.context import Context
from workers.runtime.registry import handles

# The destination's policy, quota or key is for its tenant to fix, so it costs no attempt.
RETRY_AFTER_S = 60.0


@handles(INVENTORY)
def inventory(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """A step writes one data file."""
    if not subject:
        _queue_due()
        return
    rows = InventoryReport.objects.filter(pk=subject)
    progress = Progress(**cursor) if cursor else Progress(int(clock.timestamp() * 1000))
    # The row is gone if its configuration was changed or removed, or its bucket deleted.
    while row := rows.select_related("bucket").first():
        try:
            run = Run(row, control.get(row.bucket.name), progress)
            if progress.is_scanned:
                context.check()
                manifest = run.write_manifests()
                outcome = {"last_manifest": manifest, "last_rows": progress.rows}
                rows.update(last_started=progress.started, last_error="", **outcome)
                metrics.inventory_reports.add()
                metrics.inventory_rows.add(by=progress.rows)
                return
            run.write_file()
        except StoreError as error:
            shown = error.message if error.public is type(error) else error.public.says
            rows.update(last_error=shown)
            raise NotYet(error.message, after_s=RETRY_AFTER_S) from error
        rows.exclude(last_error="").update(last_error="")
        yield Step(done=progress.rows, cursor=asdict(progress))


def _queue_due() -> None:
    """A report that is under way is still due, and queueing it again would repeat it."""
    running = Job.objects.filter(family=INVENTORY.name).exclude(state=FAILED).values("key")
    due = schedule.due(clock.now()).annotate(job_key=Cast("id", CharField()))
    for report_id in due.exclude(job_key__in=running).values_list("id", flat=True):
        enqueue(INVENTORY, report_id)
