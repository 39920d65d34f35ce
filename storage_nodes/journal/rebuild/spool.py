"""A list that moves to a temporary file once it is large."""

from __future__ import annotations

import os
import weakref
from collections.abc import Iterator
from tempfile import SpooledTemporaryFile
from typing import Generic, TypeVar

import msgspec

Item = TypeVar("Item")

# How much stays in memory, and how much is read at once.
PAGE_BYTES = 256 << 10


class Spool(Generic[Item]):
    """Append-only, and for one thread at a time."""

    def __init__(self, kind: type[Item]) -> None:
        self._decoder = msgspec.json.Decoder(kind)
        self._file = SpooledTemporaryFile(PAGE_BYTES)  # noqa: SIM115
        weakref.finalize(self, self._file.close)

    def append(self, item: Item) -> None:
        self._file.write(msgspec.json.encode(item) + b"\n")

    def page(self, offset: int) -> tuple[list[Item], int | None]:
        """The items from `offset` on, and the offset of the next page if there is one."""
        self._file.seek(offset)
        items = [self._decoder.decode(line) for line in self._file.readlines(PAGE_BYTES)]
        reached = self._file.tell()
        return items, reached if reached < self._file.seek(0, os.SEEK_END) else None

    def __iter__(self) -> Iterator[Item]:
        offset: int | None = 0
        while offset is not None:
            items, offset = self.page(offset)
            yield from items
