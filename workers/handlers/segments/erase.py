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
from objstore_core.base.errors import NotEnoughShards, ShardCorrupt
from objstore_core.jobs.catalogue import ERASE
from objstore_core.jobs.step import Step
from storage_nodes.formats.pack_format import GROUP_ALIGNMENT
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import SegmentRow
from workers.handlers.segments import compact
from workers.helpers.storage import Storage, storage
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(ERASE)
def erase(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass over the segments that are due. Those that fail are still due in the next."""
    if not config().jobs.erase_within_s:
        return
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
    if not found.gaps:
        return False
    if found.named_before is not None:
        return found.named_before != found.segment.named
    if any(stop - start >= GROUP_ALIGNMENT for start, stop in found.gaps):
        return True
    # A pack pads each group of records with zeros, and a small record fits into such a gap.
    try:
        space = compact.read_space(row, here, {})
    except (NotEnoughShards, ShardCorrupt):
        return True  # the rewrite reports it
    return any(any(space[start:stop]) for start, stop in found.gaps)
