"""The pass that `transition`, `restore` and `reencode` share: apply a move to selected versions."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, NamedTuple
from uuid import UUID

from django.db import transaction

from core.errors import OperationAborted, StoreError
from core.observability import metrics
from django_common import statements
from jobs.catalogue import Family
from jobs.step import NotYet, Step
from objects import blocking
from objects.lifecycle.selection import PREFER_INDEXES
from objects.maintenance import indexes
from objects.metadata import wire
from objects.metadata.found import Found, Question
from objects.store import Store

log = logging.getLogger(__name__)

Move = Callable[[Store, Found], Awaitable[bool]]

# A step moves versions concurrently, so that small ones share their writes and commits.
STEP_VERSIONS = 32
STEP_BYTES = 32 << 20
# After so many failures in a row between two classes, a pass skips the others on that route.
_MAX_FAILURES = 100
_MAX_COUNTED = 1_000_000
_PAGE = """
    SELECT bucket_id::text, key, rank, id, (SELECT name FROM bucket b WHERE b.id = bucket_id),
           is_null, size, concat(storage_class, ' ', tiering ->> 'target')
      FROM version WHERE {} AND (bucket_id, key, rank) > (%s::uuid, %s, %s)
     ORDER BY version.bucket_id, key, rank LIMIT %s
"""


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
    """A version that fails does not stop the others; the job then fails and starts over."""
    # Concurrent passes would be safe, but would transfer everything twice.
    lock = f"{job.name} {values}"
    if not statements.one("SELECT pg_try_advisory_lock(hashtextextended(%s, 0))", lock):
        raise NotYet("another pass is running", after_s=2)
    try:
        yield from _steps(job, move, _Cursor(**cursor or {}), where, *values)
    finally:
        statements.one("SELECT pg_advisory_unlock(hashtextextended(%s, 0))", lock)


def _steps(job: Family, move: Move, state: _Cursor, where: str, *values: Any) -> Iterator[Step]:
    if not state.done:
        count = f"SELECT count(*) FROM (SELECT FROM version WHERE {where} LIMIT %s) v"
        [(total,)] = _rows(count, *values, _MAX_COUNTED)
        state.total = total if total < _MAX_COUNTED else None
    while batch := _next_batch(where, *values, *state.after):
        blocking.call(_move_batch, job, move, batch, state)
        state.after, state.done = batch[-1][:3], state.done + len(batch)
        total = None if state.total is None else max(state.total, state.done)
        yield Step(done=state.done, total=total, cursor=asdict(state))
    if state.error:
        yield Step(done=0, cursor=asdict(_Cursor()))
        raise OperationAborted(state.error)


@transaction.atomic
def _rows(statement: str, *values: Any) -> list[tuple[Any, ...]]:
    statements.changed(PREFER_INDEXES)
    return statements.rows(statement, *values)


def _next_batch(where: str, *values: Any) -> list[_Candidate]:
    batch = [_Candidate(*row) for row in _rows(_PAGE.format(where), *values, STEP_VERSIONS)]
    while len(batch) > 1 and sum(one.size for one in batch) > STEP_BYTES:
        batch.pop()
    return batch


async def _move_batch(
    store: Store, job: Family, move: Move, batch: list[_Candidate], state: _Cursor
) -> None:
    async def move_one(one: _Candidate) -> None:
        version_id = wire.NULL if one.is_null else one.id.hex
        try:
            found = await store.look(Question(None, one.bucket, one.key, version_id, True))
            if found.version and found.version.id == one.id and await move(store, found):
                metrics.tier_moves.add((job.name, "done"))
                state.failures.pop(one.route, None)
        except StoreError as error:
            metrics.tier_moves.add((job.name, "failed"))
            state.failures[one.route] = state.failures.get(one.route, 0) + 1
            state.error = f"Could not move {one.bucket}/{one.key}: {error.message}"
            log.warning(
                "Could not move a version", extra={"version": one.id.hex, "why": error.message}
            )

    async with asyncio.TaskGroup() as tasks:
        for one in batch:
            if state.failures.get(one.route, 0) < _MAX_FAILURES:
                tasks.create_task(move_one(one))
