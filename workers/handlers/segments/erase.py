"""Rewrites the segments that hold deleted bytes, however few, so that those leave the drives.

Compaction does that only where it gains space.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from objects.maintenance import erasure, rewrite
from objects.maintenance.erasure import Contents
from objstore_core.base.config import config
from objstore_core.base.errors import NotEnoughShards, ShardCorrupt, StoreError
from objstore_core.jobs.catalogue import ERASE
from objstore_core.jobs.step import Step
from storage_nodes.formats.pack_format import GROUP_ALIGNMENT
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.copies import READ_SIZE
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.stores.base import ShardStore
from workers.handlers.segments import compact
from workers.helpers import salvaging
from workers.helpers.holding import wait_if_held
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(ERASE)
def erase(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass over the segments that are due. Those that fail are still due in the next."""
    if not config().jobs.erase_within_s:
        return
    wait_if_held()
    here, after, done = storage(), UUID(cursor or str(UUID(int=0))), 0
    while page := erasure.due(after, compact.PAGE):
        dirty = []
        for row in filter(None, map(layouts.segment, page)):
            found = erasure.contents(row.id, row.policy, row.size)
            if not found.segment.extents:
                rewrite.bury(row.id, config().jobs.grace_s)
            elif _holds_deleted_bytes(row, found, here):
                dirty.append(found.segment)
            else:
                erasure.record_clean(found)
            done += 1
            yield Step(done=done)
        for _ in compact.rewrite_all(dirty, here, context):
            yield Step(done=done)
        after = page[-1]
        yield Step(done=done, cursor=str(after))
    erasure.forget_dead()


def _holds_deleted_bytes(row: SegmentRow, found: Contents, here: Storage) -> bool:
    left = salvaging.examine(row, here) if row.lost_ranges else None
    if left is not None and left.files.are_gone:
        return False
    if found.named_before is None and row.layout == "replicated" and _has_tail(row, here):
        return True
    if not found.gaps:
        return False
    if found.named_before is not None:
        return found.named_before != found.segment.named
    if left is not None and left.raw_lost and not row.stored_size:
        return not run(salvaging.is_blank(row, found.gaps, here))  # a rewrite leaves such gaps
    if any(stop - start >= GROUP_ALIGNMENT for start, stop in found.gaps):
        return True
    # A pack pads each group of records with zeros, and a small record fits into such a gap.
    try:
        space = compact.read_space(row, here, {})
    except NotEnoughShards, ShardCorrupt:
        return True  # the rewrite reports it
    return any(any(space[start:stop]) for start, stop in found.gaps)


def _has_tail(row: SegmentRow, here: Storage) -> bool:
    """A pack that its gateway did not seal ends at its last extent, before any deleted records."""
    for index, drive in enumerate(row.drives):
        name = ShardName(row.id, row.epoch, index)
        try:
            if drive and run(_has_bytes_from(here.stores[drive], name, HEADER_SIZE + row.size)):
                return True
        except StoreError, OSError, KeyError:
            return True  # it may have one, and a rewrite retires that copy too
    return False


async def _has_bytes_from(store: ShardStore, name: ShardName, offset: int) -> bool:
    reader = await store.open(name)
    try:
        for start in range(offset, reader.size, READ_SIZE):
            piece = bytes(await reader.read(start, READ_SIZE))
            if piece.count(0) < len(piece):
                return True
        return False
    finally:
        await reader.close()
