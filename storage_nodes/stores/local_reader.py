"""A read-only descriptor from a node of this host: the page cache at once, else by thread.

Here: reading. Not here: receiving the descriptor (`local`), verifying what was read (`shard_file`).
"""

import os
from uuid import UUID

from objstore_core.base.errors import DriveGone, NodeUnreachable, ShardCorrupt, ShardMissing
from objstore_core.base.io import linux
from objstore_core.base.io.malloc import unfilled
from objstore_core.base.io.threads import Hands
from storage_nodes.formats.shard_name import FileName
from storage_nodes.node.disk import OwnedFd
from storage_nodes.node.page import PageView

# Copying more than this out of the page cache is worth a thread.
_INLINE_BYTES = 256 << 10


class LocalShardReader:
    """A read-only descriptor, received from the node."""

    def __init__(
        self,
        drive: UUID,
        name: FileName,
        fd: OwnedFd,
        size: int,
        page: PageView,
        reading: Hands,
    ) -> None:
        self.name = name
        self.size = size
        self._drive = drive
        self._fd: OwnedFd | None = fd
        self._page = page
        self._reading = reading

    async def read(self, offset: int, length: int) -> bytes:
        if length <= _INLINE_BYTES:
            found = self.read_now(offset, length)
            if found is not None:
                return found
        try:
            answer = self._reading.run(self._read, offset, length)
        except RuntimeError as why:
            raise NodeUnreachable("The connection to the drive has changed.") from why
        return await answer

    def read_now(self, offset: int, length: int) -> bytes | None:
        place = unfilled(length)
        return bytes(place) if self.read_into_now(offset, place) else None

    def read_into_now(self, offset: int, place: bytearray | memoryview) -> bool:
        fd = self.descriptor()
        try:
            count = linux.read_now(fd.fd, place, offset)
        except OSError:
            # Not in the page cache, or not supported here; a real error shows in the full read.
            return False
        # Fewer bytes: the end of the file, or of what is cached. The full read knows.
        return count == len(place)

    async def close(self) -> None:
        self._fd = None

    def _read(self, offset: int, length: int) -> bytes:
        fd = self.descriptor()
        pieces = []
        while length:
            try:
                piece = os.pread(fd.fd, length, offset)
            except OSError as error:
                raise ShardCorrupt(
                    f"The drive cannot read the shard: {error.strerror}.", shard=self.name
                ) from error
            if not piece:
                break
            pieces.append(piece)
            offset += len(piece)
            length -= len(piece)
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    def descriptor(self) -> OwnedFd:
        """The open file, unless its drive is gone. It stays open while the result is held."""
        if self._fd is None:
            raise ShardMissing("The reader is closed.", shard=self.name)
        if self._page.is_gone():
            raise DriveGone(drive=self._drive)
        return self._fd
