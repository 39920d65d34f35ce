"""Reads ranges of an S2 stream, which is Snappy's framed format with repeated offsets."""

from collections.abc import Iterator

import crc32c

from objstore_core.base import native
from objstore_features.minio_volume.errors import decoding
from objstore_features.minio_volume.streams import RangeReader, Stream

MAX_BLOCK_BYTES = 4 << 20

_COMPRESSED, _VERBATIM, _FIRST_SKIPPABLE = 0, 1, 0x80
_REPEAT_BASES = (8, 260, 65_540)
_MAX_INDEX_ENTRIES = 1 << 16


def read(
    source: RangeReader, source_bytes: int, index: bytes, start: int, end: int
) -> Iterator[bytes]:
    """Verified plain bytes. Without an index, earlier chunks are read but not decoded."""
    with decoding("The compressed data"):
        position, offset = _seek(index, start) if index and start else (0, 0)
        stream = Stream(source(offset, source_bytes))
        while position < end:
            kind, length = stream.little_endian(1), stream.little_endian(3)
            chunk = Stream([stream.take(length)])
            if kind >= _FIRST_SKIPPABLE:
                continue
            if kind not in (_COMPRESSED, _VERBATIM):
                raise ValueError(f"a chunk has the unknown type {kind}")
            checksum = chunk.little_endian(4)
            size = chunk.varint() if kind == _COMPRESSED else length - 4
            if size > MAX_BLOCK_BYTES:
                raise ValueError("a chunk is too large")
            if position + size > start:
                plain = decode(chunk.rest(), size) if kind == _COMPRESSED else chunk.rest()
                if plain is None or _masked_crc(plain) != checksum:
                    raise ValueError("a chunk does not match its checksum")
                yield plain[max(start - position, 0) : end - position]
            position += size


def decode(elements: bytes, size_bytes: int) -> bytes | None:
    """A block, given without its leading size. None unless it is valid and has that size."""
    if native.extension is not None and hasattr(native.extension, "s2_decode"):
        return native.extension.s2_decode(elements, size_bytes)
    return reference(elements, size_bytes)


def reference(elements: bytes, size_bytes: int) -> bytes | None:
    """`decode` in Python."""
    if size_bytes > MAX_BLOCK_BYTES:
        return None
    out, at, offset = bytearray(), 0, 0

    def number(count: int) -> int:
        nonlocal at
        at += count
        return int.from_bytes(elements[at - count : at], "little")

    while at < len(elements):
        tag = number(1)
        kind, length = tag & 3, (tag >> 2) + 1
        if kind == 0:
            length = number(length - 60) + 1 if length > 60 else length
            out += elements[at : at + length]
            at += length
            continue
        if kind == 1:
            length = (tag >> 2 & 7) + 4
            if given := tag >> 5 << 8 | number(1):
                offset = given
            elif length > 8:
                length = number(length - 8) + _REPEAT_BASES[length - 9]
        else:
            offset = number(2 if kind == 2 else 4)
        if not 0 < offset <= len(out) or len(out) + length > size_bytes:
            return None
        pattern = out[-offset : len(out) - offset + length]
        out += (pattern * (length // offset + 1))[:length]
    return bytes(out) if (at, len(out)) == (len(elements), size_bytes) else None


def _masked_crc(plain: bytes) -> int:
    crc: int = crc32c.crc32c(plain)
    return ((crc >> 15 | crc << 17) + 0xA282EAD8) & 0xFFFFFFFF


def _seek(index: bytes, start: int) -> tuple[int, int]:
    """The plain and the compressed offset of the last indexed chunk at or before `start`.

    Both are stored as differences from a predicted step. The compressed step adapts to them.
    """
    stream = Stream([index])
    _, _, plain_step, count = (stream.signed_varint() for _ in range(4))
    if not 0 <= count <= _MAX_INDEX_ENTRIES:
        raise ValueError("its index is too long")
    is_uneven = stream.little_endian(1)
    differences = [stream.signed_varint() if is_uneven else 0 for _ in range(count)]
    position, offset, step = 0, 0, plain_step // 2
    for number, plain_difference in enumerate(differences):
        following = position + plain_difference + (plain_step if number else 0)
        if following > start:
            break
        difference = stream.signed_varint()
        position, offset = following, offset + difference
        if number:
            offset += step
            step += int(difference / 2)  # rounds towards zero
    if min(position, offset) < 0:
        raise ValueError("its index has a negative offset")
    return position, offset
