"""Empties a drive: first its shards, then its journal files."""

from collections.abc import Iterator
from functools import partial
from typing import Any

from objects.maintenance import rewrite
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    StoreError,
)
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import DRAIN, JOURNAL
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster import default_policy
from storage_nodes.cluster.balance import Planner
from storage_nodes.cluster.draining import ON_DRIVE
from storage_nodes.cluster.placement import in_group
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files as journal_files
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import AT_REST, SegmentRow
from storage_nodes.models import Drive
from storage_nodes.policy import policy
from storage_nodes.stores.base import ShardStore
from workers.handlers.journaling.journal import TEND
from workers.handlers.journaling.journal_copies import Spreader
from workers.handlers.placement.moves import move_shard, plan
from workers.handlers.segments import compact
from workers.helpers.holding import wait_if_held
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context
from workers.runtime.pacing import RateLimit
from workers.runtime.registry import handles

RETRY_S = 5.0
# The drain relies on an index. This reads the table, and looks for lost and outdated rows.
_HAS_UNSEEN_SEGMENTS = """
SELECT EXISTS (SELECT FROM segment WHERE state <> 'dead' AND %s = ANY (drives))
    OR EXISTS (SELECT FROM segment_account a LEFT JOIN segment s ON s.id = a.segment_id
                WHERE CASE WHEN s.ctid IS NULL
                      THEN EXISTS (SELECT FROM extent WHERE segment_id = a.segment_id) END)
    OR EXISTS (SELECT FROM row_digest known JOIN segment s ON s.id::text = known.key
                WHERE known.kind = 'segment' AND known.digest <> digest_of('segment', s))
"""


@handles(DRAIN)
def drain(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """Progress counts shards. The job ends only when the drive can be removed."""
    drive = int(subject)
    draining = Drive.objects.filter(draining=True).exclude(state=Drive.State.REMOVED)
    leaving = set(draining.values_list("pk", flat=True))
    if drive not in leaving:
        return
    here = storage()
    layouts.seal_open(ON_DRIVE, drive)
    done, total, after, journal_from = cursor or (0, layouts.count(ON_DRIVE, drive), None, 0)
    planner, limit = Planner(here.drives, here.writable()), RateLimit(config().jobs.move_rate)
    for listed in layouts.walk(after, f"{AT_REST} AND {ON_DRIVE}", drive):
        # The drain of another drive may have changed the segment's spread.
        row = layouts.segment(listed.id)
        if row is None or drive not in row.drives:
            continue
        evacuate = partial(Planner.evacuate, row=row, index=row.drives.index(drive), reason="drain")
        move = plan(row, planner, evacuate, here)
        moved = move is not None and move_shard(row, move, here, context)
        if move is None and row.lost_ranges:
            moved = _narrow(row, leaving, here, context)
        done += moved
        step = Step(done=done, total=max(done, total), cursor=[done, total, str(row.id), 0])
        yield from limit.after(moved * row.shard_bytes, step)
    if left := layouts.count(ON_DRIVE, drive):
        yield Step(done=done, total=done + left, cursor=[done, done + left, None, 0])
        raise NotYet(
            f"{counted(left, 'shard')} left: being written, unreadable, or no other drive has room",
            after_s=RETRY_S,
        )
    if statements.one(_HAS_UNSEEN_SEGMENTS, drive):
        statements.rows("SELECT metadata_suspect()")
        raise NotYet("the drive may have more shards, so the database is checked", after_s=RETRY_S)
    if not here.is_lost(drive):
        wait_if_held()  # files that only a newer history needs have not been moved
        try:
            for number in _move_journal(drive, leaving, journal_from, here):
                yield Step(done=done, total=done, cursor=[done, done, None, number])
        except (StoreError, OSError, KeyError) as error:
            raise NotYet(f"journal files left: {error}", after_s=RETRY_S) from error
    context.check()
    draining.filter(pk=drive).update(drained_at=clock.now())


def _narrow(row: SegmentRow, leaving: set[int], here: Storage, context: Context) -> bool:
    """Fit a damaged segment to fewer drives, which `reencode` cannot do for its lost versions."""
    wanted = policy(default_policy.current())
    staying = {one.id for one in in_group(list(here.drives.values()), row.rules)} - leaving
    if wanted.group != row.rules.group or not wanted.width <= len(staying) < len(row.drives):
        return False
    if rewrite.named(row.id).has_raw:
        return False  # such bytes have no checksums that could move with them
    return compact.rewrite_damaged(row, wanted.name, here, context)


def _move_journal(drive: int, leaving: set[int], first: int, here: Storage) -> Iterator[int]:
    """Yields the number of each file once it has all its copies on other drives."""
    stores = here.stores
    names = [name for name in run(_journal_names(stores[drive])) if name.number >= first]
    holders = run(journal_files.listed(stores)) if names else {}
    spreader = Spreader(here, leaving)
    # Drives of a node that is down count, so that an outage does not lower the number of copies.
    staying = [one for one in here.drives.values() if one.id in stores and one.weight > 0]
    copies = min(journal_files.COPIES.width, len({one.id for one in staying} - leaving))
    for name in names:
        held = run(spreader.spread(name, holders.get(name, {drive})))
        if len(held - leaving) < max(1, copies) or not spreader.is_spread(name.kind, held):
            raise NotYet(f"too few drives took the journal file {name}", after_s=RETRY_S)
        run(journal_files.trash(stores, name, [drive]))
        yield name.number
    enqueue(JOURNAL, TEND)


async def _journal_names(store: ShardStore) -> list[JournalName]:
    return [name async for name in store.journal_names()]
