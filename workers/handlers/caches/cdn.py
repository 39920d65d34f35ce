"""Queues the purges of new changes, and starts a `cdn_purge` job wherever some are due."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.jobs.catalogue import CDN, CDN_PURGE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, Job
from objstore_core.jobs.step import Step
from objstore_features.cdn import consumer, purges, registry
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(CDN)
def cdn(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    batches, has_more = 0, True
    while has_more:
        has_more = consumer.queue_batch()
        places = purges.due().values_list("cdn__name", "url_index").distinct()
        if wanted := {registry.job_subject(*place) for place in places}:
            # Queueing a job again would cut its back-off short.
            active = Job.objects.filter(family=CDN_PURGE.name).exclude(state=FAILED)
            for one in wanted - set(active.values_list("subject", flat=True)):
                enqueue(CDN_PURGE, one)
        batches += 1
        yield Step(done=batches)
