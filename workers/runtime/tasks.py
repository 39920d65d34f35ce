"""One thin Celery task per family, made from the catalogue, and the way job ids reach them.

A message carries a job id and nothing else: the row decides whether the job still wants to run.
Messages may come twice, late or never; the dispatcher's sweep sends again what got lost.
"""

from __future__ import annotations

import importlib
import json
import logging
from base64 import b64decode
from collections.abc import Sequence
from typing import Any
from uuid import UUID

from celery import Task, current_app, shared_task
from celery.signals import worker_init

from objstore_core.jobs.catalogue import FAMILIES, Family
from workers.runtime.registry import handler_of
from workers.runtime.runner import Due as Due
from workers.runtime.runner import run_delivered

log = logging.getLogger(__name__)


def _task(family: Family) -> Task[[str], None]:
    @shared_task(name=family.task)
    def run(job_id: str) -> None:
        run_delivered(UUID(job_id))

    return run


TASKS: dict[str, Task[[str], None]] = {family.name: _task(family) for family in FAMILIES.values()}


def publish(batch: Sequence[Due]) -> None:
    """Hand the jobs to Celery over one connection; raises when Redis does not take them."""
    with current_app.producer_or_acquire() as producer:
        for due in batch:
            TASKS[due.family].apply_async(
                args=(str(due.job_id),),
                queue=FAMILIES[due.family].queue,
                producer=producer,
                retry=False,
            )


def lying(families: Sequence[str]) -> list[UUID]:
    """The jobs whose messages lie in these families' queues; those workers hold are not among
    them.
    """
    with current_app.producer_or_acquire() as producer:
        channel = producer.channel
        # Only the commands Celery itself uses get its prefix.
        queues = [f"{channel.global_keyprefix}{FAMILIES[name].queue}" for name in families]
        lists = [channel.client.lrange(queue, 0, -1) for queue in queues]
    found = [_job_of(message) for messages in lists for message in messages]
    return [job_id for job_id in found if job_id is not None]


def _job_of(message: bytes) -> UUID | None:
    """None for what is no message of ours: Celery's worker will throw it away."""
    try:
        return UUID(json.loads(b64decode(json.loads(message)["body"]))[0][0])
    except ValueError, LookupError, TypeError, AttributeError:
        return None


@worker_init.connect
def load_handlers(**_: Any) -> None:
    """Before a worker forks its processes: they share what is loaded. Whoever merely publishes, or
    queues slots, needs none.
    """
    for name in FAMILIES:
        handler_of(name)
    # It connects to the worker's signals.
    importlib.import_module("workers.handlers.journaling.journal_flush")
