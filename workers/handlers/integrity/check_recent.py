"""Asks the drives for the shards of open packs and of segments that changed since the last run.

Nothing is read. A drive that does not answer is left to anti-entropy.
"""

import asyncio
import logging
from collections.abc import Iterator
from datetime import timedelta
from typing import Any
from uuid import UUID

from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import CHECK_RECENT
from objstore_core.jobs.control import last_cursor
from objstore_core.jobs.step import Step
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import AT_REST, HOLDS_DATA, SegmentRow
from storage_nodes.stores.base import ShardStore
from workers.helpers.storage import run, storage
from workers.runtime.context import Context
from workers.runtime.registry import handles

log = logging.getLogger(__name__)

PAGE = 100
# A segment's time of change is the start of its transaction, which may commit after a run began.
OVERLAP = timedelta(seconds=30)
FIRST_RUN = timedelta(hours=1)

_CHANGED = f"""
SELECT changed, id FROM segment
 WHERE {AT_REST} AND changed BETWEEN %(since)s::timestamptz AND %(until)s
   AND (changed, id) > (%(since)s::timestamptz, %(after)s::uuid)
 ORDER BY changed, id LIMIT %(page)s
"""


@handles(CHECK_RECENT)
def check_recent(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The cursor is `TIME SEGMENT`. A finished job's cursor is where the next one starts."""
    began, stores = statements.one("SELECT clock_timestamp()"), dict(storage().stores)
    if cursor is None:
        for row in layouts.segments(f"state = 'open' AND {HOLDS_DATA}"):
            _check(row, stores)
        cursor = last_cursor(CHECK_RECENT) or f"{(began - FIRST_RUN).isoformat()} {UUID(int=0)}"
    since, after = cursor.split()
    done = 0
    while page := statements.rows(_CHANGED, since=since, after=after, until=began, page=PAGE):
        for row in layouts.segments("id = ANY (%s)", [segment_id for _, segment_id in page]):
            _check(row, stores)
        since, after = page[-1]
        done += len(page)
        yield Step(done=done, cursor=f"{since.isoformat()} {after}")
    yield Step(done=done, cursor=f"{(began - OVERLAP).isoformat()} {UUID(int=0)}")


def _check(row: SegmentRow, stores: dict[int, ShardStore]) -> None:
    if not (missing := run(_missing(row, stores))):
        return
    current = layouts.segment(row.id)
    if current is None or not current.is_where(row):
        return  # It has moved meanwhile, so the next run checks it.
    if current.state == "open":
        # Only a sealed pack can be repaired. Its owner continues in a new one.
        layouts.seal(row.id, row.epoch)
    for index in missing:
        if layouts.noticed(row, index, "missing"):
            metrics.scrub_findings.add(("missing",))


async def _missing(row: SegmentRow, stores: dict[int, ShardStore]) -> list[int]:
    """The indexes of absent shards. A drive that fails is removed from `stores`."""

    async def is_absent(index: int, drive: int) -> bool:
        if drive not in stores:
            return False
        try:
            found = await stores[drive].stat(ShardName(row.id, row.epoch, index))
        except (StoreError, OSError) as error:
            stores.pop(drive, None)
            metrics.scrub_findings.add(("unreachable",))
            log.warning("The check of recent writes skipped drive %s: %s", drive, error)
            return False
        return found is None or found.trashed

    absent = await asyncio.gather(*(is_absent(*shard) for shard in enumerate(row.drives)))
    return [index for index, is_missing in enumerate(absent) if is_missing]
