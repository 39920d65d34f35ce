"""Runs one job: claim, step by step, finish. The only caller of handlers.

Promise: between two steps progress is saved, the claim checked, pause, cancel and throttle
honoured; whatever happens, the row says what comes next, and a runner that lost its claim changes
nothing.
"""

from __future__ import annotations

import logging
import threading
from dataclasses import dataclass
from uuid import UUID

from django.db import Error, close_old_connections, connection

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import LeaseLost, NotOwner, OutdatedDatabase, StoreError
from objstore_core.base.observability import metrics
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.jobs.lease import Lease
from objstore_core.jobs.models import CANCELLED, DONE
from objstore_core.jobs.step import GiveUp, NotYet, Step
from workers.runtime import pacing, stopping
from workers.runtime.context import Context
from workers.runtime.registry import handler_of
from workers.runtime.renewal import renewals

log = logging.getLogger(__name__)

# The threads of the external pool share one metrics file.
_metrics_lock = threading.Lock()
ERROR_CHARACTERS = 2000
# However slow a family is to be, a step follows within this: a job that rests keeps its worker.
LONGEST_REST_S = 10.0


@dataclass(frozen=True, kw_only=True)
class Pace:
    """How often a running job does what."""

    save_every_s: float
    look_every_s: float = 1.0
    # A long job gives others a turn at the next step it can resume from, and goes on later; far
    # below the broker's visibility time-out.
    slice_s: float = 15.0


@dataclass(frozen=True, slots=True)
class Due:
    """A job that is to be published."""

    job_id: UUID
    family: str


def run_delivered(job_id: UUID) -> None:
    """`run_job` in a worker, which also looks after its connection and its metrics."""
    close_old_connections()
    try:
        run_job(job_id)
    finally:
        if connection.errors_occurred:
            # It may lead to a server that answers and takes no writes any more.
            connection.close()
        _write_metrics()


def _write_metrics() -> None:
    """After every job: nobody knows when the next one comes, or whether this process sees it."""
    try:
        with _metrics_lock:
            metrics.write(config().home / "run" / "metrics", "worker")
    except OSError as why:
        log.warning("metrics cannot be written", extra={"why": str(why)})


def run_job(job_id: UUID, pace: Pace | None = None) -> str:
    """Run the job as far as it goes now; says in a word how that ended (for logs and tests)."""
    lease = Lease.claim(job_id)
    if lease is None:
        return "not due"
    pace = pace or Pace(save_every_s=config().jobs.save_every_s)
    context = RequestContext(lease.family.name, request_id=str(job_id), origin="job")
    try:
        with renewals.hold(lease), acting_as(context):
            ended = _Run(lease, pace).outcome()
        metrics.jobs_done.add((lease.family.name, ended))
        return ended
    except LeaseLost:
        log.warning("lease lost", extra={"family": lease.family.name, "job": str(job_id)})
        return "lost"
    except Error as why:
        # The database is away: nothing can be said on the row; its lease runs out and it is queued.
        log.error(
            "Database error; job will be retried", extra={"job": str(job_id), "why": str(why)}
        )
        return "left"


class _Run:
    """One attempt."""

    def __init__(self, lease: Lease, pace: Pace) -> None:
        self.lease = lease
        self.pace = pace
        self.started = self.saved = self.looked = clock.monotonic()
        self.unsaved: Step | None = None

    def outcome(self) -> str:
        """Work, then let the row say how it ended."""
        lease = self.lease
        try:
            ended = self._steps()
        except LeaseLost:
            raise
        except NotYet as why:
            self._save()
            kept = lease.release(after_s=why.after_s, error=why.reason, forgive=True)
            return _if(kept, "not yet")
        except (OutdatedDatabase, NotOwner) as why:  # waiting for an operator costs no attempt
            self._save()
            return _if(lease.release(after_s=30.0, error=why.message, forgive=True), "not yet")
        except GiveUp as why:
            return _if(lease.give_up(str(why)), "gave up")
        except Exception as why:
            named = {"family": lease.family.name, "job": str(lease.job_id), "why": _told(why)}
            # What an error of ours means is known; any other has its traceback.
            log.error("job failed", extra=named, exc_info=not isinstance(why, StoreError))
            # The handler's own statement may be what broke the connection.
            connection.close_if_unusable_or_obsolete()
            self._save()
            return _if(lease.fail(_told(why)), "failed")
        if ended in (DONE, CANCELLED):
            return _if(lease.finish(ended), ended)
        return _if(lease.release(after_s=pacing.pause_s(lease.family), forgive=True), ended)

    def _steps(self) -> str:
        handler = handler_of(self.lease.family.name)
        if handler is None:
            raise GiveUp(f"no handler for job type {self.lease.family.name}")
        steps = handler(self.lease.subject, self.lease.cursor, Context(self.lease))
        try:
            for step in steps:
                ended = self._between(step)
                if ended is not None:
                    return ended
        finally:
            # Not left to the collector: what the handler holds open is let go before the row is.
            close = getattr(steps, "close", None)
            if close is not None:
                close()
        self.lease.check()
        self._save()
        return DONE

    def _between(self, step: Step) -> str | None:
        """All that happens between two steps; a word when the run ends here."""
        lease, now = self.lease, clock.monotonic()
        lease.check()
        self.unsaved = step
        if now - self.saved >= self.pace.save_every_s:
            self._save()
        elif now - self.looked >= self.pace.look_every_s:
            lease.renew()
            self.looked = now
        # What is heard while it rests counts before the next step.
        while (ended := self._ended(step, now)) is None and (left := self._left_to_rest(now)) > 0:
            threading.Event().wait(min(left, self.pace.look_every_s))
            lease.renew()
        return ended

    def _ended(self, step: Step, now: float) -> str | None:
        """A word when the run ends behind this step, which is saved then."""
        lease = self.lease
        lease.check()
        # Without a cursor the job would start over, and never end if one slice is too short for it.
        slice_s = min(self.pace.slice_s, lease.family.slice_s or self.pace.slice_s)
        is_over = step.cursor is not None and now - self.started >= slice_s
        if lease.cancelled:
            ended = CANCELLED
        elif lease.paused or lease.family_paused:
            ended = "paused"
        elif step.rest_s:
            raise NotYet("leaving the disk to clients", after_s=step.rest_s)
        elif is_over or stopping.is_requested():
            ended = "to be continued"
        else:
            return None
        self._save()
        return ended

    def _left_to_rest(self, since: float) -> float:
        """Seconds until the family's pace, which may change meanwhile, allows the next step."""
        steps_per_s = self.lease.steps_per_s
        if not steps_per_s:
            return 0.0
        return since + min(1 / steps_per_s, LONGEST_REST_S) - clock.monotonic()

    def _save(self) -> None:
        if self.unsaved is not None:
            self.lease.save(self.unsaved)
            self.unsaved = None
            self.saved = self.looked = clock.monotonic()
            self.lease.check()


def _told(why: Exception) -> str:
    """What an operator reads on the row."""
    # An error of ours begins with its name as it is.
    said = str(why) if isinstance(why, StoreError) else f"{type(why).__name__}: {why}"
    return said[:ERROR_CHARACTERS]


def _if(kept: bool, ended: str) -> str:
    return ended if kept else "lost"
