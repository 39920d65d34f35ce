"""Writes a shard of a damaged segment with all that can be verified restored.

Every other byte is copied as it is, together with the checksum that it fails.
"""

from __future__ import annotations

import struct
from uuid import UUID

from xxhash import xxh3_128

from objstore_core.base.errors import NotEnoughShards, ShardCorrupt
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.shard_file import HEADER_SIZE, ShardFooter, ShardHeader
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.maintenance.rebuild import PIECE
from storage_nodes.salvage.assessment import Assessment
from storage_nodes.salvage.content import Content
from storage_nodes.salvage.files import SegmentFiles
from storage_nodes.stores.base import Purpose, ShardStore


async def best_file(
    row: SegmentRow, cluster: UUID, index: int, files: SegmentFiles, found: Assessment
) -> tuple[bytearray, bool]:
    """The shard's file, and whether it has verified bytes that the present one lacks.

    Raises `NotEnoughShards` if the files give less now than they gave for the assessment.
    Bad sectors that the assessment had no need to read are added to it.
    """
    if row.layout == "coded":
        header = row.coded_layout(cluster).header(index)
        image, is_better = await _coded(Content(files, row), index)
    else:
        header = ShardHeader.of_copy(cluster, files.names[index], len(row.drives))
        image, is_better = await _copy(files, index, found)
    before = found.files
    if before.readers.keys() - files.readers.keys() or (files.away - before.away):
        raise NotEnoughShards("A shard went away while it was read.", segment=row.id)
    if files.failing - before.failing or (found.bounds and files.is_drive_failing):
        raise NotEnoughShards("A drive fails too many reads.", segment=row.id)
    for shard, sectors in files.bad_sectors.items():
        if any(before.has_read(shard, sector) for sector in sectors):
            raise NotEnoughShards("A sector failed that was just readable.", segment=row.id)
        before.bad_sectors.setdefault(shard, set()).update(sectors)
    image[:HEADER_SIZE] = header.pack()
    return image, is_better or await files.read(index, 0, HEADER_SIZE) != header.pack()


async def _copy(files: SegmentFiles, index: int, found: Assessment) -> tuple[bytearray, bool]:
    image, is_better = bytearray(HEADER_SIZE), False
    if index not in files.readers:
        image += found.space
        return image, True
    end = HEADER_SIZE + len(found.space)
    for at in range(HEADER_SIZE, end, PIECE):
        image += await files.read(index, at, min(at + PIECE, end))
    for start, stop in found.intact:
        if not image.startswith(piece := found.space[start:stop], HEADER_SIZE + start):
            image[HEADER_SIZE + start : HEADER_SIZE + stop], is_better = piece, True
    return image, is_better


async def _coded(content: Content, index: int) -> tuple[bytearray, bool]:
    image, checksums, digest, is_better = bytearray(HEADER_SIZE), [], xxh3_128(), False
    for at in range(0, content.striping.shard_length, BLOCK):
        block = await content.shard_block(index, at)
        is_better |= block != await content.own_block(index, at)
        image += block.data
        digest.update(block.data)
        checksums.append(struct.unpack("<I", block.checksum)[0])
    footer = ShardFooter(
        payload_length=content.striping.shard_length,
        segment_size=content.striping.size,
        digest=digest.digest(),
        checksums=tuple(checksums),
    )
    image += footer.pack(content.files.names[index])
    return image, is_better


async def publish(
    name: ShardName, image: bytearray, store: ShardStore, purpose: Purpose = "shard"
) -> None:
    """Write the file and read it back. One that had its name goes to the trash."""
    view = memoryview(image)
    header = bytes(view[:HEADER_SIZE])
    file = await store.create(name, purpose=purpose, size_bytes=len(view), header=header)
    try:
        for at in range(HEADER_SIZE, len(view), PIECE):
            await file.write(at, [view[at : at + PIECE]])
        await file.sync()
        await file.publish(replace=await store.stat(name) is not None)
    except BaseException:
        await file.abandon()
        raise
    reader = await store.open(name)
    try:
        for at in range(0, len(view), PIECE):
            if await reader.read(at, PIECE) != image[at : at + PIECE]:
                raise ShardCorrupt("The shard failed read-back verification.", shard=name)
    finally:
        await reader.close()
