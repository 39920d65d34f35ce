"""The object that is queried, read by ranges, and its decompression."""

from __future__ import annotations

import bz2
import gzip
import io
import zlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from core import errors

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


class _ChunkFile(io.RawIOBase):
    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        rest = self._rest or memoryview(next(self._chunks, b""))
        count = min(len(buffer), len(rest))
        buffer[:count], self._rest = rest[:count], rest[count:]
        return count


def _decompressed(chunks: Iterator[bytes], compression: str) -> Iterator[bytes]:
    compressed = io.BufferedReader(_ChunkFile(chunks))
    try:
        with gzip.open(compressed) if compression == "GZIP" else bz2.open(compressed) as file:
            while chunk := file.read(CHUNK_BYTES):
                yield chunk
    except EOFError:
        raise errors.TruncatedInput(f"The {compression} data ends too early.") from None
    except (OSError, zlib.error) as error:
        raise errors.InvalidCompressionFormat(
            f"The object is not valid {compression}: {error}."
        ) from None
