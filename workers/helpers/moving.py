"""The pass that `transition`, `restore` and `reencode` share: apply a move to selected versions."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, NamedTuple
from uuid import UUID

from django.db import transaction

from objects.maintenance import indexes
from objects.metadata.found import Found, Question
from objects.models import Transfer
from objects.services.lifecycle.selection import PREFER_INDEXES
from objects.services.tiers.moves import Result
from objects.store import Store
from objects.tiers import copies, transfers
from objects.tiers.registered import checked_tier
from objects.values import wire
from objstore_core.base import clock
from objstore_core.base.errors import DataLost, OperationAborted, StoreError
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import Family
from objstore_core.jobs.step import NotYet, Step
from workers.helpers import lanes
from workers.runtime import stopping

log = logging.getLogger(__name__)

Move = Callable[[Store, Found], Awaitable[Result]]

# In the subject of a lane, the drives. Class names are in upper case.
LOCAL = "local"
# A step moves versions concurrently, so that small ones share their writes and commits.
STEP_VERSIONS = 32
STEP_BYTES = 32 << 20
# After so many failures in a row between two classes, a pass skips the others on that route.
_MAX_FAILURES = 100
_MAX_COUNTED = 1_000_000
_MAX_NAMED = 5
_PAGE = """
    SELECT bucket_id::text, key, rank, id, (SELECT name FROM bucket b WHERE b.id = bucket_id),
           is_null, size, concat(storage_class, ' ', tiering ->> 'target')
      FROM version WHERE {} AND (bucket_id, key, rank) > (%s::uuid, %s, %s)
     ORDER BY version.bucket_id, key, rank LIMIT %s
"""
# Its parameter is the name of the job type.
IS_NOT_BACKING_OFF = """NOT EXISTS (
    SELECT FROM tier_transfer t
     WHERE t.version_id = version.id AND t.job = %s AND t.retry_at > now() OFFSET 0)"""


class _Candidate(NamedTuple):
    bucket_id: str
    key: str
    rank: int
    id: UUID
    bucket: str
    is_null: bool
    size: int
    route: str


@dataclass
class _Cursor:
    after: Sequence[Any] = (str(UUID(int=0)), "", 0)
    done: int = 0
    total: int | None = None
    error: str = ""
    failures: dict[str, int] = field(default_factory=dict)


def require_index(name: str) -> None:
    if name in indexes.missing():
        raise NotYet("waiting for the indexes job", after_s=60)


def run(job: Family, move: Move, cursor: Any, where: str, *values: Any) -> Iterator[Step]:
    """One pass, which finishes each version before it goes on.

    A version that fails does not stop the others; the job then fails and starts over.
    """
    state = _Cursor(**cursor or {})
    if not state.done:
        state.total = _count(where, *values)
    while batch := _next_batch(where, *values, *state.after):
        unfinished = _move_batch(job, move, batch, state)
        while unfinished:
            yield Step(done=state.done, total=state.total, cursor=asdict(state))
            unfinished = _move_batch(job, move, unfinished, state)
        state.after, state.done = batch[-1][:3], state.done + len(batch)
        yield Step(done=state.done, total=_total(state), cursor=asdict(state))
    if state.error:
        yield Step(done=0, cursor=asdict(_Cursor()))
        raise OperationAborted(state.error)


def run_lane(
    job: Family, move: Move, cursor: Any, tiers: Collection[str], where: str, *values: Any
) -> Iterator[Step]:
    """Passes over versions that a move takes out of `where`, until none is left.

    A large version gets one step in each pass, so it never keeps the others waiting. A version
    that fails backs off alone. The job fails only if one of `tiers` is down, or nothing works.
    """
    is_resumed = isinstance(cursor, dict) and "pass" in cursor
    state = _Cursor(**cursor["pass"]) if is_resumed else _Cursor(total=_count(where, *values))
    repeats = is_resumed and cursor["repeats"]
    where, values = f"{where} AND {IS_NOT_BACKING_OFF}", (*values, job.name)
    while (batch := _next_batch(where, *values, *state.after)) or repeats:
        if batch:
            for name in set(tiers) - {LOCAL}:
                lanes.call(checked_tier, name)
            unfinished = _move_batch(job, move, batch, state)
            state.after, state.done = batch[-1][:3], state.done + len(batch) - len(unfinished)
            repeats = repeats or bool(unfinished)
        else:
            state.after, repeats = _Cursor.after, False
        if is_hopeless := sum(state.failures.values()) >= _MAX_FAILURES:
            state.failures = {}
        position = {"pass": asdict(state), "repeats": repeats}
        yield Step(done=state.done, total=_total(state), cursor=position)
        if is_hopeless:
            raise OperationAborted(state.error)


def failures_since(job: Family, began: str) -> list[str]:
    """The first few versions that the job has failed to move since then."""
    failed = Transfer.objects.filter(job=job.name, changed__gte=began)
    failed = failed.exclude(error__in=("", DataLost.says))
    named = [_described(row.bucket, row.key, row.error) for row in failed[: _MAX_NAMED + 1]]
    if len(named) > _MAX_NAMED:
        named[-1] = "`objstore tier problems` lists more"
    return named


@transaction.atomic
def rows(statement: str, *values: Any) -> list[tuple[Any, ...]]:
    """A query of `version` that must use an index, whatever the statistics say."""
    statements.changed(PREFER_INDEXES)
    return statements.rows(statement, *values)


def _count(where: str, *values: Any) -> int | None:
    count = f"SELECT count(*) FROM (SELECT FROM version WHERE {where} LIMIT %s) v"
    [(total,)] = rows(count, *values, _MAX_COUNTED)
    return total if total < _MAX_COUNTED else None


def _total(state: _Cursor) -> int | None:
    return None if state.total is None else max(state.total, state.done)


def _next_batch(where: str, *values: Any) -> list[_Candidate]:
    batch = [_Candidate(*row) for row in rows(_PAGE.format(where), *values, STEP_VERSIONS)]
    while len(batch) > 1 and sum(one.size for one in batch) > STEP_BYTES:
        batch.pop()
    return batch


def _move_batch(
    job: Family, move: Move, batch: list[_Candidate], state: _Cursor
) -> list[_Candidate]:
    """Give each version one step, and return those that need more."""
    batch = [one for one in batch if state.failures.get(one.route, 0) < _MAX_FAILURES]
    results = list(zip(batch, lanes.call(_move_all, move, batch), strict=True))
    transfers.finish(job.name, [one.id for one, result in results if result is Result.MOVED])
    for one, result in results:
        if result is Result.MOVED:
            metrics.tier_moves.add((job.name, "done"))
            state.failures.pop(one.route, None)
        elif isinstance(result, str):
            metrics.tier_moves.add((job.name, "failed"))
            if result != DataLost.says:  # status reports that, and no retry of the job would help
                state.failures[one.route] = state.failures.get(one.route, 0) + 1
                state.error = _described(one.bucket, one.key, result)
            transfers.fail(job.name, one.id, one.bucket, one.key, one.size, result)
    return [one for one, result in results if result is Result.UNFINISHED]


async def _move_all(store: Store, move: Move, batch: list[_Candidate]) -> list[Result | str]:
    async def move_one(one: _Candidate) -> Result | str:
        version_id = wire.NULL if one.is_null else one.id.hex
        try:
            while True:
                found = await store.look(Question(None, one.bucket, one.key, version_id, True))
                if not found.version or found.version.id != one.id:
                    return Result.UNCHANGED
                result = await move(store, found)
                if result is not Result.UNFINISHED or clock.monotonic() >= until:
                    return result
        except Exception as error:  # whatever is wrong with one version, the others go on
            if stopping.is_requested():
                return Result.UNFINISHED
            is_known = isinstance(error, StoreError)
            why = error.message if isinstance(error, StoreError) else repr(error)
            about = {"version": one.id.hex, "why": why}
            log.warning("Could not move a version", extra=about, exc_info=not is_known)
            return why

    until = clock.monotonic() + copies.STEP_S
    return await asyncio.gather(*map(move_one, batch))


def _described(bucket: str, key: str, error: str) -> str:
    return f"Could not move {bucket}/{key}: {error}"
