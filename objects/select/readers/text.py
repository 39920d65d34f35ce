"""Decodes UTF-8, splits it into lines, and finds the lines of a scan range."""

from __future__ import annotations

import codecs
from collections.abc import Iterable, Iterator

from objects.select.limits import MAX_RECORD_BYTES
from objects.select.readers.source import Source
from objstore_core.base import errors

_SIGNATURES = {
    (b"\xff\xfe", b"\xfe\xff"): "It is UTF-16; save it as UTF-8.",
    (b"\x1f\x8b",): "It is compressed; set the compression type to GZIP.",
    tuple(b"BZh%d1AY&SY" % level for level in range(1, 10)): (
        "It is compressed; set the compression type to BZIP2."
    ),
}


def decoded(chunks: Iterable[bytes]) -> Iterator[str]:
    """The text, without a byte order mark."""
    decoder = codecs.getincrementaldecoder("utf-8")()
    offset, is_at_start = 0, True
    try:
        for chunk in chunks:
            if offset == 0:
                _check_signature(chunk)
            offset += len(chunk)
            text = decoder.decode(chunk)
            if is_at_start and text:
                text, is_at_start = text.removeprefix("\ufeff"), False
            yield text
        decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        position = offset - len(error.object) + error.start
        raise errors.InvalidTextEncoding(
            f"Byte {position} of the input is not valid UTF-8. Save the object as UTF-8."
        ) from None


def _check_signature(start: bytes) -> None:
    if start[1:6:2] == b"\0\0\0" or start[0:5:2] == b"\0\0\0":
        raise errors.InvalidTextEncoding("The object is not UTF-8 text. It may be UTF-16.")
    for signatures, advice in _SIGNATURES.items():
        if start.startswith(signatures):
            raise errors.InvalidTextEncoding(f"The object is not UTF-8 text. {advice}")


def is_too_long(record: str) -> bool:
    return len(record) * 4 > MAX_RECORD_BYTES and len(record.encode()) > MAX_RECORD_BYTES


def line_batches(chunks: Iterable[bytes], delimiter: str) -> Iterator[tuple[int, str, list[str]]]:
    """The number of a batch's first line, a text that contains all its lines, and those lines."""
    number, rest = 1, ""
    for piece in decoded(chunks):
        text = rest + piece
        lines = text.split(delimiter)
        rest = lines.pop()
        # Every other line lies within one chunk.
        _check_length(lines[0] if lines else rest[: -len(delimiter)], number)
        if lines:
            yield number, text, lines
            number += len(lines)
    if rest:
        _check_length(rest, number)
        yield number, rest, [rest]


def _check_length(line: str, number: int) -> None:
    if is_too_long(line.removesuffix("\r")):
        raise errors.OverMaxRecordSize(
            f"Line {number} is longer than 1 MiB. Check the record delimiter."
        )


def next_line_start(source: Source, offset: int, delimiter: str) -> int:
    """The first offset from `offset` on at which a line starts, or else the object's size."""
    if offset == 0 or offset >= source.size:
        return min(offset, source.size)
    mark = delimiter.encode()
    start = max(0, offset - len(mark))
    seen = b""
    while (found := seen.find(mark)) < 0:
        stop = start + len(seen)
        if stop >= source.size:
            return source.size
        if len(seen) > MAX_RECORD_BYTES + 2 * len(mark):
            raise errors.OverMaxRecordSize(f"The line at byte {offset} is longer than 1 MiB.")
        seen += source.peek(stop, stop + max(4096, len(seen)))
    return start + found + len(mark)


def whole_lines(source: Source, offsets: range, delimiter: str) -> range:
    """The bytes of the lines that start at one of these offsets."""
    return range(*(next_line_start(source, at, delimiter) for at in (offsets.start, offsets.stop)))
