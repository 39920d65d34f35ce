"""Starting a full pass of a job type now, and following it."""

from __future__ import annotations

import time
from collections.abc import Callable
from uuid import UUID

from django.db import transaction

from objstore_core.base.errors import InvalidArgument, OperationAborted
from objstore_core.django_helpers import trail
from objstore_core.jobs import queries
from objstore_core.jobs.catalogue import FAMILIES
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import DONE, FAILED, PAUSED, CopyHold, Job, JobDone, JobFamily

_POLL_S = 0.25


def runnable() -> list[str]:
    """The job types that work in passes. The others are queued for one subject at a time."""
    return sorted(name for name, family in FAMILIES.items() if family.every_s is not None)


@transaction.atomic
def start(name: str, actor: str) -> Job:
    """Queue a pass, whose handler finds `full` in the job's detail. A running one is repeated."""
    if name not in runnable():
        raise InvalidArgument(f"The job type must be one of {', '.join(runnable())}.")
    enqueue(FAMILIES[name], detail={"full": True})
    job = Job.objects.get(family=name, key="")
    _check_not_paused(job)
    trail.tell(actor, "job.run", name)
    return job


def wait(job_id: UUID, on_progress: Callable[[Job | JobDone], None]) -> JobDone:
    """Wait until the job is done. `OperationAborted` if it fails, or is paused or cancelled."""
    while (job := queries.find(job_id)) is not None:
        on_progress(job)
        state = job.outcome if isinstance(job, JobDone) else job.state
        if state == FAILED:
            raise OperationAborted(f"The job failed: {job.last_error}")
        if isinstance(job, JobDone):
            if state == DONE:
                return job
            break
        _check_not_paused(job)
        time.sleep(_POLL_S)
    raise OperationAborted("The job was cancelled.")


def _check_not_paused(job: Job) -> None:
    if job.state == PAUSED:
        raise OperationAborted(f"The job is paused: run `objstore jobs resume {job.id}`.")
    if JobFamily.objects.filter(name=job.family, paused=True).exists():
        raise OperationAborted(
            f"The job type is paused: run `objstore jobs resume --family {job.family}`."
        )
    if CopyHold.objects.filter(job_types__contains=job.family).exists():
        raise OperationAborted("The job type waits for a file copy. See `objstore cluster status`.")
