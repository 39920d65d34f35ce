"""Reads the journal's files through the nodes, or from the directories of a stopped store."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Protocol

from objstore_core.base.errors import BadFormat, ShardCorrupt, ShardMissing
from objstore_core.base.io import bridge
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import files
from storage_nodes.journal.format import Decoder, Entry, JournalHeader
from storage_nodes.journal.rebuild.directories import Directory

BAD_COPY = (ShardCorrupt, ShardMissing, BadFormat)
_PIECE_BYTES = 256 << 10


class Source(Protocol):
    """`is_complete` is false once a drive has failed to answer."""

    is_complete: bool

    def list(self) -> dict[JournalName, set[int]]:
        """Each file, with the drives that have a copy."""

    def read(self, name: JournalName, drive: int) -> Iterator[tuple[int, bytes]]:
        """The pieces of one copy, each with the size of the whole."""


def entries(source: Source, name: JournalName, drive: int) -> Iterator[tuple[JournalHeader, Entry]]:
    """The entries of one copy. Raises one of `BAD_COPY`, at the latest after the last."""
    decoder = None
    for size_bytes, piece in source.read(name, drive):
        decoder = decoder or Decoder(size_bytes)
        for entry in decoder.feed(piece):
            yield decoder.header, entry
    if decoder is None or (decoder.header.kind, decoder.header.number) != (name.kind, name.number):
        raise ShardCorrupt("The journal file is empty, or has the contents of another.")
    decoder.finish()


class Nodes:
    """The drives of a running store."""

    def __init__(self, stores: files.Stores) -> None:
        self.stores, self.is_complete = stores, True

    def list(self) -> dict[JournalName, set[int]]:
        silent: set[int] = set()
        found = bridge.run(files.listed(self.stores, silent))
        self.is_complete = not silent
        return found

    def read(self, name: JournalName, drive: int) -> Iterator[tuple[int, bytes]]:
        reader, offset = bridge.run(self.stores[drive].open(name)), 0
        try:
            while offset < reader.size and (piece := bridge.run(reader.read(offset, _PIECE_BYTES))):
                offset += len(piece)
                yield reader.size, bytes(piece)
        finally:
            with suppress(*files.TROUBLE):
                bridge.run(reader.close())


class Directories:
    """Drives that no node serves, numbered by their order."""

    def __init__(self, directories: Sequence[Directory]) -> None:
        self._directories, self.is_complete = directories, True

    def list(self) -> dict[JournalName, set[int]]:
        found: dict[JournalName, set[int]] = {}
        for number, directory in enumerate(self._directories):
            for name in directory.journal():
                found.setdefault(name, set()).add(number)
        return found

    def read(self, name: JournalName, drive: int) -> Iterator[tuple[int, bytes]]:
        try:
            with self._directories[drive].file(name).open("rb") as file:
                size_bytes = os.fstat(file.fileno()).st_size
                while piece := file.read(_PIECE_BYTES):
                    yield size_bytes, piece
        except OSError as error:
            raise ShardCorrupt(f"The journal file cannot be read: {error.strerror}.") from error
