"""Applies the lifecycle rules and version limits of every bucket."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import lru_cache
from typing import Any
from uuid import UUID

from django.db.models import QuerySet

from buckets import directory
from buckets.configuration.lifecycle import LifecycleConfiguration, VersionRetention
from buckets.models import Bucket
from buckets.values import BucketView
from objects.maintenance import indexes, missing_rows
from objects.services.lifecycle.actions import Action, plan
from objects.services.lifecycle.expiry import expire
from objects.services.lifecycle.selection import Position, counts, pages
from objstore_core.base import clock
from objstore_core.base.errors import StaleRevision
from objstore_core.base.version import CONFLICT
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import LIFECYCLE
from objstore_core.jobs.step import NotYet, Step
from workers.helpers.holding import wait_if_held
from workers.runtime.context import Context
from workers.runtime.registry import handles

# How long a pass counts its work in advance, for its progress and ETA.
_ESTIMATE_S = 2.0


@dataclass
class _Cursor:
    """`action` and `position` hold for one revision of `bucket`. `now` is the database's time."""

    now: str
    total: int | None
    done: int = 0
    bucket: str = ""
    revision: int = 0
    action: int = 0
    position: Position | None = None


@handles(LIFECYCLE)
def lifecycle(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass. A step examines one page of versions."""
    wait_if_held()
    if "version_age" in indexes.missing():
        raise NotYet("waiting for the indexes job", after_s=60)
    now = statements.one("SELECT trusted_time(clock_timestamp())")
    state = _Cursor(**cursor) if cursor else _Cursor(now.isoformat(), _estimate(now))
    if datetime.fromisoformat(state.now) > now:  # the clock was set back during the pass
        state.now = now.isoformat()
    row = _buckets().filter(name__gte=state.bucket).first()
    while row is not None:
        try:
            yield from _apply(BucketView.of(row), state)
            row = _buckets().filter(name__gt=row.name).first()
        except StaleRevision:
            yield _step(state)
            row = _buckets().filter(name__gte=state.bucket).first()
    state.total = state.done
    yield _step(state)


def _apply(bucket: BucketView, state: _Cursor) -> Iterator[Step]:
    if (state.bucket, state.revision) != (bucket.name, bucket.revision):
        state.bucket, state.revision = bucket.name, bucket.revision
        state.action, state.position = 0, None
    for action in _actions(bucket, datetime.fromisoformat(state.now))[state.action :]:
        for due, position in pages(bucket.id, action, state.position):
            if due and bucket.id in directory.unconfirmed_ids():
                return
            if due and action.kind == "expire_marker":
                _require_all_rows(bucket.id, state.now)
            state.done += expire(bucket, action, due)
            state.position = position
            yield _step(state)
        state.action, state.position = state.action + 1, None


@lru_cache(maxsize=1)
def _require_all_rows(bucket_id: UUID, pass_began: str) -> None:
    """Once for each bucket and pass. A marker may hide a lost version that a rebuild restores."""
    if missing_rows.detect(bucket_id):
        raise NotYet(missing_rows.MESSAGE, after_s=60)


def _step(state: _Cursor) -> Step:
    total = None if state.total is None else max(state.total, state.done)
    return Step(done=state.done, total=total, cursor=asdict(state))


def _estimate(now: datetime) -> int | None:
    """How many versions are due; None if counting them takes too long."""
    deadline, total = clock.monotonic() + _ESTIMATE_S, 0
    for row in _buckets():
        for action in _actions(BucketView.of(row), now):
            for count in counts(row.id, action):
                total += count
                if clock.monotonic() > deadline:
                    return None
    return total


def _actions(bucket: BucketView, now: datetime) -> list[Action]:
    configuration = bucket.configuration
    return plan(
        configuration.get(LifecycleConfiguration),
        configuration.get(VersionRetention),
        now,
        bucket.storage_classes,
    )


def _buckets() -> QuerySet[Bucket]:
    kinds = (LifecycleConfiguration.KIND, VersionRetention.KIND)
    with_rules = Bucket.objects.filter(documents__kind__in=kinds)
    return with_rules.exclude(documents__kind=CONFLICT).distinct().order_by("name")
