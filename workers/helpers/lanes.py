"""Job types that give each destination a job row of its own, so that it fails and backs off alone.

The job without a subject only queues those rows, which are called lanes here. If an operator
started it, it also waits for them, so that `jobs run --wait` reports on the work itself.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Coroutine, Iterator
from datetime import timedelta
from typing import Any, Concatenate, ParamSpec, TypeVar

from django.db.models import Q
from django.db.models.functions import Now

from objects import blocking
from objects.store import Store
from objstore_core.base.errors import OperationAborted, TierUnavailable
from objstore_core.base.io import deadline
from objstore_core.django_helpers import statements
from objstore_core.jobs import control, instance
from objstore_core.jobs.catalogue import Family
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, PAUSED, READY, Job
from objstore_core.jobs.step import NotYet, Step
from workers.runtime import stopping
from workers.runtime.context import Context

P = ParamSpec("P")
T = TypeVar("T")

# A lane that has used up its attempts starts again after this long.
RETRY_FAILED_AFTER = timedelta(minutes=1)


def call(
    service: Callable[Concatenate[Store, P], Coroutine[Any, Any, T]],
    *args: P.args,
    **kwargs: P.kwargs,
) -> T:
    """`blocking.call` for a service that waits for a tier. A stop of the worker ends that wait."""
    try:
        with deadline.cut_short_when(stopping.is_requested):
            return blocking.call(service, *args, **kwargs)
    except TierUnavailable as error:
        if stopping.is_requested():
            raise NotYet("the worker is stopping", after_s=0) from error
        raise


def is_first_run(cursor: Any, context: Context) -> bool:
    """Whether this is the start of a pass that an operator asked for."""
    return bool(context.detail.get("full")) and not is_waiting(cursor)


def queue(family: Family, subjects: Collection[str], *, repeats_running: bool = False) -> None:
    """Queue the lanes that do not exist, without cutting any lane's back-off short."""
    lanes = Job.objects.filter(family=family.name).exclude(subject="")
    rested = lanes.filter(state=FAILED, changed__lt=Now() - RETRY_FAILED_AFTER)
    control.retry(list(rested.values_list("id", flat=True)))
    existing = lanes.filter(state=FAILED) if repeats_running else lanes
    for subject in set(subjects) - set(existing.values_list("subject", flat=True)):
        enqueue(family, subject)


def coordinate(
    family: Family,
    subjects: Collection[str],
    cursor: Any,
    context: Context,
    *,
    repeats_running: bool = False,
    failures: Callable[[str], list[str]] = lambda began: [],
) -> Iterator[Step]:
    """Queue a lane for each subject.

    `repeats_running` makes a lane that is under way run once more. `failures` gives the errors of
    single items since a time, which fail an operator's pass although their lane succeeded.
    """
    lanes = Job.objects.filter(family=family.name).exclude(subject="")
    if not context.detail.get("full"):
        queue(family, subjects, repeats_running=repeats_running)
        return
    if not is_waiting(cursor):
        began = statements.one("SELECT clock_timestamp()::text")
        control.retry(list(lanes.values_list("id", flat=True)))
        for subject in subjects:
            enqueue(family, subject, detail=context.detail)
        ids = lanes.filter(subject__in=subjects).values_list("id", flat=True)
        cursor = {"lanes": [str(one) for one in ids], "began": began, "polls": 0}
    elif repeats_running:  # a request that arrived meanwhile has joined this job's row
        queue(family, subjects)
    yield from _wait(cursor, failures)


def _wait(cursor: dict[str, Any], failures: Callable[[str], list[str]]) -> Iterator[Step]:
    lanes = Job.objects.filter(id__in=cursor["lanes"])
    is_stuck = Q(state__in=[FAILED, PAUSED]) | Q(state=READY, attempts__gt=0) & ~Q(last_error="")
    is_stuck |= Q(state=READY, last_error__contains=instance.COMMAND)
    if running := list(lanes.exclude(is_stuck)):
        done = sum(lane.done for lane in running)
        yield Step(done=done, cursor=cursor | {"polls": cursor["polls"] + 1})
        names = ", ".join(sorted(lane.subject for lane in running))
        raise NotYet(f"waiting for {names}", after_s=min(0.2 + cursor["polls"] / 20, 3.0))
    errors = [f"{lane.subject}: {lane.last_error or lane.state}" for lane in lanes]
    if errors := errors + failures(cursor["began"]):
        yield Step(done=0, cursor={})
        raise OperationAborted("; ".join(errors))


def is_waiting(cursor: Any) -> bool:
    """Whether the job only waits for its lanes. Any other cursor is from before that."""
    return isinstance(cursor, dict) and "lanes" in cursor
