"""Reads an untrusted tar archive once, in bounded memory. Its calls block."""

from __future__ import annotations

import bz2
import gzip
import tarfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import IO, Any, cast

from objstore_core.base.errors import EntityTooLarge, InvalidRequest, OperationNotImplemented
from objstore_core.base.io.streams import PIECE

# For one entry, with its long names and extended attributes.
MAX_HEADER_BYTES = 64 << 10
_MAX_ATTRIBUTES = 200
_DECOMPRESSORS: dict[bytes, Callable[[Any], Any]] = {
    b"\x1f\x8b\x08": lambda file: gzip.GzipFile(fileobj=file, mode="rb"),
    **{b"BZh%d1AY&SY" % level: bz2.BZ2File for level in range(1, 10)},
}
_UNSUPPORTED = {
    b"\x28\xb5\x2f\xfd": "Zstandard",
    b"\x04\x22\x4d\x18": "LZ4",
    b"\xff\x06\x00\x00": "S2 or Snappy",
    b"\xfd7zXZ\x00": "xz",
}


class _Input:
    """A file that gives `head` first, and counts what has been read."""

    def __init__(self, read: Callable[[int], bytes], head: bytes = b"") -> None:
        self._read, self._head = read, head
        self.size_bytes = 0
        self.check: Callable[[int], None] = lambda size_bytes: None

    def read(self, size: int) -> bytes:
        piece, self._head = self._head[:size], self._head[size:]
        piece += self._read(size - len(piece))
        self.size_bytes += len(piece)
        self.check(self.size_bytes)
        return piece


class _StrictEntry(tarfile.TarInfo):
    """`tarfile` would take a damaged header for the end of the archive."""

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Any:
        try:
            return super().fromtarfile(archive)
        except tarfile.HeaderError as error:
            if type(error).__name__ in ("EOFHeaderError", "EmptyHeaderError"):
                raise
            raise _damaged(error) from None


class TarReader:
    """A plain, gzip or bzip2 archive of at most `max_bytes` when it is decompressed."""

    def __init__(self, read: Callable[[int], bytes], max_bytes: int) -> None:
        head = read(16)
        source = _Input(read, head)
        for magic, name in _UNSUPPORTED.items():
            if head.startswith(magic):
                raise OperationNotImplemented(f"{name} is not implemented; use gzip or bzip2.")
        for magic, decompressor in _DECOMPRESSORS.items():
            if head.startswith(magic):
                source = _Input(decompressor(source).read)
        source.check = self._check_size
        self._source, self._max_bytes = source, max_bytes
        self._header_ends_by: int | None = MAX_HEADER_BYTES
        self._content: IO[bytes] | None = None
        with _refusing_damage():
            self._archive = tarfile.open(  # noqa: SIM115
                fileobj=cast("IO[bytes]", source), mode="r|", tarinfo=_StrictEntry, encoding="utf-8"
            )

    def next_entry(self) -> tarfile.TarInfo | None:
        """None at the end. The content of the previous entry must have been read."""
        self._header_ends_by = self._source.size_bytes + MAX_HEADER_BYTES
        with _refusing_damage():
            entry = self._archive.next()
            self._header_ends_by = None
            self._archive.members.clear()  # type: ignore[attr-defined]
            if entry is None:
                self._check_end()
                return None
            if entry.issparse() or entry.size < 0 or len(entry.pax_headers) > _MAX_ATTRIBUTES:
                raise InvalidRequest("The archive has a sparse file, or a header that is invalid.")
            self._content = self._archive.extractfile(entry) if entry.isfile() else None
        return entry

    def read(self) -> bytes:
        """The next piece of the entry's content; empty at its end."""
        with _refusing_damage():
            return self._content.read(PIECE) if self._content else b""

    def _check_end(self) -> None:
        """Reading on also verifies the checksum of a compressed archive."""
        while piece := cast("IO[bytes]", self._archive.fileobj).read(PIECE):
            if piece.strip(b"\0"):
                raise InvalidRequest("There is more data after the end of the archive.")

    def _check_size(self, size_bytes: int) -> None:
        if size_bytes > self._max_bytes:
            raise EntityTooLarge(
                "The unpacked archive is too large.", max_size_allowed=self._max_bytes
            )
        if self._header_ends_by is not None and size_bytes > self._header_ends_by:
            raise InvalidRequest(f"An entry's headers exceed {MAX_HEADER_BYTES} bytes.")


@contextmanager
def _refusing_damage() -> Iterator[None]:
    try:
        yield
    except (tarfile.TarError, EOFError, OSError, ValueError, zlib.error) as error:
        if isinstance(error, OSError) and error.errno is not None:
            raise
        raise _damaged(error) from None


def _damaged(error: Exception) -> InvalidRequest:
    return InvalidRequest(f"The body is not a valid tar archive: {error!s:.100}.")
