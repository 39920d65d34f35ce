"""What the command shows while it waits for an import."""

from __future__ import annotations

import sys

from tqdm import tqdm

from objstore_core.base import clock
from objstore_core.base.wording import counted
from objstore_core.jobs import passes
from objstore_core.jobs.models import Job, JobDone
from objstore_features.importing.description import describe
from objstore_features.replication.models import Import

_BAR_EVERY_S = 1.0
_LINE_EVERY_S = 10.0


def wait(run: Import, job: Job) -> None:
    """Show a bar on standard error; without a terminal, a following import prints lines."""
    due_at = 0.0
    with tqdm(desc=str(run), unit="B", unit_scale=True, unit_divisor=1024, disable=None) as bar:

        def show(current: Job | JobDone) -> None:
            nonlocal due_at
            if clock.monotonic() < due_at and not isinstance(current, JobDone):
                return
            due_at = clock.monotonic() + (_LINE_EVERY_S if bar.disable else _BAR_EVERY_S)
            run.refresh_from_db()
            now = describe(run)
            parts = [f"{counted(run.copied_versions, 'version')} copied"]
            if now["behind_s"] is not None:
                parts.append(f"{now['behind_s']:.0f} s behind")
            parts += [f"{name}: {count}" for name, count in now["problems"].items()]
            status = ", ".join(filter(None, (*parts, current.last_error)))
            if not bar.disable:
                bar.total, bar.n = run.copied_bytes + now["pending_bytes"], run.copied_bytes
                bar.set_postfix_str(status)
            elif run.mode == Import.Mode.FOLLOW:
                sys.stderr.write(f"{status}\n")

        passes.wait(job.id, show)
