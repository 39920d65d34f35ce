"""What a cell does by itself, again and again. Each round is blocking, and one process runs it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import CharField, Exists, OuterRef, Q
from django.db.models.functions import Cast

from buckets.models import NamespaceEntry
from objects.models import AccessSummary
from objstore_core.base import clock
from objstore_core.base.errors import CellUnavailable, StoreError
from objstore_core.base.version import REPLICATION_HANDOVER
from objstore_core.jobs.catalogue import MIRROR
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, Job
from objstore_features.namespace import locks, membership, reconcile, rejoin, resolving, status
from objstore_features.namespace.directory import feed, promotion, replica, tables, terms
from objstore_features.namespace.failover import leases
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import comparison, copies, tombstones, tracking
from objstore_features.namespace.models import CellStatus, Mirror, PendingItem, SyncState
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation
from objstore_features.replication.models import Link

# A standby is compared with its home this often, even if nothing suggests a difference.
COMPARE_EVERY = timedelta(days=7)
_SUSPICIOUS = timedelta(seconds=3)
_SEND_READS_EVERY = timedelta(hours=6)


def follow_directory(here: Membership) -> None:
    """Report to the directory and take its changes, or look for a newer term."""
    is_checked = terms.check_history(here)
    here = membership.require()
    if here.is_directory:
        _lead(here)
    elif is_checked:
        try:
            _pull(here, status.own_report())
        except CellUnavailable:
            terms.exchange_with(here, [cell for cell in here.others if cell != here.directory])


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
    leases.follow_setting(here)
    tombstones.prune()
    _recheck_standbys(here)
    if here.is_directory:
        feed.prune_log()
    with suppress(CellUnavailable):
        reconcile.settle_names(here)
    resolving.find_losses(here)
    _end_idle_watches(here)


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
        _pull(here, None)
    return terms.exchange_terms(term, directory)


@operation
def catch_up_homes(term: int, directory: str, origin: str, position: int) -> bool:
    """Whether this cell has closed every home that it has lost by that point of the directory."""
    answer = catch_up_with_directory(term, directory, origin, position)
    here = membership.require()
    reconcile.follow_homes(here)
    reconcile.settle_names(here)
    is_current = answer["origin"] == origin and answer["position"] >= position
    return is_current and not here.is_rejoining and reconcile.is_in_step(here)


def _lead(here: Membership) -> None:
    feed.record_report(here.cell, status.own_report())
    if not terms.record_origin():
        return
    heard = CellStatus.objects.filter(seen__gt=clock.now() - _SUSPICIOUS)
    silent = set(here.others) - set(heard.values_list("name", flat=True))
    answers = terms.exchange_with(here, here.others if here.is_rejoining else sorted(silent))
    # Under automatic failover, a cell without a lease is lost, and is not waited for.
    report = (SyncState.objects.get().lease_report or {}) if here.is_armed else {}
    is_fresh = report.get("at", 0) > clock.timestamp() - leases.TTL_S
    awaited = set(here.others) - set(report["without_lease"] if is_fresh else ())
    if here.is_rejoining and awaited <= answers.keys():
        promotion.promote("system", instead_of=here)
        reconcile.follow_homes(membership.require())


def _pull(here: Membership, report: dict[str, Any] | None) -> None:
    with locks.held(replica.LOCK):
        here = membership.require()
        changed = replica.pull(report)
        if here.is_rejoining and changed is None:
            rejoin.finish()
    now = membership.require()
    reconcile.follow_homes(now, changed)
    if (now.lease_service, now.is_armed) != (here.lease_service, here.is_armed):
        leases.follow_setting(now)


def _end_idle_watches(here: Membership) -> None:
    """A cell that has gone back may wait for a former home that has finished long ago."""
    for watch in Mirror.objects.filter(purpose=Mirror.Purpose.WATCH):
        with suppress(StoreError):
            if not calls.call(
                here, watch.cell, copies.has_copy.__name__, bucket_id=watch.bucket_id
            ):
                copies.end_watching(str(watch.bucket_id), watch.cell)


@transaction.atomic
def _recheck_standbys(here: Membership) -> None:
    """Wake the idle mirrors whose copies may differ, or which the directory does not know of."""
    Mirror.objects.exclude(cell__in=list(here.cells)).filter(
        purpose__in=(Mirror.Purpose.STANDBY, Mirror.Purpose.WATCH)
    ).delete()
    idle = Mirror.objects.filter(
        purpose=Mirror.Purpose.STANDBY, state=Mirror.State.FOLLOWING, scan__isnull=True
    )
    is_due = Q(scanned__lt=clock.now() - COMPARE_EVERY) | Q(uses__isnull=True)
    idle.filter(is_due).update(scan=tracking.FROM_THE_START)
    # Reads leave no change in the feed.
    tiered = idle.filter(bucket_id__in=AccessSummary.objects.values("pk"))
    for mirror in tiered.filter(access_sent__lt=clock.now() - _SEND_READS_EVERY):
        assert mirror.access_sent is not None
        idle.filter(pk=mirror.pk).update(scan=comparison.reads_since(mirror.access_sent))
    for name, incarnation in CellStatus.objects.values_list("name", "report__incarnation"):
        changed = idle.filter(cell=name).exclude(peer_incarnation__startswith=f"{incarnation} ")
        changed.update(state=Mirror.State.COPYING)
    known = NamespaceEntry.objects.filter(id=OuterRef("bucket_id"), standby=OuterRef("cell"))
    # A standby that was upgraded since the last run lacks the versions' replication state.
    upgraded = CellStatus.objects.filter(report__features__contains=[REPLICATION_HANDOVER])
    replicates = Exists(Link.objects.filter(bucket_id=OuterRef("bucket_id")))
    is_outdated = Q(replicates, handovers="", cell__in=upgraded.values("name"))
    idle.filter(~Exists(known) | ~Q(last_error="") | is_outdated).update(state=Mirror.State.COPYING)
