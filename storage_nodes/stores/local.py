"""A drive of a node on this host: the node passes descriptors, the bytes move here.

Here: asking the node, and the threads that wait for the drive, so that a slow one holds up no loop.
Not here: what is done with a descriptor (`local_file`, `local_reader`).

Requests to a node have time-outs. What is done here with its descriptors has one only with
`patience_s`, as in background work: a device may hang for ever. What was given up is unknown, its
file nobody's; the drive's own threads keep descriptor and buffers until the device lets go of them,
and until then nothing more is asked of those threads.
"""

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import suppress
from pathlib import Path
from uuid import UUID

from objstore_core.base.errors import NodeUnreachable
from objstore_core.base.io.threads import Hands, Patience
from storage_nodes.formats.shard_name import FileName, JournalName, ShardName
from storage_nodes.node.disk import Disk, OwnedFd
from storage_nodes.stores.base import SHORT_RUN_BYTES, Buffer, Purpose, ShardStat, Space
from storage_nodes.stores.link import Answer
from storage_nodes.stores.links import Links
from storage_nodes.stores.local_file import LocalShardFile
from storage_nodes.stores.local_reader import LocalShardReader

# Blocking reads, and as many syncs, of this process one drive works on at once: cold reads never
# hold up a commit's fdatasync.
_THREADS = 4
# Writes that nobody waits to see durable: more threads would only wait for the interpreter.
_WRITING = 1
_PAGE_OF_NAMES = 1000


class LocalShardStore:
    """One drive through its node's Unix socket. Belongs to one event loop."""

    def __init__(
        self,
        drive: UUID,
        *,
        socket: Path,
        secret: bytes,
        timeout_s: float,
        disk: Disk | None = None,
        patience_s: float | None = None,
    ) -> None:
        self.drive = drive
        self.disk = disk or Disk()
        self.timeout_s = timeout_s
        self._links = Links(
            drive, socket=socket, secret=secret, timeout_s=timeout_s, queues=patience_s is None
        )
        # For long and for short runs, behind which no other request should wait.
        self._run_links = [
            Links(drive, socket=socket, secret=secret, timeout_s=timeout_s, queues=False)
            for _ in range(2)
        ]
        patience = None
        if patience_s is not None:
            patience = Patience(within_s=patience_s, error=self._links.unanswered)
        self.writing = Hands(_WRITING, "drive write", patience)
        self.syncing = Hands(_THREADS, "drive sync", patience)
        self.reading = Hands(_THREADS, "drive read", patience, is_for_asker=True)

    @property
    def is_silent(self) -> bool:
        hands = (self.writing, self.syncing, self.reading)
        return any(each.is_overdue for each in hands) or self._links.is_silent

    async def create(
        self,
        name: FileName,
        *,
        purpose: Purpose,
        size_bytes: int | None = None,
        header: Buffer = b"",
        uncached: bool = False,
    ) -> "LocalShardFile":
        if self.writing.is_overdue or self.syncing.is_overdue:
            raise self._links.unanswered()
        link = await self._links.slow()
        stamp = link.page.stamp()
        handle = secrets.token_hex(16)
        arguments = {"purpose": purpose, "size": size_bytes, "file": handle}
        try:
            traits, fd = await link.ask(
                "create", name, arguments, timeout_s=self.timeout_s, payload=bytes(header)
            )
        except NodeUnreachable, asyncio.CancelledError:
            # It may come into being after all; requests of one connection keep their order.
            link.tell("abandon", name, {"file": handle})
            raise
        published = purpose == "pack"
        owned = _owned(fd)
        if uncached:
            self.disk.bypass_cache(owned.fd)
        return LocalShardFile(
            self,
            link,
            name,
            owned,
            handle,
            stamp,
            end=len(header),
            published=published,
            zero_up_to=(size_bytes or 0) if published and traits and traits["in_place"] else 0,
        )

    async def open(self, name: FileName, *, trashed: bool = False) -> LocalShardReader:
        link = self._links.quick_now or await self._links.quick()
        arguments = {"trashed": True} if trashed else {}
        size, fd = await link.ask("open", name, arguments, timeout_s=self.timeout_s)
        return LocalShardReader(self.drive, name, _owned(fd), size, link.page, self.reading)

    async def prefetch(self, name: FileName, offset: int, length: int) -> float:
        """Have the node cache a range. Returns the seconds that its disk took."""
        link = await self._run_links[length <= SHORT_RUN_BYTES].slow()
        arguments = {"offset": offset, "length": length}
        took_s, _ = await link.ask("prefetch", name, arguments, timeout_s=self.timeout_s)
        return float(took_s)

    async def stat(self, name: FileName) -> ShardStat | None:
        link = await self._links.quick()
        found, _ = await link.ask("stat", name, {}, timeout_s=self.timeout_s)
        return ShardStat.heard(found) if found else None

    async def trash(self, name: FileName, *, is_replaced: bool = False) -> bool:
        done, _ = await self._ask("trash", name, {"replaced": is_replaced})
        return bool(done)

    async def restore(self, name: FileName) -> bool:
        done, _ = await self._ask("restore", name, {})
        return bool(done)

    async def quarantine(self, name: FileName, reason: str) -> bool:
        done, _ = await self._ask("quarantine", name, {"reason": reason})
        return bool(done)

    async def empty_trash(self, age_s: float) -> int:
        count, _ = await self._ask("empty_trash", None, {"age": age_s})
        return int(count)

    async def names(self, after: ShardName | None = None) -> AsyncIterator[ShardName]:
        while True:
            page, _ = await self._ask("names", after, {"limit": _PAGE_OF_NAMES})
            for text in page:
                after = ShardName.parse(text)
                yield after
            if len(page) < _PAGE_OF_NAMES:
                return

    async def journal_names(self) -> AsyncIterator[JournalName]:
        after = ""
        while True:
            arguments = {"limit": _PAGE_OF_NAMES, "after": after}
            page, _ = await self._ask("journal", None, arguments)
            for after in page:
                yield JournalName.parse(after)
            if len(page) < _PAGE_OF_NAMES:
                return

    async def report_error(self, name: FileName, errno: int) -> None:
        await self._ask("report_error", name, {"errno": errno})

    async def space(self) -> Space:
        link = await self._links.quick()  # a readiness probe must not wait behind flushes
        found, _ = await link.ask("space", None, {}, timeout_s=self.timeout_s)
        return Space(
            size_bytes=found["size"],
            free_bytes=found["free"],
            trash_bytes=found["trash"],
            device=found["device"],
            is_fenced=found.get("fenced", False),
        )

    async def close(self) -> None:
        for links in (self._links, *self._run_links):
            links.close()
        self.writing.close()
        self.syncing.close()
        self.reading.close()

    def in_background(self, work: Callable[..., None], *arguments: object) -> None:
        """Do something to a file that nobody waits for; nothing, once the store is closed."""
        with suppress(RuntimeError):
            self.syncing.run(work, *arguments)

    async def _ask(
        self, operation: str, name: FileName | None, arguments: Mapping[str, object]
    ) -> Answer:
        link = await self._links.slow()
        return await link.ask(operation, name, arguments, timeout_s=self.timeout_s)


def _owned(fd: int | None) -> OwnedFd:
    if fd is None:
        raise NodeUnreachable("The node answered without a descriptor.")
    return OwnedFd(fd)
