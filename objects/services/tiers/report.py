"""What is wrong with remote copies and moves, for operators and as metrics."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import Count, QuerySet

from objects.models import RemoteCopy, Transfer, Version
from objects.services.tiers import upkeep
from objects.tiers.registered import remote_names
from objects.values import wire
from objstore_core.base.observability import metrics
from objstore_core.jobs.catalogue import RESTORE, TRANSITION

# Gauges stop counting here, since the dispatcher measures them every few seconds.
_MAX_COUNTED = 10_000


@dataclass(frozen=True, kw_only=True)
class Problem:
    """`kind` is `damaged`, `undeleted`, or the job type of a move that failed."""

    kind: str
    tier: str | None
    bucket: str | None
    key: str | None
    version_id: str
    since: datetime | None
    error: str


def problems(limit: int) -> list[Problem]:
    """Damaged copies first, then failed moves, then copies that a tier refused to delete."""
    marked = RemoteCopy.objects.exclude(problem="").order_by("id")
    found = [of_copy(copy) for copy in marked.filter(state=RemoteCopy.State.LIVE)[:limit]]
    found += [
        Problem(
            kind=row.job,
            tier=None,
            bucket=row.bucket,
            key=row.key,
            version_id=_described(row.version_id)[2],
            since=row.changed,
            error=row.error,
        )
        for row in Transfer.objects.exclude(error="").order_by("id")[: limit - len(found)]
    ]
    undeleted = marked.filter(state=RemoteCopy.State.RELEASED)[: limit - len(found)]
    return found + [of_copy(copy) for copy in undeleted]


def of_copy(copy: RemoteCopy) -> Problem:
    """A copy's problem, with the name of its object if that still exists."""
    bucket, key, version_id = _described(copy.version_id)
    return Problem(
        kind="damaged" if copy.state == RemoteCopy.State.LIVE else "undeleted",
        tier=copy.tier_id,
        bucket=bucket,
        key=key,
        version_id=version_id,
        since=copy.checked,
        error=copy.problem,
    )


def measure() -> None:
    """Set the gauges of all tiers."""
    names = remote_names()
    marked = RemoteCopy.objects.exclude(problem="")
    for gauge, state in ((metrics.tier_damaged, "live"), (metrics.tier_undeleted, "released")):
        gauge.values = {(name,): _count(marked.filter(tier_id=name, state=state)) for name in names}
    metrics.tier_overdue.values = {(name,): _count(upkeep.unverified(name, 1)) for name in names}
    waiting = (RemoteCopy.Local.NONE, RemoteCopy.Local.FETCHING)
    metrics.tier_unprotected.values = {
        (name,): _count(upkeep.unprotected(name, *waiting)) for name in names
    }
    failed = Transfer.objects.exclude(error="").values_list("job").annotate(Count("id"))
    counts = {TRANSITION.name: 0, RESTORE.name: 0, **dict(failed)}
    metrics.tier_failing_moves.values = {(job,): count for job, count in counts.items()}


def _count(rows: QuerySet[RemoteCopy]) -> int:
    return rows[:_MAX_COUNTED].count()


def _described(version_id: UUID) -> tuple[str | None, str | None, str]:
    row = (
        Version.objects.filter(id=version_id).values_list("bucket__name", "key", "is_null").first()
    )
    if row is None:
        return None, None, version_id.hex
    return row[0], row[1], wire.shown(version_id, is_null=row[2])
