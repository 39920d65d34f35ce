"""Moves one shard to another drive, in the same steps as a repair.

The new file is announced, written and read back before the segment's row changes by
compare-and-set. The old file stays readable for the grace period. A crash leaves only garbage.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from objstore_core.base.config import config
from objstore_core.base.errors import (
    NotEnoughShards,
    StoreError,
)
from objstore_core.base.observability import metrics
from storage_nodes.cluster.balance import Move, Planner
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.maintenance import layouts, rebuild
from storage_nodes.maintenance.copies import Copies
from storage_nodes.maintenance.layouts import SegmentRow
from workers.handlers.integrity import repair
from workers.helpers import kept_files, salvaging
from workers.helpers.adoption import layout_of
from workers.helpers.storage import Storage, run
from workers.runtime.context import Context

log = logging.getLogger(__name__)


def plan(
    row: SegmentRow, planner: Planner, choose: Callable[[Planner], Move | None], here: Storage
) -> Move | None:
    """The chosen move, among drives that have no kept file in its way or can quarantine it."""
    while move := choose(planner):
        if kept_files.release_name(row, move.index, move.drive, here):
            return move
        others = [one for one in planner.writable if one.id != move.drive]
        if len(others) == len(planner.writable):
            break
        planner = replace(planner, writable=others)
    return None


def move_shard(row: SegmentRow, move: Move, here: Storage, context: Context) -> bool:
    """False, with the segment unchanged, if it was modified concurrently or a drive failed."""
    if not kept_files.release_name(row, move.index, move.drive, here):
        return False
    if not layouts.begin_shard(row, move.index, move.drive):
        return False
    try:
        if not _copy(row, move, here):
            return False
    except (StoreError, OSError, KeyError) as error:
        about = {"segment": str(row.id), "drive": move.drive, "why": str(error)}
        log.warning("Shard move failed", extra=about)
        return False
    repair.COPIED.hit()
    context.check()
    old, grace_s = row.drives[move.index], config().jobs.grace_s
    if not layouts.swap_shard(row, move.index, old=old, new=move.drive, grace_s=grace_s):
        return False
    metrics.moved_bytes.add((move.reason,), row.shard_bytes)
    return True


def _copy(row: SegmentRow, move: Move, here: Storage) -> bool:
    with suppress(NotEnoughShards, repair.LacksRecords):
        if not row.lost_ranges and run(_write(layout_of(row, here), move, here)):
            return True
    # Only a drain is worth giving up a file whose bad sectors may become readable again.
    return move.reason == "drain" and salvaging.copy_shard(row, move.index, move.drive, here)


async def _write(shards: CodedLayout | Copies, move: Move, here: Storage) -> bool:
    source = here.stores.get(shards.drives[move.index])
    if isinstance(shards, CodedLayout) and source is not None:
        try:
            await rebuild.copy_shard(shards, move.index, source, here.stores[move.drive])
        except (StoreError, OSError) as error:
            about = {"segment": str(shards.segment), "why": str(error)}
            log.info("Shard copy failed; reconstructing it instead", extra=about)
        else:
            return True
    restored = await repair.restore(shards, {move.index: move.drive}, here, may_lack_records=False)
    return bool(restored.indexes)
