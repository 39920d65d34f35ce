"""The object that is queried, read by ranges, and its decompression."""

from __future__ import annotations

import bz2
import zlib
from collections.abc import Callable, Iterable, Iterator

from objstore_core.base import errors

# Readers rely on this being well below the size limit of a record.
CHUNK_BYTES = 128 << 10


class Source:
    """`fetch(start, stop)` returns one or more bytes from the start of that range.

    `on_progress` is called after each chunk.
    """

    def __init__(
        self, size: int, fetch: Callable[[int, int], bytes], on_progress: Callable[[], None]
    ) -> None:
        self.size = size
        self.scanned_bytes = 0
        self.processed_bytes = 0
        self._fetch = fetch
        self._on_progress = on_progress

    def peek(self, start: int, stop: int) -> bytes:
        """A range that does not count as scanned."""
        return b"".join(self._pieces(start, stop))

    def read(self, start: int, stop: int) -> bytes:
        data = self.peek(start, stop)
        self.scanned_bytes += len(data)
        return data

    def count_processed(self, size_bytes: int) -> None:
        self.processed_bytes += size_bytes
        self._on_progress()

    def chunks(self, ranges: Iterable[range], compression: str = "NONE") -> Iterator[bytes]:
        """The ranges, decompressed, in chunks of at most `CHUNK_BYTES`."""
        chunks = self._scan(ranges)
        if compression != "NONE":
            chunks = _decompressed(chunks, compression)
        for chunk in chunks:
            self.count_processed(len(chunk))
            yield chunk

    def _scan(self, ranges: Iterable[range]) -> Iterator[bytes]:
        for part in ranges:
            for piece in self._pieces(part.start, part.stop):
                for offset in range(0, len(piece), CHUNK_BYTES):
                    chunk = piece[offset : offset + CHUNK_BYTES]
                    self.scanned_bytes += len(chunk)
                    yield chunk

    def _pieces(self, start: int, stop: int) -> Iterator[bytes]:
        stop = min(stop, self.size)
        while start < stop:
            piece = self._fetch(start, stop)
            start += len(piece)
            yield piece


def _decompressed(chunks: Iterator[bytes], compression: str) -> Iterator[bytes]:
    """Every member, one after the other. `bz2.open` would take a damaged one for the end."""
    member: _Gzip | bz2.BZ2Decompressor | None = None
    for data in chunks:
        while data or (member is not None and not member.needs_input):
            if member is None:
                if not (data := data.lstrip(b"\0")):
                    break  # padding
                member = _Gzip() if compression == "GZIP" else bz2.BZ2Decompressor()
            try:
                chunk, data = member.decompress(data, CHUNK_BYTES), b""
            except OSError, zlib.error:
                raise errors.InvalidCompressionFormat(
                    f"The object is not {compression} data, or it is damaged."
                ) from None
            if member.eof:
                data, member = member.unused_data, None
            if chunk:
                yield chunk
    if member is not None:
        raise errors.TruncatedInput(f"The {compression} data ends too early.")


class _Gzip:
    """One gzip member, with the interface of `BZ2Decompressor`."""

    def __init__(self) -> None:
        self._zlib = zlib.decompressobj(16 + zlib.MAX_WBITS)
        self.needs_input = True
        self.eof = False
        self.unused_data = b""

    def decompress(self, data: bytes, max_length: int) -> bytes:
        chunk = self._zlib.decompress(self._zlib.unconsumed_tail + data, max_length)
        self.needs_input = len(chunk) < max_length
        self.eof, self.unused_data = self._zlib.eof, self._zlib.unused_data
        return chunk
