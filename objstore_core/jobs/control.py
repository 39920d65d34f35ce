"""What operators do to jobs and families: pause, resume, cancel, retry, set.

What is done to jobs returns how many rows it changed. A running job notices within a second or
two, between two steps; until then it finishes the step it is in.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from datetime import timedelta
from uuid import UUID

from django.db import connection, transaction
from django.db.models.functions import Now

from objstore_core.django_helpers import statements, trail
from objstore_core.jobs import instance, queries, trusted_clock
from objstore_core.jobs.catalogue import FAMILIES, Family
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import (
    CANCELLED,
    FAILED,
    LEASED,
    PAUSED,
    READY,
    Job,
    JobDone,
    JobFamily,
)

# An entry of the audit trail names so many jobs; of more it tells the number.
_NAMED = 100


def operate(
    actor: str, does: Callable[[Collection[UUID]], int], ids: Iterable[UUID], family: str = ""
) -> int:
    """Pause, resume, cancel or retry jobs (all of a family, if it is given) for the audit trail."""
    chosen = list(ids)
    with transaction.atomic():
        changed = does(chosen)
        if changed:
            named = [str(one) for one in chosen[:_NAMED]]
            subject = family or (named[0] if len(chosen) == 1 else f"{len(chosen)} jobs")
            trail.tell(actor, f"job.{does.__name__}", subject, changed=changed, jobs=named)
    return changed


def pause(ids: Collection[UUID]) -> int:
    """Stop these jobs where they are; their cursor is kept."""
    return Job.objects.filter(pk__in=ids, state__in=[READY, LEASED]).update(
        state=PAUSED, changed=Now()
    )


def resume(ids: Collection[UUID]) -> int:
    """Let paused jobs go on from their cursor."""
    resumed = Job.objects.filter(pk__in=ids, state=PAUSED).update(
        state=READY, sent_at=None, lease_until=None, run_at=Now(), changed=Now()
    )
    return _told(resumed)


def cancel(ids: Collection[UUID]) -> int:
    """Give up these jobs: waiting ones at once, running ones after their present step."""
    with transaction.atomic():
        discarded = statements.changed(queries.DISCARD, ids=list(ids))
        asked = Job.objects.filter(pk__in=ids, state=LEASED).update(
            cancel_requested=True, changed=Now()
        )
    return discarded + asked


def retry(ids: Collection[UUID]) -> int:
    """Run failed jobs, those backing off, and finished ones that did not succeed, now."""
    with transaction.atomic():
        again = Job.objects.filter(pk__in=ids, state__in=[READY, FAILED]).update(
            state=READY, attempts=0, sent_at=None, run_at=Now(), changed=Now()
        )
        for old in JobDone.objects.filter(pk__in=ids, outcome__in=[FAILED, CANCELLED]):
            if old.family in FAMILIES:
                enqueue(FAMILIES[old.family], old.subject, detail=old.detail)
                again += 1
    return _told(again)


def retry_failed(families: Iterable[Family], after_s: float, limit: int) -> int:
    """Run the jobs of these families again that failed so long ago: what ailed them may be over."""
    ids = Job.objects.filter(
        family__in=[family.name for family in families],
        state=FAILED,
        changed__lt=Now() - timedelta(seconds=after_s),
    ).values_list("id", flat=True)
    return retry(list(ids[:limit]))


def last_cursor(family: Family) -> str | None:
    """How far the last job of a family came that had no subject; None where none has ended."""
    found = statements.rows(queries.LAST_CURSOR, family=family.name)
    return found[0][0] if found else None


def pause_family(name: str, actor: str = "") -> None:
    """Start nothing of this family; running jobs stop between two steps and keep their cursor."""
    _set(name, actor, "family.pause", paused=True)


def resume_family(name: str, actor: str = "") -> None:
    """Let a paused family go on."""
    _set(name, actor, "family.resume", paused=False)
    instance.note_resumed(name, actor)
    _told(1)


def set_family(name: str, actor: str = "", **settings: float | None) -> None:
    """Override the catalogue's `interval_s` or `steps_per_s`; None goes back to it."""
    _set(name, actor, "family.set", **settings)


def _set(name: str, actor: str, action: str, **columns: float | None) -> None:
    with transaction.atomic():
        JobFamily.objects.update_or_create(name=name, defaults={**columns, "changed": Now()})
        trail.tell(actor, action, name, **columns)


def _told(number: int) -> int:
    if number:
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_notify('job', '')")
    return number


@transaction.atomic
def trust_clock(actor: str) -> float:
    """End the hold on expiry after a jump of the clock. Returns the seconds that were in doubt."""
    jump_s = trusted_clock.trust()
    trail.tell(actor, "clock.trust", "clock", jump_s=round(jump_s))
    return jump_s
