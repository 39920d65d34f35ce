"""Fills the links' backlogs from the change feed, and starts a `replicate` job for each."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.db.models import Exists, OuterRef

from jobs.catalogue import REPLICATE, REPLICATION
from jobs.enqueue import enqueue
from jobs.models import FAILED, Job
from jobs.step import Step
from replication import backlog, sender
from replication.models import Link, Transfer
from workers.context import Context
from workers.registry import handles


@handles(REPLICATION)
def replication(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    done, has_more = cursor or 0, True
    while has_more:
        queued, has_more = backlog.fill()
        # Queueing a job again would cut its back-off short.
        active = set(
            Job.objects.filter(family=REPLICATE.name)
            .exclude(state=FAILED)
            .values_list("subject", flat=True)
        )
        for link in Link.objects.filter(Exists(Transfer.objects.filter(link=OuterRef("pk")))).only(
            "id"
        ):
            if str(link.id) not in active and sender.due(link).exists():
                enqueue(REPLICATE, link.id)
        done += queued
        yield Step(done=done, cursor=done)
