"""Moves the versions that a lifecycle rule, a PUT, a restore, a lock or damage has queued.

Each route has a job of its own, with a subject such as `local>GLACIER` or `GLACIER>STANDARD`.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from buckets.models import StorageClass
from objects import blocking
from objects.maintenance.indexes import MOVING
from objects.models import RemoteCopy
from objects.services.tiers import control, moves, upkeep
from objects.tiers import transfers
from objects.tiers.registered import remote_names
from objstore_core.jobs import instance
from objstore_core.jobs.catalogue import TRANSITION
from objstore_core.jobs.step import Step
from workers.helpers import lanes, moving
from workers.helpers.holding import wait_if_commits_may_be_missing
from workers.helpers.moving import LOCAL
from workers.helpers.tier_place import TierPlace
from workers.runtime.context import Context
from workers.runtime.registry import handles

_QUEUED_FOR = f"{MOVING} AND tiering ->> 'target' = %s"
_TIER = "coalesce(tiering ->> 'tier', storage_class)"
_IS_REMOTE_ONLY = (
    "(tiering ? 'copy' AND size > 0 AND NOT EXISTS"
    " (SELECT FROM extent WHERE version_id = version.id OFFSET 0))"
)


@handles(TRANSITION)
def transition(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    moving.require_index("version_moving")
    if subject:
        source, _, target = subject.partition(">")
        is_remote = StorageClass.objects.filter(name=target).exclude(backend="").exists()
        tiers = (source, target) if is_remote else (source,)
        where, *values = _selection(source, target)
        steps = moving.run_lane(TRANSITION, moves.transition, cursor, tiers, where, *values)
        if is_remote and source != target:
            steps = _with_current_location(steps)
        # From a tier to itself, versions get local copies, which a copy of the store needs too.
        only_fetches = source == target and instance.is_copy()
        yield from _as_owner(target, steps) if is_remote and not only_fetches else steps
        return
    if lanes.is_first_run(cursor, context):
        transfers.retry_now(TRANSITION.name)
    routes = []
    if not lanes.is_waiting(cursor):
        for name in remote_names():
            for step in _queue_locked_versions(name):
                lanes.queue(TRANSITION, _routes())  # a long review must delay no other move
                yield step
        routes = _routes()
    failures = partial(moving.failures_since, TRANSITION)
    yield from lanes.coordinate(TRANSITION, routes, cursor, context, failures=failures)


def _with_current_location(steps: Iterator[Step]) -> Iterator[Step]:
    """A missing commit may have moved the tier, and a copy at the old place would be lost."""
    wait_if_commits_may_be_missing()
    for step in steps:
        yield step
        wait_if_commits_may_be_missing()


def _as_owner(tier_name: str, steps: Iterator[Step]) -> Iterator[Step]:
    place = TierPlace(tier_name)
    place.require_owner()
    for step in steps:
        yield step
        place.require_owner()


def _queue_locked_versions(tier_name: str) -> Iterator[Step]:
    """Queue the locked versions that only a tier holds, unless it is declared immutable."""
    while upkeep.refresh_unknown(tier_name):
        yield Step(done=0, cursor={})
    wanted = upkeep.unprotected(tier_name, RemoteCopy.Local.NONE)
    while page := list(wanted[:100]):
        queued: int = blocking.call(upkeep.queue_fetches, page)
        if not queued:
            return
        yield Step(done=0, cursor={})


def _routes() -> list[str]:
    """The routes that may have work. A route without any ends at once."""
    fetching = RemoteCopy.Local.FETCHING
    tiers = [name for name in remote_names() if upkeep.live(name).filter(local_copy=fetching)[:1]]
    return [
        f"{source}>{row.name}"
        for row in control.listing()
        if moving.rows(f"SELECT FROM version WHERE {_QUEUED_FOR} LIMIT 1", row.name)
        for source in (LOCAL, *tiers)
    ]


def _selection(source: str, target: str) -> tuple[str, ...]:
    if source == LOCAL:
        return f"{_QUEUED_FOR} AND NOT {_IS_REMOTE_ONLY}", target
    return f"{_QUEUED_FOR} AND {_TIER} = %s AND {_IS_REMOTE_ONLY}", target, source
