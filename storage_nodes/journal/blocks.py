"""The compressed blocks that hold the entries in version 2 of the journal's format."""

from __future__ import annotations

import struct
from typing import NamedTuple

import zstandard
from crc32c import crc32c

from objstore_core.base.errors import ShardCorrupt

BLOCK_BYTES = 1 << 20
_HEADER = struct.Struct("<II")


class Unpacked(NamedTuple):
    """A block's content, and the length that it has in the file."""

    content: bytes
    stored_bytes: int


def pack(content: bytes | bytearray) -> bytes:
    """As many blocks as the content needs."""
    compressor, pieces = zstandard.ZstdCompressor(level=1), []
    for start in range(0, len(content), BLOCK_BYTES):
        frame = compressor.compress(content[start : start + BLOCK_BYTES])
        pieces += [_HEADER.pack(len(frame), crc32c(frame)), frame]
    return b"".join(pieces)


def unpack(buffer: bytearray) -> Unpacked | None:
    """The block at the start of the buffer, or None if it is not all there yet."""
    if len(buffer) < _HEADER.size:
        return None
    length, checksum = _HEADER.unpack_from(buffer)
    if not 0 < length <= 2 * BLOCK_BYTES:
        raise ShardCorrupt("A block of the journal file has an impossible length.")
    if len(buffer) < (end := _HEADER.size + length):
        return None
    frame = bytes(buffer[_HEADER.size : end])
    try:
        if crc32c(frame) == checksum and 0 < zstandard.frame_content_size(frame) <= BLOCK_BYTES:
            return Unpacked(zstandard.ZstdDecompressor().decompress(frame), end)
    except zstandard.ZstdError as error:
        raise ShardCorrupt("A block of the journal file cannot be decompressed.") from error
    raise ShardCorrupt("A block of the journal file failed its checksum.")
