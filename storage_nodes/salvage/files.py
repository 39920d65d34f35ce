"""The files of a damaged segment, read around their bad sectors."""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Callable, Sequence
from typing import Self
from uuid import UUID

from objstore_core.base.errors import ShardMissing, StoreError
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.stores.base import ShardReader, ShardStore

SECTOR = 4096
_PIECE = 64 << 10
_CACHED_PIECES = 48
# With more bad sectors in one file, the fault may well be in the cable or the controller.
_MAX_BAD_SECTORS = 64
_EUCLEAN, _ENODATA = getattr(errno, "EUCLEAN", 117), getattr(errno, "ENODATA", 61)
# A node reports the text of an error, not its number.
_MEDIA_ERRORS = tuple(map(os.strerror, (errno.EIO, errno.EBADMSG, _EUCLEAN, _ENODATA)))


class SegmentFiles:
    """Whatever cannot be read comes back as zeros, so the caller must verify all that it uses."""

    def __init__(
        self, segment: UUID, epoch: int, drives: Sequence[int], store: Callable[[int], ShardStore]
    ) -> None:
        """A drive of 0 stands for a shard that will never be read again."""
        self.names = [ShardName(segment, epoch, index) for index in range(len(drives))]
        self.readers: dict[int, ShardReader] = {}
        # Shards about which nothing is known, because of an outage or a fault of the environment.
        self.away: set[int] = set()
        self.bad_sectors: dict[int, set[int]] = {}
        self._drives, self._store = drives, store
        self._pieces: dict[tuple[int, int], bytes] = {}
        self._fetched: set[tuple[int, int]] = set()
        self._unopened: set[int] = set()

    async def __aenter__(self) -> Self:
        await asyncio.gather(*(self._open(*one) for one in enumerate(self._drives) if one[1]))
        self.readers = dict(sorted(self.readers.items()))
        return self

    async def __aexit__(self, *_: object) -> None:
        for reader in self.readers.values():
            await reader.close()

    @property
    def are_gone(self) -> bool:
        """Whether it is certain that no drive has any of the files."""
        return not (self.readers or self.away or self._unopened)

    @property
    def is_complete(self) -> bool:
        """Whether every file is there, and no read has failed."""
        return len(self.readers) == len(self.names) and not (self.away or self.bad_sectors)

    @property
    def is_drive_failing(self) -> bool:
        """Whether the errors are too many to blame on single sectors."""
        return bool(self.failing)

    @property
    def failing(self) -> set[int]:
        """The shards with that many errors."""
        many = {index for index, bad in self.bad_sectors.items() if len(bad) > _MAX_BAD_SECTORS}
        return self._unopened | many

    @property
    def absent(self) -> set[int]:
        """The shards that are certainly not where the segment's row says."""
        return set(range(len(self.names))) - self.readers.keys() - self.away - self._unopened

    @property
    def may_be_outage(self) -> bool:
        """For a short read, which tries too few sectors to tell whether a drive is failing."""
        most = max(map(len, self.bad_sectors.values()), default=0)
        return bool(self.away or self._unopened) or most >= _PIECE // SECTOR

    def has_read(self, index: int, sector: int) -> bool:
        """Whether the sector at this offset was read without an error."""
        was_tried = (index, sector - sector % _PIECE) in self._fetched
        return was_tried and sector not in self.bad_sectors.get(index, ())

    async def read(self, index: int, start: int, stop: int) -> bytes:
        """[start, stop) of a file, always in full length."""
        low = start - start % _PIECE
        pieces = [await self._piece(index, at) for at in range(low, stop, _PIECE)]
        return b"".join(pieces)[start - low : stop - low]

    async def _open(self, index: int, drive: int) -> None:
        try:
            store = self._store(drive)
            try:
                self.readers[index] = await store.open(self.names[index])
            except ShardMissing:
                if await store.stat(self.names[index]) is not None:
                    self.away.add(index)  # repair takes it out of the trash
        except (StoreError, OSError, KeyError) as error:
            if _is_media_error(error):
                self._unopened.add(index)
            else:
                self.away.add(index)

    async def _piece(self, index: int, start: int) -> bytes:
        piece = self._pieces.pop((index, start), None) or await self._fetch(index, start, _PIECE)
        self._pieces[index, start] = piece
        self._fetched.add((index, start))
        if len(self._pieces) > _CACHED_PIECES:
            del self._pieces[next(iter(self._pieces))]
        return piece

    async def _fetch(self, index: int, start: int, length: int) -> bytes:
        if index not in self.readers or index in self.away:
            return bytes(length)
        try:
            return bytes(await self.readers[index].read(start, length)).ljust(length, b"\0")
        except (StoreError, OSError) as error:
            if not _is_media_error(error):
                self.away.add(index)
                return bytes(length)
        bad = self.bad_sectors.setdefault(index, set())
        if length == SECTOR or len(bad) > _MAX_BAD_SECTORS:
            bad.add(start)
            return bytes(length)
        sectors = range(start, start + length, SECTOR)
        return b"".join([await self._fetch(index, at, SECTOR) for at in sectors])


def _is_media_error(error: Exception) -> bool:
    return any(text in str(error) for text in _MEDIA_ERRORS)
