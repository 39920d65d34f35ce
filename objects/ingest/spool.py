"""Temporary files for the bytes of slow uploads. They have no name, and vanish with the process."""

from __future__ import annotations

import errno
import os
import shutil
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objects.segments import Buffer
from objstore_core.base.config import config
from objstore_core.base.io.streams import PIECE
from objstore_core.base.io.threads import Hands
from objstore_core.base.observability import metrics
from storage_nodes.node.disk import OwnedFd

# Beyond the reserves, since a drive on the same disk needs room for the spool's own bytes.
_FREE_BYTES = 256 << 20


class Spool:
    """Holds bytes as they will be stored, so an encrypted object leaves no plaintext here."""

    def __init__(self, directory: Path, threads: Hands, capacity: int) -> None:
        self._directory, self._threads, self._capacity = directory, threads, capacity
        self._file: OwnedFd | None = None
        self.size = 0

    async def append(self, pieces: Sequence[Buffer]) -> None:
        """Raises `OSError` if the disk has too little room. What was appended before is kept."""
        if self._file is None:
            self._file = await self._threads.run(_create, self._directory, self._capacity)
        written = await self._threads.run(_write, self._file, pieces, self.size)
        self.size += written
        metrics.spooled.add(by=written)

    async def read(self, offset: int) -> bytes:
        """The `PIECE` at this offset, or the rest."""
        return await self._threads.run(_read, self._file, offset, min(PIECE, self.size - offset))

    def close(self) -> None:
        """Drop the bytes. Freeing them takes milliseconds, so a thread closes the file."""
        metrics.spooled.add(by=-self.size)
        last_reference, self._file, self.size = [self._file], None, 0
        with suppress(RuntimeError):  # the store is closed
            self._threads.run(last_reference.clear)


def _create(directory: Path, capacity: int) -> OwnedFd:
    directory.mkdir(parents=True, exist_ok=True)
    usage, settings = shutil.disk_usage(directory), config()
    reserve = max(settings.nodes.reserve(usage.total), settings.database.reserve_bytes or 0)
    if usage.free - capacity < reserve + _FREE_BYTES:
        raise OSError(errno.ENOSPC, "The disk is nearly full")
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        os.posix_fallocate(file.fileno(), 0, capacity)
        return OwnedFd(os.dup(file.fileno()))


def _write(file: OwnedFd, pieces: Sequence[Buffer], offset: int) -> int:
    content = b"".join(pieces)
    if os.pwrite(file.fd, content, offset) != len(content):
        raise OSError(errno.ENOSPC, "The write was incomplete")
    return len(content)


def _read(file: OwnedFd, offset: int, length: int) -> bytes:
    if len(content := os.pread(file.fd, length, offset)) != length:
        raise OSError(errno.EIO, "The temporary file is truncated")
    return content
