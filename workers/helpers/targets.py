"""New segments for bytes that background work has gathered from others.

Here: which drives get them, writing them, and having the extents follow. Not here: which segments
are gathered, and when (`encode`, `compact`).

Promise: the sources are buried in the transaction that moves their extents, after every shard of
the new segment was read back; until then nobody reads it, and a lost attempt leaves garbage only.
"""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from objects.maintenance import rewrite
from objstore_core.base.config import config
from objstore_core.base.failpoints import declare
from storage_nodes.cluster import compression
from storage_nodes.cluster.placement import place
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.formats.shard_file import ShardHeader
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import encoder, layouts, rebuild
from storage_nodes.maintenance.copies import Copies
from storage_nodes.maintenance.gather import Gathering
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.policy import StoragePolicy
from storage_nodes.salvage import losses, shards
from storage_nodes.stores.base import Purpose
from workers.helpers.storage import Storage, run
from workers.runtime.context import Context

# Extents that move at once. Who deletes one of them waits for all, with everybody whose commit is
# in the same batch; after two seconds they are refused.
MOST_EXTENTS = 30_000

GATHERED = declare("gather.verified", point="C12", doc="gathered and verified, extents not moved")


def drives_for(segment_id: UUID, wanted: StoragePolicy, here: Storage) -> list[int]:
    """Where the shards go; fewer than the policy wants when too few drives take writes."""
    return place(here.writable(), wanted, segment_id)


def full_drives_for(segment_id: UUID, wanted: StoragePolicy, here: Storage) -> list[int]:
    """The same for what frees more room than it takes: full drives give of their reserve."""
    return place(here.for_journal(), wanted, segment_id)


def compressed(
    segment_id: UUID, content: bytearray, wanted: StoragePolicy, objects: int
) -> bytearray | None:
    """The stored bytes that replace `content`, which is emptied; None if they save too little."""
    from storage_nodes.maintenance import compressor  # noqa: PLC0415  loads zstd

    cell_size = config().coding.cell_size
    return compressor.compress(segment_id, content, wanted.needed, cell_size, objects)


def move(
    gathering: Gathering,
    sources: Sequence[SegmentRow],
    drives: Sequence[int],
    wanted: StoragePolicy,
    here: Storage,
    context: Context,
    purpose: Purpose = "shard",
) -> bool:
    """Write what was gathered, and let everything that named the sources name it; false when one of
    them is not what was read any more, and nothing has changed.
    """
    target, owner = gathering.target, f"job {context.job_id}"
    size, stored = len(gathering.content), None
    # Also with compression off: a compaction that unpacked its sources could fill the drives.
    is_wanted = any(row.stored_size for row in sources) or compression.is_enabled()
    if is_tried := is_wanted and not gathering.bad_blocks:
        stored = compressed(target, gathering.content, wanted, len(gathering.moved.after))
    cell_size = config().coding.cell_size if stored or wanted.layout == "coded" else None
    cell_size = gathering.cell_size or cell_size
    layouts.open_target(
        target,
        wanted.name,
        owner=owner,
        drives=drives,
        cell_size=cell_size,
        size=size,
        stored_size=len(stored) if stored else None,
    )
    if is_tried and not stored:
        layouts.mark_incompressible(target)
    if gathering.lost:
        losses.record(target, 1, drives, [at for span in gathering.lost for at in span])
    moved = False
    try:
        if cell_size is None:
            run(_write_copies(gathering, drives, here, purpose))
        else:
            layout = CodedLayout(
                cluster=here.cluster,
                segment=target,
                epoch=1,
                policy=wanted,
                cell_size=cell_size,
                size=len(stored) if stored else size,
                unpacked_size=size if stored else 0,
                drives=drives,
            )
            content = stored or gathering.content
            run(encoder.write(layout, content, here.stores, purpose, gathering.bad_blocks))
        GATHERED.hit()
        context.check()
        moved = rewrite.move(sources, target, gathering.moved, config().jobs.grace_s)
    finally:
        if not moved:
            layouts.give_up_target(target, owner)
    return moved


async def _write_copies(
    gathering: Gathering, drives: Sequence[int], here: Storage, purpose: Purpose
) -> None:
    content, moved = gathering.content, gathering.moved
    records = list(zip(moved.after, moved.lengths, strict=True))
    copies = Copies(
        segment=gathering.target, epoch=1, drives=drives, size=len(content), records=records
    )
    for index, drive in enumerate(drives):
        name = ShardName(gathering.target, 1, index)
        header = ShardHeader.of_copy(here.cluster, name, len(drives))
        if gathering.lost:
            await shards.publish(
                name, bytearray(header.pack()) + content, here.stores[drive], purpose
            )
        else:
            await rebuild.restore_copy(copies, content, header, here.stores[drive], purpose=purpose)
