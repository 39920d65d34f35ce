"""The progress bar of commands that wait for a job."""

from __future__ import annotations

from tqdm import tqdm

from objstore_core.jobs import passes
from objstore_core.jobs.models import Job, JobDone


def wait_with_progress(job: Job) -> JobDone:
    """Wait for the job, with a bar on standard error if that is a terminal."""
    with tqdm(desc=str(job), unit="", unit_scale=True, disable=None) as bar:

        def show(current: Job | JobDone) -> None:
            bar.total = current.total
            bar.update(current.done - bar.n)
            bar.set_postfix_str(current.last_error)

        return passes.wait(job.id, show)
