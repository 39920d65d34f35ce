"""An import's report together with the state of its job."""

from __future__ import annotations

from typing import Any

from objstore_core.jobs.catalogue import IMPORT, IMPORT_PASSES
from objstore_core.jobs.models import FAILED, PAUSED, Job, JobFamily
from objstore_features.importing import following
from objstore_features.importing.description import describe
from objstore_features.replication.models import Import

STATES = ("running", "following", "finishing", "paused", "failed", "cancelled", "finished")


def status(run: Import) -> dict[str, Any]:
    """`describe`, with what is needed to control the import or to repeat it."""
    job = None
    if run.finished is None:
        families = (IMPORT.name, IMPORT_PASSES.name)
        job = Job.objects.filter(family__in=families, key=str(run.id)).first()
        if job is None:
            run.refresh_from_db()  # it may have finished since the row was read
    return describe(run) | {
        "state": _state(run, job),
        "job_id": job and job.id,
        "last_error": job.last_error if job and following.IDLE not in job.last_error else "",
        "all_buckets": bool(run.state.get("all_buckets")),
        "identities_source": run.identities.get("source"),
    }


def _state(run: Import, job: Job | None) -> str:
    if run.finished:
        return "finished"
    if job is None or job.cancel_requested:
        return "cancelled"
    if job.state == FAILED:
        return "failed"
    if job.state == PAUSED or JobFamily.objects.filter(name=job.family, paused=True).exists():
        return "paused"
    if run.finish_requested:
        return "finishing"
    return "following" if run.state.get("synced") else "running"
