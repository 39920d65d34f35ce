"""A segment's content as an index and zstd frames (docs/formats/compressed-segment.md).

Import this module where it is first needed, so that a store without compression never loads zstd.
"""

from __future__ import annotations

import struct
import threading
from collections.abc import Sequence
from uuid import UUID

import zstandard
from crc32c import crc32c

from objstore_core.base.errors import BadFormat, ShardCorrupt

Buffer = bytes | bytearray | memoryview

MAGIC = b"OBJFRAME"
VERSION = 1
MAX_FRAME_BYTES = 64 << 10

_ZSTD = 1
_LEVEL = 3
_HEADER = struct.Struct("<8sHHIQ")
_WORD = struct.Struct("<I")
HEADER_SIZE = _HEADER.size


class _Contexts(threading.local):
    def __init__(self) -> None:
        self.decompressor = zstandard.ZstdDecompressor(max_window_size=MAX_FRAME_BYTES)


_contexts = _Contexts()


def index_length(header: Buffer) -> int:
    """The length of the index that begins with these bytes."""
    if len(header) < HEADER_SIZE or header[:8] != MAGIC:
        raise ShardCorrupt("The frame index is missing.")
    _, version, codec, frame_bytes, size = _HEADER.unpack_from(header)
    if (version, codec) != (VERSION, _ZSTD) or not 0 < frame_bytes <= MAX_FRAME_BYTES:
        raise BadFormat("The compressed segment is of a newer format.", version=version)
    return HEADER_SIZE + _WORD.size * (int(-(-size // frame_bytes)) + 2)


class Index:
    """Maps ranges of the content to ranges of the stored bytes. Any thread may use it."""

    __slots__ = ("_frame_bytes", "_table", "length", "size")

    def __init__(self, stored: Buffer, segment: UUID) -> None:
        """`stored` begins with the index. Raises `ShardCorrupt` or `BadFormat`."""
        self.length = index_length(stored)
        self._table = bytes(stored[: self.length - _WORD.size])
        if stored[len(self._table) : self.length] != _checksum(self._table, segment):
            raise ShardCorrupt("The frame index failed verification.", segment=segment)
        self._frame_bytes: int
        self.size: int
        self._frame_bytes, self.size = _HEADER.unpack_from(stored)[3:]

    @property
    def frame_bytes(self) -> int:
        """How much content each frame holds."""
        return self._frame_bytes

    def locate(self, start: int, stop: int) -> tuple[int, int]:
        """The stored range of the frames that hold [start, stop) of the content."""
        first, last = start // self._frame_bytes, -(-stop // self._frame_bytes)
        return (
            _WORD.unpack_from(self._table, HEADER_SIZE + 4 * first)[0],
            _WORD.unpack_from(self._table, HEADER_SIZE + 4 * last)[0],
        )

    def unpack(self, frames: Buffer, start: int, stop: int) -> memoryview:
        """[start, stop) of the content, from the stored range that `locate` gives for it."""
        low = start - start % self._frame_bytes
        length = min(stop + -stop % self._frame_bytes, self.size) - low
        # Unlike `decompress`, this does not allocate what a damaged frame claims to hold.
        reader = _contexts.decompressor.stream_reader(frames, read_across_frames=True)
        try:
            content = reader.read(length)
        except zstandard.ZstdError as error:
            raise ShardCorrupt("A frame cannot be decompressed.") from error
        if len(content) != length:
            raise ShardCorrupt("A frame is truncated.")
        return memoryview(content)[start - low : stop - low]


def pack(content: Buffer, segment: UUID, frame_bytes: int) -> bytearray:
    """The stored bytes of a segment."""
    header = _HEADER.pack(MAGIC, VERSION, _ZSTD, frame_bytes, len(content))
    stored = bytearray(index_length(header))
    offsets, view = [len(stored)], memoryview(content)
    compressor = zstandard.ZstdCompressor(level=_LEVEL)
    for start in range(0, len(view), frame_bytes):
        stored += compressor.compress(view[start : start + frame_bytes])
        offsets.append(len(stored))
    table = header + struct.pack(f"<{len(offsets)}I", *offsets)
    stored[: offsets[0]] = index = table + _checksum(table, segment)
    stored += index + header
    return stored


def unpack(stored: Buffer, segment: UUID) -> bytearray:
    """The whole content of a segment."""
    index, view = Index(stored, segment), memoryview(stored)
    content = bytearray(index.size)
    for start in range(0, index.size, MAX_FRAME_BYTES):
        stop = min(start + MAX_FRAME_BYTES, index.size)
        content[start:stop] = index.unpack(view[slice(*index.locate(start, stop))], start, stop)
    return content


def holds(stored: Buffer, segment: UUID, content: bytes | bytearray, frame_bytes: int) -> bool:
    """Whether every frame, found through the index, unpacks to its part of the content."""
    index, view = Index(stored, segment), memoryview(stored)
    ranges = ((at, min(at + frame_bytes, index.size)) for at in range(0, index.size, frame_bytes))
    return index.size == len(content) and all(
        content.startswith(index.unpack(view[slice(*index.locate(*one))], *one), one[0])
        for one in ranges
    )


def ratio(samples: Sequence[Buffer]) -> float:
    """The fraction of their size that the samples take as frames; 1 if they are empty."""
    compressor, size = zstandard.ZstdCompressor(level=_LEVEL), sum(map(len, samples))
    return sum(len(compressor.compress(one)) for one in samples) / size if size else 1.0


def _checksum(table: bytes, segment: UUID) -> bytes:
    return _WORD.pack(crc32c(table, crc32c(segment.bytes)))
