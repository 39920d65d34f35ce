"""Queues the events of new changes, and starts a `deliver` job for each target that has some."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.jobs.catalogue import DELIVER, EVENTS
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, Job
from objstore_core.jobs.step import Step
from objstore_features.events import checkpoint, delivery, fan_out
from objstore_features.events.models import EventTarget
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(EVENTS)
def events(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    done, has_more = cursor or 0, True
    while has_more:
        # First, while a healthy target's queue is empty.
        is_saving = checkpoint.save()
        queued, has_more = fan_out.queue_batch()
        has_more = has_more or is_saving
        delivery.prune()
        # Queueing a job again would cut its back-off short.
        active = Job.objects.filter(family=DELIVER.name).exclude(state=FAILED)
        for target in EventTarget.objects.exclude(name__in=active.values("subject")):
            if delivery.has_due(target):
                enqueue(DELIVER, target.name)
        done += queued
        yield Step(done=done, cursor=done)
