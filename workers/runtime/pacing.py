"""Keeps long passes from taking the drives from clients, or the workers from urgent jobs."""

import time
from collections.abc import Iterator

from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import ENCODE, FAMILIES, LONGEST_WAIT_S, REPAIR, Family
from objstore_core.jobs.models import LEASED, READY, Job
from objstore_core.jobs.step import NotYet, Step
from workers.runtime import stopping
from workers.runtime.context import Context

# A longer wait is spent in the queue instead of in a worker.
_LONGEST_SLEEP_S = 1.0
_UNTHROTTLED_S, _WORK_SLICE_S = 5.0, 0.1

_BACKLOG = """
SELECT EXISTS (
    SELECT FROM job WHERE family = ANY (%s) AND state = 'ready' AND run_at <= statement_timestamp()
       AND NOT EXISTS (SELECT FROM paused_job_types() p WHERE p.name = job.family))
"""


def pause_s(family: Family) -> float:
    """The pause after a time slice: while urgent jobs wait, all passes share under one worker."""
    if family.slice_s is None or not statements.one(_BACKLOG, [ENCODE.name, REPAIR.name]):
        return 0.0
    # Only those of the same pool: moves to a silent tier must not lengthen the pause of a drain.
    pool = [one for one in FAMILIES.values() if one.external == family.external]
    sliced = [one.name for one in pool if one.slice_s]
    passes = Job.objects.filter(family__in=sliced, state__in=[READY, LEASED]).count()
    return min(family.slice_s * passes, LONGEST_WAIT_S)


class RateLimit:
    """Limits a handler to a number of bytes per second."""

    def __init__(self, bytes_per_s: float) -> None:
        self._bytes_per_s = bytes_per_s
        self._since = clock.monotonic()

    def after(self, size_bytes: int, step: Step) -> Iterator[Step]:
        """Yield the step, and wait out the time that its bytes should have taken."""
        wait_s = self._since + size_bytes / self._bytes_per_s - clock.monotonic()
        if 0 < wait_s <= _LONGEST_SLEEP_S:
            time.sleep(wait_s)
        self._since = clock.monotonic()
        yield step
        if wait_s > _LONGEST_SLEEP_S:
            raise NotYet("rate-limited", after_s=min(wait_s, LONGEST_WAIT_S))


class DutyCycle:
    """Limits work that cannot resume to a share of the time, after its first seconds."""

    def __init__(self, share: float, context: Context | None = None) -> None:
        self._rest_per_s, self._context = 1 / share - 1, context
        self._began = self._rested = time.monotonic()

    def __call__(self) -> None:
        """Call it often. It raises when the worker is stopping or has lost its lease."""
        now = time.monotonic()
        if now < self._rested + _WORK_SLICE_S:
            return
        worked_s = now - max(self._rested, self._began + _UNTHROTTLED_S)
        until = now + min(worked_s * self._rest_per_s, 30.0)
        self.check()
        while (left_s := until - time.monotonic()) > 0:
            time.sleep(min(left_s, _LONGEST_SLEEP_S))
            self.check()
        self._rested = time.monotonic()

    def check(self) -> None:
        """Raise if the work must end."""
        if self._context:
            self._context.check()
        if stopping.is_requested():
            raise NotYet("the worker is stopping", after_s=2.0)
