"""Deletes, copies, moves and restores many objects: each by itself, or all in one transaction.

A move is always one transaction, which fails if the source is no longer the version it copied.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from objects.access import mfa
from objects.access.requester import Requester
from objects.engine import renaming
from objects.metadata.commits import Outcome, Row
from objects.metadata.found import Question
from objects.metadata.outcomes import refusal
from objects.services import other_cells
from objects.services.batches import batch_cells, overwrites
from objects.services.batches.batch_log import audit_denials, log_items
from objects.services.batches.batch_plan import Item, Plan, plan
from objects.store import Store
from objects.values import wire
from objects.values.client import MFA_HEADER
from objstore_core.base.errors import (
    InvalidArgument,
    InvalidRequest,
    PreconditionFailed,
    SlowDown,
    StoreError,
)
from objstore_core.base.io import progress
from objstore_core.base.names import is_bucket_name

log = logging.getLogger(__name__)

T = TypeVar("T")

MAX_ITEMS = 1000
MAX_CONCURRENCY = 100
DEFAULT_CONCURRENCY = 10
# `planned`: in a dry run. `aborted`: another item of an atomic batch failed, or lacks an MFA code.
STATUSES = ("succeeded", "unchanged", "planned", "failed", "aborted")
_ATTEMPTS = 5


@dataclass(frozen=True, slots=True)
class Result:
    """`new_version_id` names the version or delete marker that the item created."""

    item: Item
    status: str
    new_version_id: str | None = None
    error: StoreError | None = None

    @property
    def problem(self) -> dict[str, str] | None:
        """The error as a client may see it."""
        if self.error is None:
            return None
        shown = self.error.public
        detail = self.error.message if shown is type(self.error) else shown.says
        return {"code": shown.code, "detail": detail}


async def run(
    store: Store,
    who: Requester,
    items: Sequence[Item],
    *,
    concurrency: int = DEFAULT_CONCURRENCY,
    dry_run: bool = False,
    atomic: bool = False,
) -> list[Result]:
    """One result per item, in order."""
    _check_items(items)

    names = {name for item in items for name in (item.bucket, item.destination[0])}
    homes = await other_cells.homes_elsewhere(store, names)
    if atomic and homes:
        raise InvalidRequest(
            f"An atomic batch must stay within one cell, and {min(homes)} is in another one."
        )

    async def run_one(item: Item) -> Result:
        if item.bucket in homes or item.destination[0] in homes:
            return Result(item, *await batch_cells.run(store, who, item, homes, dry_run))
        return (await _run_together(store, who, [item], 1, dry_run))[0]

    if atomic and items:
        results = await _run_together(store, who, items, concurrency, dry_run)
    elif any(refusals := await _mfa_refusals(store, who, items)):
        results = _aborted(items, refusals)
    else:
        results = [
            Result(item, "failed", error=result) if isinstance(result, StoreError) else result
            for item, result in zip(items, await _map(run_one, items, concurrency), strict=True)
        ]
    tried = [(one.item, one.error) for one in results if one.status in ("succeeded", "failed")]
    if not dry_run:
        await log_items(store, who, tried)
    await audit_denials(store, who, tried)
    return results


async def restore(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None
) -> Result:
    """Make a copy of a version current. Without `version_id`, undo a delete."""
    (result,) = await run(store, who, [Item("restore", bucket, key, version_id)])
    if result.error is not None:
        raise result.error
    return result


def _check_items(items: Sequence[Item]) -> None:
    """Items run in no order, so none may overwrite a key that another one uses."""
    if len(items) > MAX_ITEMS:
        raise InvalidArgument(f"A batch has at most {MAX_ITEMS} items.", argument_name="operations")
    keys = [{(item.bucket, item.key), item.destination} for item in items]
    uses = Counter(key for used in keys for key in used)
    for index, (item, used) in enumerate(zip(items, keys, strict=True)):
        written = used if item.operation == "move" else {item.destination}
        if item.operation != "delete" and any(uses[key] > 1 for key in written):
            raise InvalidArgument(
                f"Item {index} changes a key that another item uses. Send separate batches.",
                argument_name="operations",
            )


async def _mfa_refusals(
    store: Store, who: Requester, items: Sequence[Item]
) -> list[StoreError | None]:
    """Each item's error for a missing or wrong code, which stops all items as in DeleteObjects."""
    names = [
        item.bucket if item.operation == "delete" and item.version_id else "" for item in items
    ]
    errors: dict[str, StoreError | None] = {}
    for name in filter(is_bucket_name, set(names)):
        bucket = (await store.look(Question(None, name))).bucket
        if bucket is None or not bucket.plan.has_mfa_delete or bucket.role:
            continue
        deletes = [item for item, one in zip(items, names, strict=True) if one == name]
        errors[name] = await _mfa_refusal(store, who, deletes)
    return [errors.get(name) for name in names]


async def _mfa_refusal(store: Store, who: Requester, deletes: Sequence[Item]) -> StoreError | None:
    """A delete that fails for another reason says nothing about the code."""
    for item in deletes:
        try:
            await plan(store, who, item)
            break
        except StoreError as error:
            if mfa.is_missing(error) or (MFA_HEADER in who.client.headers and not who.mfa_device):
                return error
    return None


async def _run_together(
    store: Store, who: Requester, items: Sequence[Item], concurrency: int, dry_run: bool
) -> list[Result]:
    buckets = {name for item in items for name in (item.bucket, item.destination[0])}
    may_rename = len(buckets) == 1 and all(item.operation == "move" for item in items)
    planner = partial(
        plan if len(items) == 1 else _plan_without_rewrite, store, who, may_rename=may_rename
    )
    for _ in range(_ATTEMPTS):
        planned = await _map(planner, items, concurrency)
        plans = [one for one in planned if isinstance(one, Plan)]
        if len(plans) < len(items):
            return _aborted(items, [None if isinstance(one, Plan) else one for one in planned])
        if dry_run:
            statuses = ["planned" if one.rows else "unchanged" for one in plans]
            return list(map(Result, items, statuses))
        if plans[0].rename:
            if results := await _rename(store, items, plans):
                return results
            continue
        await asyncio.gather(*(one.count_read(store) for one in plans))
        outcomes = await _commit(store, plans)
        verdicts = {outcome.outcome for of_item in outcomes for outcome in of_item}
        if verdicts <= {"done"}:
            return list(map(_committed, items, plans, outcomes))
        # Plan again if permissions changed, or a segment was rewritten, since the look-up.
        if verdicts.isdisjoint({"moved", "closed"}):
            return _aborted(items, list(map(_error, plans, outcomes)))
    raise SlowDown()


async def _plan_without_rewrite(
    store: Store, who: Requester, item: Item, *, may_rename: bool
) -> Plan:
    """Newly written bytes cannot wait for the other items: their segment closes meanwhile."""
    planned = await plan(store, who, item, may_rename=may_rename)
    if planned.copy is not None and not planned.copy.shares_bytes:
        raise InvalidRequest("An atomic batch cannot copy to another storage policy or encryption.")
    return planned


async def _rename(
    store: Store, items: Sequence[Item], plans: Sequence[Plan]
) -> list[Result] | None:
    """Commit moves within one bucket. None if they must be planned again."""
    renames, found = [one.rename for one in plans if one.rename], plans[0].found
    assert len(renames) == len(plans), "a batch of several items rewrites none"
    assert found.bucket is not None
    if any(row.decision != found.decision for one in plans for row in one.rows):
        return None
    outcome, place = await renaming.commit(store, renames)
    if outcome.outcome == "done":
        return [
            Result(item, "succeeded", renaming.result(found.bucket, one).version_id)
            for item, one in zip(items, renames, strict=True)
        ]
    if outcome.outcome in ("moved", "closed"):
        return None
    error = _refusal(renames[place].put, outcome)
    return _aborted(items, [error if index == place else None for index in range(len(items))])


async def _commit(store: Store, plans: Sequence[Plan]) -> list[list[Outcome]]:
    rows = [row for one in plans for row in one.rows]
    store.refuse_growth(rows)
    async with AsyncExitStack() as stack:
        for one in plans:
            if one.copy is not None:
                await stack.enter_async_context(one.copy.staged(store))
        bucket = plans[0].found.bucket
        assert bucket is not None
        outcomes = iter(await store.commits.commit_all(rows, bucket.tenant_id))
    return [[next(outcomes) for _ in one.rows] for one in plans]


def _committed(item: Item, planned: Plan, outcomes: list[Outcome]) -> Result:
    if not outcomes:
        return Result(item, "unchanged")
    first = outcomes[0]
    if first.version_id is None or first.version_id != planned.rows[0].body.get("id"):
        return Result(item, "succeeded")
    return Result(item, "succeeded", wire.shown(first.version_id, is_null=first.is_null))


def _error(planned: Plan, outcomes: list[Outcome]) -> StoreError | None:
    for row, outcome in zip(planned.rows, outcomes, strict=True):
        if outcome.outcome != "done":
            return _refusal(row, outcome)
    return None


def _refusal(row: Row, outcome: Outcome) -> StoreError:
    if outcome.outcome == "precondition" and row.conditions and "none_match" in row.conditions:
        return PreconditionFailed(overwrites.TAKEN)
    if outcome.outcome in ("precondition", "changed"):
        return PreconditionFailed("The object was overwritten or deleted meanwhile.")
    return refusal(outcome, row)


def _aborted(items: Sequence[Item], errors: Sequence[StoreError | None]) -> list[Result]:
    return [
        Result(item, "failed" if error else "aborted", error=error)
        for item, error in zip(items, errors, strict=True)
    ]


async def _map(
    work: Callable[[Item], Awaitable[T]], items: Sequence[Item], concurrency: int
) -> list[T | StoreError]:
    slots = asyncio.Semaphore(max(1, min(concurrency, MAX_CONCURRENCY)))

    async def attempt(item: Item) -> T | StoreError:
        async with slots:
            try:
                return await work(item)
            except StoreError as error:
                if error.public.status >= 500:
                    log.error("Batch item failed", extra={"key": item.key}, exc_info=error)
                return error
            finally:
                progress.advance()

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(attempt(item)) for item in items]
    return [task.result() for task in tasks]
