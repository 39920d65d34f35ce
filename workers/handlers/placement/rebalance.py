"""Walks all segments and makes the moves that `storage_nodes.cluster.balance` plans.

The health monitor queues a pass whenever the writable drives change. A segment that is written or
repaired with too many shards in one place gets a job of its own (`storage_nodes/sql/spread.sql`).
"""

from collections.abc import Iterator, Mapping
from dataclasses import asdict, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import LONGEST_WAIT_S, REBALANCE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster import balance, draining
from storage_nodes.cluster.balance import Load, Planner
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import AT_REST, SHARD_BYTES, SegmentRow
from workers.handlers.placement.moves import move_shard, plan
from workers.helpers.storage import Storage, storage
from workers.runtime.context import Context
from workers.runtime.pacing import RateLimit
from workers.runtime.registry import handles

# Segments that need no move are passed in steps of this many.
PAGE = 200
# A pass in which moves failed, as while a node restarts, is repeated after this long.
RETRY_AFTER = timedelta(seconds=60)
# So is one that began while badly spread segments were still open, as a pack is just after a join.
OPEN_RETRY_AFTER = timedelta(seconds=20)

# Fresh copies that are about to be erasure-coded are not worth moving.
_SETTLED = f"""{AT_REST} AND (state = 'stored' OR starts_with(storage_policy, 'rep-')
    OR coalesce(sealed_at, created)
       NOT BETWEEN now() - interval '10 minutes' AND now() + interval '1 hour')"""
_HELD = f"""
SELECT drive, sum({SHARD_BYTES})::bigint, sum({SHARD_BYTES}::float8 ^ 2)
  FROM segment, unnest(drives) AS drive WHERE {_SETTLED} GROUP BY drive
"""


@handles(REBALANCE)
def rebalance(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass. Progress counts segments."""
    if context.detail.get("segment"):
        yield from _spread_one(UUID(subject), context)
        return
    if not context.detail.get("full"):
        # The schedule only queues the one job that moves: two would each fill a new drive.
        enqueue(REBALANCE, detail={"full": True})
        return
    here = storage()
    cursor = cursor or _begin(here)
    loads = {int(drive): Load(**load) for drive, load in cursor["loads"].items()}
    planner = _planner(here, loads)
    limit = RateLimit(config().jobs.move_rate)
    done, failed = cursor["done"], cursor["failed"]
    for row in layouts.walk(cursor["after"], f"{_SETTLED} AND created <= %s", cursor["began"]):
        outcomes = list(_move_shards(row, planner, here, context))
        done, failed = done + 1, failed or not all(outcomes)
        if outcomes or done % PAGE == 0:
            cursor = cursor | {
                "after": str(row.id),
                "done": done,
                "failed": failed,
                "loads": _to_json(loads),
            }
            step = Step(done=done, total=max(done, cursor["total"]), cursor=cursor)
            yield from limit.after(sum(outcomes) * row.shard_bytes, step)
    if failed:
        enqueue(REBALANCE, "retry", run_at=clock.now() + RETRY_AFTER)
    elif cursor.get("skips_crowded"):
        # Longer after a long pass, so that an upload of hours does not keep passes running.
        took = clock.now() - datetime.fromisoformat(cursor["began"])
        wait = min(max(OPEN_RETRY_AFTER, 10 * took), timedelta(seconds=LONGEST_WAIT_S))
        enqueue(REBALANCE, "retry", run_at=clock.now() + wait)
    yield Step(done=done, total=done)


def _spread_one(segment_id: UUID, context: Context) -> Iterator[Step]:
    row = layouts.segment(segment_id)
    if row is None or row.state not in ("sealed", "stored"):
        return
    here = storage()
    outcomes = list(_move_shards(row, _planner(here, {}), here, context))
    limit = RateLimit(config().jobs.move_rate)
    yield from limit.after(sum(outcomes) * row.shard_bytes, Step(done=1, total=1))
    if not all(outcomes) or here.silent():
        raise NotYet("a drive does not answer", after_s=OPEN_RETRY_AFTER.total_seconds())


def _planner(here: Storage, loads: dict[int, Load]) -> Planner:
    writable = here.writable()
    return Planner({**here.drives, **{one.id: one for one in writable}}, writable, loads)


def _begin(here: Storage) -> dict[str, Any]:
    draining.resume_unfinished()
    held = {drive: (size, squares) for drive, size, squares in statements.rows(_HELD)}
    return {
        "began": statements.one("SELECT clock_timestamp()::text"),
        "after": None,
        "done": 0,
        "total": layouts.count(_SETTLED),
        "failed": False,
        "skips_crowded": _has_crowded_open_segments(here),
        "loads": _to_json(balance.loads(here.for_journal(), held)),
    }


def _has_crowded_open_segments(here: Storage) -> bool:
    """Whether a segment that is still being written will need a move once it is at rest."""
    planner = _planner(here, {})
    return any(
        set(row.drives) <= planner.drives.keys() and planner.next_move(row)
        for row in layouts.walk(None, "state IN ('open', 'writing')")
    )


def _to_json(loads: Mapping[int, Load]) -> dict[str, Any]:
    return {str(drive): asdict(load) for drive, load in loads.items()}


def _move_shards(
    row: SegmentRow, planner: Planner, here: Storage, context: Context
) -> Iterator[bool]:
    """Yields whether each move succeeded. Degraded segments are left to repair."""
    for _ in range(len(row.drives)):
        if any(drive not in planner.drives or here.is_lost(drive) for drive in row.drives):
            return
        if planner.next_move(row) is None or layouts.known_damage(row):
            return
        now = layouts.segment(row.id)
        if now is None or now.state == "dead":
            return
        choose = partial(Planner.next_move, row=row)
        move = plan(row, planner, choose, here) if now.is_where(row) else None
        if move is None or not move_shard(row, move, here, context):
            yield False
            return
        planner.moved(row, move)
        yield True
        drives = (*row.drives[: move.index], move.drive, *row.drives[move.index + 1 :])
        row = replace(row, drives=drives)
