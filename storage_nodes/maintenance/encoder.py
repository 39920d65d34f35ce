"""Writing a segment in its coded layout, and proving that it can be read back.

Here: from an address space in memory to k + m published and verified shard files. Not here: which
segment, where its bytes come from (`copies`, `gather`), which row names the result (`layouts`).

Promise: when `write` returns, every shard file is published and was read back from its drive
block by block, and the data was decoded from parity as well. When it raises, no row names any of
the files, and whoever announced them beforehand owes their removal.
"""

import asyncio
import random
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from objstore_core.base.errors import ShardCorrupt
from objstore_core.base.failpoints import declare
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.erasure.coding import Coder, coder
from storage_nodes.erasure.striping import BLOCK, Striping
from storage_nodes.formats.shard_file import (
    HEADER_SIZE,
    BlockSums,
    ShardFooter,
    footer_size,
    parse_footer,
    parse_header,
    salt,
    verify_blocks,
)
from storage_nodes.stores.base import Buffer, Purpose, ShardFile, ShardReader, ShardStore

# One trip to a drive; a multiple of the block size, and what HTTP stores carry in one request.
PIECE = 1 << 20

# Blocks with lost bytes, each as the index of its data shard and its number.
BadBlocks = Collection[tuple[int, int]]

SOME_SHARDS = declare("encode.some-shards", point="C12", doc="half of the shards are published")
ALL_SHARDS = declare("encode.all-shards", point="C12", doc="every shard published, none verified")


async def write(
    layout: CodedLayout,
    space: Buffer,
    stores: Mapping[int, ShardStore],
    purpose: Purpose = "shard",
    bad_blocks: BadBlocks = (),
) -> None:
    """Code `space`, publish every shard, read all of it back.

    The `bad_blocks`, and the parity made from them, get checksums that fail.
    """
    assert len(layout.drives) == layout.policy.width
    assert len(space) == layout.size
    striping = Striping(len(space), layout.policy.needed, layout.cell_size)
    code = coder(layout.policy.needed, layout.policy.parity)
    cells = _cells(space, striping)
    parity = _parity(cells, code)
    footers: dict[int, ShardFooter] = {}
    files = await _create_all(layout, striping.shard_length, stores, purpose)

    async def publish(index: int) -> None:
        source, place = (cells, index) if index < code.needed else (parity, index - code.needed)
        column = [stripe[place] for stripe in source]
        footers[index] = await _publish(layout, index, files[index], column, bad_blocks)
        if len(footers) == layout.policy.width // 2 + 1:
            await SOME_SHARDS.reach()

    # Every write ends before an error is raised: none may publish after the attempt is given up.
    indexes = range(layout.policy.width)
    for error in await asyncio.gather(*map(publish, indexes), return_exceptions=True):
        if error is not None:
            raise error
    await ALL_SHARDS.reach()
    await verify(layout, [footers[index] for index in indexes], stores, bad_blocks)


def _as_written(
    footer: ShardFooter, layout: CodedLayout, index: int, bad: BadBlocks
) -> ShardFooter:
    numbers = {number for shard, number in bad if index == shard or index >= layout.policy.needed}
    sums = (one ^ 0xFFFFFFFF if n in numbers else one for n, one in enumerate(footer.checksums))
    return replace(footer, checksums=tuple(sums)) if numbers else footer


def _cells(space: Buffer, striping: Striping) -> list[list[Buffer]]:
    """The data cells of every stripe, without copying all but the last, padded one."""
    view = memoryview(space)
    size, needed = striping.cell_size, striping.needed
    stripes: list[list[Buffer]] = []
    for stripe in range(striping.full_stripes):
        start = stripe * striping.stripe_size
        stripes.append([view[start + n * size : start + (n + 1) * size] for n in range(needed)])
    if tail := striping.tail_cell:
        rest = bytes(view[striping.full_stripes * striping.stripe_size :]).ljust(
            tail * needed, b"\0"
        )
        padded = memoryview(rest)
        stripes.append([padded[n * tail : (n + 1) * tail] for n in range(needed)])
    return stripes


def _parity(cells: list[list[Buffer]], code: Coder) -> list[list[Buffer]]:
    if code.needed == 1:
        return [data * code.parity for data in cells]  # copies need no memory of their own
    stripes: list[list[Buffer]] = []
    for data in cells:
        out = [bytearray(len(data[0])) for _ in range(code.parity)]
        code.encode(data, out)
        stripes.append(list(out))
    return stripes


async def _create_all(
    layout: CodedLayout, length: int, stores: Mapping[int, ShardStore], purpose: Purpose
) -> list[ShardFile]:
    """All files or none, so that an attempt without enough space leaves nothing that takes some."""
    size = HEADER_SIZE + length + footer_size(length)

    async def create(index: int) -> ShardFile:
        return await stores[layout.drives[index]].create(
            layout.name(index), purpose=purpose, size_bytes=size, header=layout.header(index).pack()
        )

    results = await asyncio.gather(*map(create, range(layout.policy.width)), return_exceptions=True)
    files = [one for one in results if not isinstance(one, BaseException)]
    for error in results:
        if isinstance(error, BaseException):
            await asyncio.gather(*(file.abandon() for file in files))
            raise error
    return files


async def _publish(
    layout: CodedLayout, index: int, file: ShardFile, column: Sequence[Buffer], bad: BadBlocks
) -> ShardFooter:
    """One shard file, durable under its name."""
    name = layout.name(index)
    try:
        sums = BlockSums(name)
        offset, waiting, size = HEADER_SIZE, list[Buffer](), 0
        for cell in column:
            sums.update(cell)
            waiting.append(cell)
            size += len(cell)
            if size >= PIECE:
                await file.write(offset, waiting)
                offset, waiting, size = offset + size, [], 0
        footer = sums.footer(layout.size)
        await file.write(offset, [*waiting, _as_written(footer, layout, index, bad).pack(name)])
        await file.publish()
    except BaseException:
        await file.abandon()
        raise
    return footer


async def verify(
    layout: CodedLayout,
    footers: Sequence[ShardFooter],
    stores: Mapping[int, ShardStore],
    bad_blocks: BadBlocks = (),
) -> None:
    """Read every shard back from its drive, and decode the data from as much parity as can be used.

    ShardCorrupt names the shard that is not what was written.
    """
    readers: list[ShardReader] = []
    try:
        for index, drive in enumerate(layout.drives):
            reader = await stores[drive].open(layout.name(index))
            readers.append(reader)
            footer = _as_written(footers[index], layout, index, bad_blocks)
            await _verify_frame(layout, index, reader, footer)
        length = footers[0].payload_length
        chosen = _subset(layout)
        for start in range(0, length, PIECE):
            await _verify_range(layout, footers, readers, chosen, start, min(start + PIECE, length))
    finally:
        for reader in readers:
            await reader.close()


async def _verify_frame(
    layout: CodedLayout, index: int, reader: ShardReader, footer: ShardFooter
) -> None:
    header = parse_header(await reader.read(0, HEADER_SIZE))
    size = footer_size(footer.payload_length)
    tail = await reader.read(HEADER_SIZE + footer.payload_length, size)
    if header != layout.header(index) or footer != parse_footer(
        tail, layout.name(index), reader.size
    ):
        raise ShardCorrupt("The shard failed read-back verification.", shard=layout.name(index))


async def _verify_range(
    layout: CodedLayout,
    footers: Sequence[ShardFooter],
    readers: Sequence[ShardReader],
    chosen: Sequence[int],
    start: int,
    stop: int,
) -> None:
    pieces = {}
    for index, reader in enumerate(readers):
        piece = await reader.read(HEADER_SIZE + start, stop - start)
        name = layout.name(index)
        bad = verify_blocks(piece, start // BLOCK, footers[index].checksums, salt(name))
        if len(piece) != stop - start or bad is not None:
            raise ShardCorrupt("The shard failed read-back verification.", shard=name)
        pieces[index] = piece
    code = coder(layout.policy.needed, layout.policy.parity)
    lost = [index for index in range(code.needed) if index not in chosen]
    restored = code.restore({index: pieces[index] for index in chosen}, lost)
    for index in lost:
        if restored[index] != pieces[index]:
            raise ShardCorrupt(
                "The data cannot be reconstructed from parity.", shard=layout.name(index)
            )


def _subset(layout: CodedLayout) -> list[int]:
    """k shards with all the parity there is room for, another choice of data each time."""
    chance = random.Random(layout.segment.int ^ layout.epoch)
    needed, width = layout.policy.needed, layout.policy.width
    parity = chance.sample(range(needed, width), min(needed, width - needed))
    return sorted(parity + chance.sample(range(needed), needed - len(parity)))
