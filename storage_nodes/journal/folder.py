"""Reads the journal files of a local drive whose node is not running."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

from objstore_core.base.errors import ShardCorrupt
from storage_nodes.formats.shard_name import JOURNAL, JournalName, parse_name


class JournalFile:
    """Its reads block the event loop."""

    def __init__(self, path: Path) -> None:
        self._file = path.open("rb")
        self.size = os.fstat(self._file.fileno()).st_size

    async def read(self, offset: int, length: int) -> bytes:
        try:
            return os.pread(self._file.fileno(), length, offset)
        except OSError as error:
            raise ShardCorrupt(str(error)) from error

    async def close(self) -> None:
        self._file.close()


class JournalFolder:
    """Takes no lock. A file that cannot be read counts as damaged."""

    def __init__(self, drive_path: Path) -> None:
        self._path = drive_path

    async def journal_names(self) -> AsyncIterator[JournalName]:
        for text in os.listdir(self._path / JOURNAL):
            with suppress(ValueError):
                if isinstance(name := parse_name(text), JournalName):
                    yield name

    async def open(self, name: JournalName) -> JournalFile:
        try:
            return JournalFile(self._path / name.path)
        except OSError as error:
            raise ShardCorrupt(str(error)) from error
