"""Removes what nothing names any more: dead segments, replaced layouts, what lost attempts left.

A round looks for segments no extent names and buries them, trashes the files of retired rows
whose grace is over, unlinks old trash. Now and then (`drive:N`) a drive's files are compared with
the rows: what no intent announced is retired as well, for the next round.

Deleting is the last step of everything: the decision is made under the row's lock, then the files
go to trash, then the row says so, and only a day later are they unlinked.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from objects.maintenance import rewrite
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_core.base.failpoints import declare
from objstore_core.django_helpers import statements
from objstore_core.jobs import control, trusted_clock
from objstore_core.jobs.catalogue import COLLECT, ENCODE, REPAIR
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster import holds
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import garbage, layouts, orphans, retired
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.maintenance.retired import RetiredRow
from storage_nodes.salvage import losses
from workers.helpers import adoption
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context
from workers.runtime.registry import handles

DRIVE = "drive:"
BATCH = 100
PAGE = 1000
_DELTAS_PER_STEP = 20_000
# A round ends after so long, whatever is left: others wait for the worker, and the next comes soon.
ROUND_S = 10.0
# Files nobody announced are left alone until they are this old.
ORPHAN_AGE_S = 86_400.0
SCAN_EVERY = timedelta(hours=6)
# A row whose drive does not answer, or whose successor is not whole, is looked at again then; one
# whose drives are away for long, a lost drive may have millions, rarely.
AGAIN_AFTER_S = 60.0
AWAY_S = 1800.0
# Under pressure trash goes earlier, though not before whoever still reads it has finished.
LEAST_IN_TRASH_S = 60.0

CLAIMED = declare(
    "collect.claimed", point="C13", doc="a retired row may be cleared, nothing trashed"
)

# Segments looked at for extents in one round; the next goes on behind them.
PAGES = 20
# What was to be done to a segment so long ago, and nobody owes, is owed again. Jobs that failed are
# done again after a longer time: an operator should see them first.
FORGOTTEN_S = 300.0
FAILED_S = 3600.0

SCANNED = "SELECT max(finished) FROM job_done WHERE family = %(family)s AND subject = %(subject)s"


@handles(COLLECT)
def collect(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One round; or one drive's files compared with the rows."""
    here = storage()
    if subject.startswith(DRIVE):
        yield from _scan(int(subject.removeprefix(DRIVE)), cursor, here)
        return
    layouts.pull_back()
    done, seen = 0, cursor or control.last_cursor(COLLECT) or str(UUID(int=0))
    while rewrite.fold_ledger(_DELTAS_PER_STEP):
        yield Step(done=done, cursor=seen)
    parts = (_abandoned(), _unnamed(seen), trash_due(here, context), _empty(here))
    is_permitted = holds.may_collect()
    for part in parts if is_permitted else ():
        for now_seen in part:
            done, seen = done + 1, now_seen or seen
            yield Step(done=done, cursor=seen)
    layouts.owe_forgotten(FORGOTTEN_S, BATCH)
    control.retry_failed([ENCODE, REPAIR], FAILED_S, BATCH)
    if is_permitted:
        retired.forget(config().jobs.trash_s, PAGE)
        _owe_scans(here)


def _abandoned() -> Iterator[str | None]:
    while layouts.bury_abandoned(BATCH, config().jobs.grace_s):
        yield None


def _unnamed(seen: str) -> Iterator[str | None]:
    """Bury what nobody names among the next pages of segments, from the beginning after the end."""
    after = UUID(seen)
    for _ in range(PAGES):
        last, candidates = rewrite.unnamed(after, PAGE)
        for segment_id in candidates:
            rewrite.bury(segment_id, config().jobs.grace_s)
            yield None
        after = last or UUID(int=0)
        yield str(after)
        if last is None:
            return


def trash_due(here: Storage, context: Context) -> Iterator[str | None]:
    until = clock.monotonic() + ROUND_S
    # Nothing is asked of drives that are away: what they hold may be needed when they return.
    retired.put_off_all_on(here.away(), AWAY_S)
    while rows := retired.due(BATCH):
        for row in rows:
            if clock.monotonic() > until:
                return
            now = layouts.successor(row.segment)
            if (
                _rebuild_needs(row, now)
                or not _is_whole(now, here)
                or _may_have_lost_bytes(row, now, here)
            ):
                retired.put_off(row, AGAIN_AFTER_S)
            elif now is not None and _would_spread(row, now, here):
                enqueue(REPAIR, now.id, priority=now.rules.parity)
                retired.put_off(row, AGAIN_AFTER_S)
            else:
                context.check()
                is_replaced = run(garbage.is_replaced(row, now, here.stores))
                _clear(row, here, is_replaced=is_replaced)
            yield None


def _clear(row: RetiredRow, here: Storage, *, is_replaced: bool = False) -> None:
    if not (claimed := retired.claim(row)):
        retired.put_off(row, AGAIN_AFTER_S)
        return
    drives = [0 if here.is_removed(drive) else drive for drive in claimed]
    CLAIMED.hit()
    if run(garbage.trash(row, drives, here.stores, is_replaced=is_replaced)):
        retired.trashed(row)
    else:
        away = here.away()
        retired.put_off(row, AWAY_S if any(n in away for n in drives) else AGAIN_AFTER_S)
    _notice(row, drives)


def _notice(row: RetiredRow, drives: Sequence[int]) -> None:
    """Of a worker that was held up: another has cleared these drives before, and a repair has used
    one of them since. What is live has to come back out of the trash.
    """
    now = layouts.segment(row.segment)
    if now is None or now.epoch != row.epoch or now.state == "dead":
        return
    for index, (cleared, live) in enumerate(zip(drives, now.drives, strict=False)):
        if cleared and cleared == live:
            layouts.noticed(now, index, "missing")


def _rebuild_needs(row: RetiredRow, now: SegmentRow | None) -> bool:
    """Whether live bytes have moved from these files to a place that the journal lacks."""
    if row.is_journaled or now is None or now.state == "dead":
        return False
    return now.id != row.segment or now.epoch > row.epoch


def _is_whole(now: SegmentRow | None, here: Storage) -> bool:
    """Whether what has the bytes now, a later layout, other drives or a gathered segment, needs
    nothing but what it names; what it lacks is owed to repair.
    """
    if now is None or now.state == "dead":
        return True
    needed, width = now.rules.needed, len(now.drives)
    found = len(run(garbage.present(now, here.stores)) - layouts.known_damage(now).keys())
    if found < width:
        enqueue(REPAIR, now.id, priority=found - needed)
    return found >= min(width, max(needed + 1, width - 1))


def _may_have_lost_bytes(row: RetiredRow, now: SegmentRow | None, here: Storage) -> bool:
    if now is None or now.state == "dead" or not losses.may_have_lost_bytes(row, now):
        return False
    return any(drive and not here.is_removed(drive) for drive in row.drives)


def _would_spread(row: RetiredRow, now: SegmentRow, here: Storage) -> bool:
    """Whether the row is of a single shard that had better lie where it was."""
    moved = [(index, drive) for index, drive in enumerate(row.drives) if drive]
    if len(moved) != 1 or (now.id, now.epoch) != (row.segment, row.epoch) or now.state == "dead":
        return False
    return adoption.would_spread(now, *moved[0], here)


def _empty(here: Storage) -> Iterator[str | None]:
    jobs = config().jobs
    for store in here.stores.values():
        try:
            run(
                garbage.empty(
                    store,
                    keep_s=jobs.trash_s + trusted_clock.doubt_s(),
                    least_s=min(LEAST_IN_TRASH_S, jobs.trash_s),
                    fraction=jobs.trash_fraction,
                )
            )
        except StoreError, OSError:
            continue  # its turn comes when it is back
        yield None


def _owe_scans(here: Storage) -> None:
    for drive in sorted(here.stores):
        subject = f"{DRIVE}{drive}"
        last = statements.rows(SCANNED, family=COLLECT.name, subject=subject)[0][0]
        if last is None or clock.now() - last > SCAN_EVERY:
            enqueue(COLLECT, subject)


def _scan(drive: int, cursor: Any, here: Storage) -> Iterator[Step]:
    done, after = cursor or [0, None]
    store = here.stores.get(drive)
    if store is None:
        return
    try:
        while page := run(garbage.page_of_names(store, ShardName.parse(after) if after else None)):
            if not holds.may_collect(drive):
                raise NotYet(
                    "the drive may have data that the database lacks", after_s=AGAIN_AFTER_S
                )
            strangers = orphans.among(drive, page)
            age_s = ORPHAN_AGE_S + trusted_clock.doubt_s()
            # Only a comparison with the journal since the file was written rules out a lost row.
            age_s = max(age_s, orphans.seconds_since_comparison())
            orphans.retire(drive, run(garbage.untouched(store, strangers, age_s)))
            done, after = done + len(page), str(ShardName(*page[-1]))
            yield Step(done=done, cursor=[done, after])
    except (StoreError, OSError) as why:
        raise NotYet(f"the drive is unreachable: {why}", after_s=AGAIN_AFTER_S) from why
