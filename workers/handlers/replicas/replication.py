"""Starts a `replicate` job for each link that has a backlog, and the resyncs that are due."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.db.models import Exists, OuterRef

from objstore_core.jobs.catalogue import (
    REPLICATE,
    REPLICATION,
    REPLICATION_CATCH_UP,
    REPLICATION_RESYNC,
    Family,
)
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, Job
from objstore_core.jobs.step import Step
from objstore_features.replication.models import Link, Resync, Transfer
from objstore_features.replication.sending import catch_up, ordering
from objstore_features.replication.transfers import backlog
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(REPLICATION)
def replication(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    done, has_more = cursor or 0, True
    while has_more:
        queued, has_more = backlog.fill()
        active = _active(REPLICATE)
        busy = Link.objects.filter(Exists(Transfer.objects.filter(link=OuterRef("pk"))))
        for link in busy.only("id"):
            if str(link.id) not in active and ordering.due(link).exists():
                enqueue(REPLICATE, link.id)
        done += queued
        yield Step(done=done, cursor=done)
    # A rebuild keeps the requests, but not their jobs.
    requested = {str(one) for one in Resync.objects.values_list("bucket_id", flat=True)}
    for bucket_id in sorted(requested and requested - _active(REPLICATION_RESYNC)):
        enqueue(REPLICATION_RESYNC, bucket_id)
    unasked = {str(one) for one in catch_up.due().values_list("id", flat=True)}
    for link_id in sorted(unasked and unasked - _active(REPLICATION_CATCH_UP)):
        enqueue(REPLICATION_CATCH_UP, link_id)


def _active(family: Family) -> set[str]:
    """The subjects not to queue again, which would cut a job's back-off short."""
    jobs = Job.objects.filter(family=family.name).exclude(state=FAILED)
    return set(jobs.values_list("subject", flat=True))
