"""Compresses the segments that `encode` and `compact` have not: large uploads, replicated data,
and whatever was stored while compression was off.

A segment stays on its drives, so its spread never suffers from a host that is away.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from objects.maintenance import rewrite
from objstore_core.base.config import config
from objstore_core.base.errors import (
    LeaseLost,
    NotEnoughShards,
    ShardCorrupt,
    ShardMissing,
    StoreError,
)
from objstore_core.jobs.catalogue import COMPRESS, REPAIR
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.cluster import compression
from storage_nodes.maintenance import coded_space, copies, layouts
from storage_nodes.maintenance.copies import Copies
from storage_nodes.maintenance.layouts import SegmentRow
from workers.handlers.segments import encode
from workers.helpers import targets
from workers.helpers.adoption import layout_of
from workers.helpers.holding import wait_if_held
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context
from workers.runtime.registry import handles

log = logging.getLogger(__name__)

# Uploads that share a segment have committed by then. `slot_has_work` has the same limit.
MAX_REST_S = 60.0
_DUE = f"""{layouts.FINAL} AND {compression.UNTRIED}
    AND changed NOT BETWEEN now() - make_interval(secs => %s) AND now() + interval '1 hour'"""


@handles(COMPRESS)
def compress(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass, with a step for each segment. Those that fail are still due in the next."""
    if not compression.is_enabled():
        return
    wait_if_held()
    here, rest_s = storage(), min(MAX_REST_S, config().jobs.compact_after_s)
    after, done, total = cursor or (None, 0, layouts.count(_DUE, rest_s))
    for listed in layouts.walk(after, _DUE, rest_s):
        if not compression.is_enabled():
            return
        try:
            if layouts.segment(listed.id) == listed:
                _compress(listed, here, context)
        except LeaseLost:
            raise
        except (StoreError, OSError, KeyError) as error:
            about = {"segment": str(listed.id), "why": str(error)}
            log.warning("Segment skipped by compression", extra=about)
            if isinstance(error, NotEnoughShards | ShardCorrupt | ShardMissing):
                enqueue(REPAIR, listed.id, detail={"examine": True})
        done += 1
        yield Step(done=done, total=max(done, total), cursor=[str(listed.id), done, total])


def _compress(row: SegmentRow, here: Storage, context: Context) -> None:
    from storage_nodes.maintenance import compressor  # noqa: PLC0415  loads zstd

    usable = {drive.id for drive in here.writable()}.intersection(row.drives)
    if not len(usable) == len(row.drives) == row.rules.width:
        return  # it waits for a repair, a drain or free space
    if not (objects := rewrite.counted([row.id]).get(row.id)):
        return  # `collect` will delete it
    if row.lost_ranges:
        # Its files stay as they are, since the damaged bytes may become readable again.
        layouts.mark_incompressible(row.id)
        return
    if run(compressor.sampled_ratio(row, here.stores.__getitem__)) > compressor.MAX_RATIO:
        layouts.mark_incompressible(row.id)
        return
    source = layout_of(row, here)
    if isinstance(source, Copies):
        content, records = run(copies.read(source, here.stores)).content, source.records
    else:
        content, records = run(coded_space.read(source, here.stores, {})), None
    if (stored := targets.compressed(row.id, content, row.rules, objects)) is None:
        layouts.mark_incompressible(row.id)
        return
    steps = encode.replace_layout(
        row,
        stored,
        row.drives,
        here,
        context,
        records=records,
        unpacked_size=source.size,
        purpose="shard",
    )
    with suppress(NotYet):  # another job has rewritten or deleted it
        list(steps)
