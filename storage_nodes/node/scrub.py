"""Verifies a shard from the disk itself, bypassing the page cache. Blocking."""

import asyncio
import mmap
import os
from contextlib import suppress

from objstore_core.base.errors import StoreError
from storage_nodes.formats.shard_name import FileName, ShardName
from storage_nodes.maintenance.verify import shard
from storage_nodes.node.disk import OwnedFd, fall_back_to_cache
from storage_nodes.node.drive import Drive

# A multiple of the block size of every device, as direct I/O requires.
_ALIGNMENT = 64 << 10


def verify(drive: Drive, name: ShardName, expected: shard.Expected) -> shard.Verdict:
    """Call it in one of the drive's threads."""
    verdict = asyncio.run(shard.check(_Uncached(drive), drive.identity.cluster, name, expected))
    if verdict.problem:
        # Repair reads the shard again, and must not find an intact copy of it in memory.
        with suppress(StoreError, OSError):
            _evict(OwnedFd(drive.open(name)[0]))
    return verdict


def _evict(file: OwnedFd) -> None:
    os.posix_fadvise(file.fd, 0, 0, os.POSIX_FADV_DONTNEED)


class _Uncached:
    def __init__(self, drive: Drive) -> None:
        self._drive = drive

    async def open(self, name: ShardName) -> "_DirectReader":
        fd, size = self._drive.open(name)
        file = OwnedFd(fd)
        if not self._drive.disk.bypass_cache(fd):
            _evict(file)
        return _DirectReader(name, file, size)


class _DirectReader:
    def __init__(self, name: FileName, file: OwnedFd, size: int) -> None:
        self.name = name
        self.size = size
        self._file = file
        self._buffer = mmap.mmap(-1, _ALIGNMENT)

    async def read(self, offset: int, length: int) -> bytes:
        skip = offset % _ALIGNMENT
        span = -(-(skip + min(length, self.size)) // _ALIGNMENT) * _ALIGNMENT
        if span > len(self._buffer):
            self._buffer = mmap.mmap(-1, span)
        try:
            count = os.preadv(self._file.fd, [memoryview(self._buffer)[:span]], offset - skip)
        except OSError as error:
            if not fall_back_to_cache(self._file.fd, error):
                raise
            _evict(self._file)
            return await self.read(offset, length)
        return self._buffer[skip : min(count, skip + length)]

    def read_now(self, offset: int, length: int) -> bytes | None:
        return None

    def read_into_now(self, offset: int, place: memoryview) -> bool:
        return False

    async def close(self) -> None:
        del self._file, self._buffer
