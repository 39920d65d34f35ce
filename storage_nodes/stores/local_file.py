"""A descriptor for writing, received from the node of a drive on this host.

Here: what a holder of one owes (node-protocol.md §3): after each fdatasync look at the drive's
page, the connection and `st_nlink`; report every error; never again sync what failed. Whatever
blocks goes through the drive's threads.
Not here: how it was had (`local`).
"""

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Protocol
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import (
    DriveFenced,
    DriveFull,
    DriveGone,
    NodeUnreachable,
    ShardMissing,
    StoreError,
)
from objstore_core.base.io.threads import Hands
from storage_nodes.formats.shard_name import FileName
from storage_nodes.node.disk import (
    OUT_OF_SPACE,
    SHORT_OF_SOMETHING,
    Disk,
    OwnedFd,
    SyncFailed,
)
from storage_nodes.stores.base import Buffer
from storage_nodes.stores.link import Link
from storage_nodes.stores.zero_fill import ZeroFill

# When a body lets drives wait so long between two writes, they may as well begin with the first.
# One whose bytes are all there is synced at once: beginning before costs more than it saves.
_PAUSE_S = 0.05
# The drive also begins at once with a write of this size, while the next is received and hashed.
_LARGE_BYTES = 2 << 20


class Store(Protocol):
    """The drive, as far as one of its files needs it."""

    drive: UUID
    disk: Disk
    timeout_s: float
    writing: Hands
    syncing: Hands

    async def report_error(self, name: FileName, errno: int) -> None: ...

    def in_background(self, work: Callable[..., None], *arguments: object) -> None: ...


class LocalShardFile:
    """A descriptor for writing, received from the node."""

    def __init__(
        self,
        store: Store,
        link: Link,
        name: FileName,
        fd: OwnedFd,
        handle: str,
        stamp: bytes,
        *,
        end: int,
        published: bool,
        zero_up_to: int = 0,
    ) -> None:
        """Up to `zero_up_to`, the file is preallocated and worth filling ahead of small appends."""
        self.name = name
        self._store = store
        self._link = link
        self.flushes = link.flushes
        self._fd: OwnedFd | None = fd
        self._handle = handle
        self._stamp = stamp
        self._published = published
        self._end = end  # of what was written, or may have been
        # Whether all that was written so far is durable. A pack comes with a durable header.
        self._is_durable = published
        self._zero_fill = ZeroFill(zero_up_to)
        self._written_at = clock.monotonic()

    @property
    def flushes_slowly(self) -> bool:
        """Whether a flush costs so much that appends should wait to share one."""
        return self._zero_fill.is_disk_slow

    async def write(self, offset: int, buffers: Sequence[Buffer], *, sync: bool = False) -> None:
        await self._aside(offset, buffers, sync)

    async def sync(self) -> None:
        await self._aside(0, (), True)

    async def publish(self, *, replace: bool = False) -> None:
        if self._published:
            await self.close()
            return
        # Our own descriptor has its own record of write-back errors; the node checks its own.
        await self.sync()
        arguments = {"file": self._handle, "replace": replace}
        await self._link.ask("publish", self.name, arguments, timeout_s=self._store.timeout_s)
        self._link.flushes.record()
        self._fd = None

    async def close(self) -> None:
        if not self._published:
            await self.abandon()
            return
        fd, self._fd = self._fd, None
        if fd is not None:
            # Not waited for: a copy is closed because its drive hangs, too.
            self._store.in_background(self._trim, fd, self._end)

    async def abandon(self) -> None:
        if self._published:
            await self.close()
            return
        was_open, self._fd = self._fd is not None, None
        if not was_open:
            return
        if self._link.is_overdue:
            self._link.tell("abandon", self.name, {"file": self._handle})
            return
        # Without its node or drive the file is gone anyway.
        with suppress(NodeUnreachable, DriveGone):
            await self._link.ask(
                "abandon", self.name, {"file": self._handle}, timeout_s=self._store.timeout_s
            )

    async def _aside(self, offset: int, buffers: Sequence[Buffer], sync: bool) -> None:
        """Write, sync or both while the loop does other things."""
        fd = self._writable()
        in_one = self._takes_one_call(offset, buffers, sync)
        try:
            # The thread only waits for the disk: each call more would wait for the loop.
            hands = self._store.syncing if sync else self._store.writing
            await hands.run(self._put, fd, offset, buffers, sync, in_one)
            if sync:
                self._link.flushes.record()
                self._check_counts(fd)
        except NodeUnreachable:
            self._leave()
            raise
        except OSError as error:
            await self._failed(error)

    def _takes_one_call(self, offset: int, buffers: Sequence[Buffer], sync: bool) -> bool:
        """Note what is written; is it all that has to become durable, so that one call will do?"""
        if not buffers:
            return False
        self._end = max(self._end, offset + sum(map(len, buffers)))
        if not sync:
            self._is_durable = False
        return self._is_durable

    def _put(
        self, fd: OwnedFd, offset: int, buffers: Sequence[Buffer], sync: bool, in_one: bool
    ) -> None:
        if in_one:
            padded, began = self._zero_fill.pad(offset, buffers, self._end), clock.monotonic()
            self._store.disk.write_durably(fd.fd, offset, padded)
            self._zero_fill.record(self._end - offset, clock.monotonic() - began)
            return
        disk = self._store.disk
        is_slow = clock.monotonic() - self._written_at > _PAUSE_S
        if buffers:
            disk.write(fd.fd, offset, buffers)
        if sync:
            disk.fdatasync(fd.fd)
        elif is_slow or sum(map(len, buffers)) >= _LARGE_BYTES:
            disk.start_writing_back(fd.fd)
        self._written_at = clock.monotonic()

    def _writable(self) -> OwnedFd:
        """The descriptor, if node and drive still serve it."""
        if self._fd is None:
            raise ShardMissing("The file is closed.", shard=self.name)
        # Nobody else sees a file that has no name yet: what we have heard of its node is enough.
        self._check_drive(self._link.is_connected() if self._published else self._link.is_alive)
        return self._fd

    def _check_counts(self, fd: OwnedFd) -> None:
        """What was just synced counts: node, drive and name are still there."""
        self._check_drive(self._link.is_connected())
        if self._published and os.fstat(fd.fd).st_nlink == 0:
            raise ShardMissing("The file was removed while it was written.", shard=self.name)

    def _check_drive(self, is_connected: bool) -> None:
        if not is_connected:
            raise NodeUnreachable(
                "The node that opened the file has disconnected.", shard=self.name
            )
        page = self._link.page
        if page.stamp() == self._stamp and page.is_serving():
            return
        if page.is_gone():
            raise DriveGone(drive=self._store.drive)
        raise DriveFenced(drive=self._store.drive)

    def _leave(self) -> None:
        """Drop the file, which a thread may still be writing, without waiting for the node either:
        they hang together.
        """
        self._fd = None
        if not self._published:
            self._link.tell("abandon", self.name, {"file": self._handle})

    def _trim(self, fd: OwnedFd, end: int) -> None:
        """Give back room set aside and not needed, if the drive takes writes. What fails here costs
        room, nothing else.
        """
        with suppress(OSError, StoreError):
            self._check_drive(self._link.is_connected())
            self._store.disk.trim(fd.fd, end)

    async def _failed(self, error: OSError) -> None:
        """Drop the file; fence the drive unless it is merely full, or not to blame."""
        self._leave()
        if error.errno in OUT_OF_SPACE and not isinstance(error, SyncFailed):
            raise DriveFull(drive=self._store.drive) from error
        if error.errno in SHORT_OF_SOMETHING and not isinstance(error, SyncFailed):
            raise NodeUnreachable(f"This process is out of resources: {error}.") from error
        why = error.strerror or str(error)
        # Unheard, the copy is not counted either; the next writer will meet the same drive.
        with suppress(NodeUnreachable, DriveFenced, DriveGone):
            await self._store.report_error(self.name, error.errno or 0)
        raise DriveFenced(f"The drive failed: {why}.", drive=self._store.drive) from error
