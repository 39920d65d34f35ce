"""What a cell does by itself, again and again. Each round is blocking, and one process runs it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import CharField, Exists, OuterRef, Q
from django.db.models.functions import Cast, Now

from buckets.models import NamespaceEntry
from objstore_core.base import clock
from objstore_core.base.errors import CellUnavailable
from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import MIRROR
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, Job
from objstore_features.namespace import locks, membership, reconcile, status
from objstore_features.namespace.directory import feed, replica, tables, terms
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import tracking
from objstore_features.namespace.models import CellStatus, Mirror, PendingItem, SyncState
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

# A standby is compared with its home this often, even if nothing suggests a difference.
COMPARE_EVERY = timedelta(days=7)
_SUSPICIOUS = timedelta(seconds=3)
_TERMS_TIMEOUT_S = 5.0


def follow_directory(here: Membership) -> None:
    """Report to the directory and take its changes, or look for a newer term."""
    if here.is_directory:
        feed.record_report(here.cell, status.own_report())
        SyncState.objects.update(origin=statements.one("SELECT namespace_origin()"), synced=Now())
        heard = CellStatus.objects.filter(seen__gt=clock.now() - _SUSPICIOUS)
        _exchange_terms(here, sorted(set(here.others) - set(heard.values_list("name", flat=True))))
        return
    try:
        changed = replica.pull(status.own_report())
    except CellUnavailable:
        _exchange_terms(here, [cell for cell in here.others if cell != here.directory])
    else:
        reconcile.follow_homes(here, changed)


def drive_mirrors(here: Membership) -> None:
    """Record the changes of mirrored buckets, and queue a job for each mirror that has work."""
    if not Mirror.objects.exists():
        return
    tracking.record_changes()
    reconcile.lift_expired_fences()
    due = PendingItem.objects.filter(Q(retry_at=None) | Q(retry_at__lte=clock.now()))
    is_idle = Q(purpose=Mirror.Purpose.STANDBY, state=Mirror.State.FOLLOWING, scan__isnull=True)
    is_idle &= ~Q(Exists(due.filter(mirror=OuterRef("pk"))))
    queued = Job.objects.filter(family=MIRROR.name).exclude(state=FAILED).values("key")
    busy = Mirror.objects.exclude(purpose=Mirror.Purpose.WATCH).exclude(is_idle)
    unqueued = busy.annotate(job_key=Cast("id", CharField())).exclude(job_key__in=queued)
    for mirror_id in unqueued.values_list("id", flat=True):
        enqueue(MIRROR, mirror_id)


def repair(here: Membership) -> None:
    """Finish what crashes and outages have left undone."""
    tables.install()
    tracking.record_changes()  # without mirrors, this releases the change feed
    reconcile.lift_expired_fences()
    reconcile.follow_homes(here)
    reconcile.resume_settings()
    _recheck_standbys(here)
    if here.is_directory:
        feed.prune_log()
    with suppress(CellUnavailable):
        reconcile.settle_names(here)


# Each kind of round, and the seconds between two.
ROUNDS: dict[Callable[[Membership], None], float] = {
    follow_directory: 1.0,
    drive_mirrors: 0.5,
    repair: 10.0,
}


def run(work: Callable[[Membership], None]) -> None:
    with locks.held(work.__name__, wait=False) as is_held:
        if is_held:
            work(membership.require())


@operation
def catch_up_with_directory(
    term: int, directory: str, origin: str, position: int
) -> dict[str, Any]:
    """The directory waits for this before it answers a change."""
    here = terms.adopt(term, directory)
    state = SyncState.objects.get()
    if here.directory == directory and (state.origin != origin or state.position < position):
        reconcile.follow_homes(here, replica.pull())
    return terms.exchange_terms(term, directory)


def _exchange_terms(here: Membership, cells: list[str]) -> None:
    name, known = terms.exchange_terms.__name__, terms.describe(here)
    answers = bridge.run(calls.call_all(here, cells, name, timeout_s=_TERMS_TIMEOUT_S, **known))
    for answer in answers.values():
        terms.adopt(answer["term"], answer["directory"])


@transaction.atomic
def _recheck_standbys(here: Membership) -> None:
    """Wake the idle mirrors whose copies may differ, or which the directory does not know of."""
    Mirror.objects.exclude(cell__in=list(here.cells)).filter(
        purpose__in=(Mirror.Purpose.STANDBY, Mirror.Purpose.WATCH)
    ).delete()
    idle = Mirror.objects.filter(
        purpose=Mirror.Purpose.STANDBY, state=Mirror.State.FOLLOWING, scan__isnull=True
    )
    idle.filter(scanned__lt=clock.now() - COMPARE_EVERY).update(scan=tracking.FROM_THE_START)
    for name, incarnation in CellStatus.objects.values_list("name", "report__incarnation"):
        changed = idle.filter(cell=name).exclude(peer_incarnation__startswith=f"{incarnation} ")
        changed.update(state=Mirror.State.COPYING)
    known = NamespaceEntry.objects.filter(id=OuterRef("bucket_id"), standby=OuterRef("cell"))
    idle.filter(~Exists(known) | ~Q(last_error="")).update(state=Mirror.State.COPYING)
