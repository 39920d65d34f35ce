"""The whole address space of a coded segment, from any k of its shards.

Here: the bytes in memory, for work that moves them. Not here: reads for clients (`reader`,
`stream`), shards put back (`rebuild`).
"""

import asyncio
from collections.abc import Mapping

from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.erasure.coding import coder
from storage_nodes.erasure.striping import Striping
from storage_nodes.maintenance.rebuild import PIECE, Sources
from storage_nodes.stores.base import ShardStore


async def read(
    coded: CodedLayout, stores: Mapping[int, ShardStore], bad: dict[int, str]
) -> bytearray:
    """Every byte of it, from verified blocks; NotEnoughShards where no k shards have a block.

    `bad` is told which shards were found missing or corrupt, also then.
    """
    needed, length = coded.policy.needed, coded.shard_length
    code = coder(needed, coded.policy.parity)
    striping = Striping(coded.size, needed, coded.cell_size)
    space = bytearray(needed * length)
    sources = Sources(coded)
    try:
        await sources.open(stores, [])
        # By blocks, which have the checksums: cells may be smaller, or end within one.
        for start in range(0, length, PIECE):
            async for at, have in sources.ranges(start, min(start + PIECE, length)):
                for index, piece in code.restore(have, range(needed)).items():
                    _put(space, striping, index, at, piece)
    finally:
        await sources.close()
        bad.update(sources.bad)
    del space[coded.size :]
    if coded.unpacked_size:
        from storage_nodes.formats import frames  # noqa: PLC0415  loads zstd

        return await asyncio.to_thread(frames.unpack, space, coded.segment)
    return space


def _put(space: bytearray, striping: Striping, index: int, at: int, piece: bytes) -> None:
    """A piece of a data shard's payload, which begins there, into the cells it is made of."""
    view = memoryview(piece)
    while view:
        stripe = at // striping.cell_size
        cell = striping.cell_size if stripe < striping.full_stripes else striping.tail_cell
        within = at - stripe * striping.cell_size
        part = view[: cell - within]
        start = stripe * striping.stripe_size + index * cell + within
        space[start : start + len(part)] = part
        at += len(part)
        view = view[len(part) :]
