"""A drive of a node on another host, over HTTP; reads and writes use data channels if they can.

Every request has a time-out and a capability of its own; connections are pooled. A request whose
connection broke is sent once more, because every operation may be repeated; a time-out is not.
"""

import asyncio
import secrets
import socket
from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlsplit
from uuid import UUID

import orjson

from objstore_core.base import clock
from objstore_core.base.errors import DriveGone, NodeUnreachable, ShardMissing
from objstore_core.base.io.keepalive import probe_when_idle
from objstore_core.base.io.malloc import unfilled
from storage_nodes.formats.channel import (
    ABANDON,
    CREATE,
    PUBLISH,
    READ,
    READ_TRASHED,
    REQUEST,
    STAT,
    WRITE,
    WRITE_SYNC,
)
from storage_nodes.formats.shard_name import FileName, JournalName, ShardName
from storage_nodes.node import capability, tls
from storage_nodes.stores.base import (
    SHORT_RUN_BYTES,
    SHORT_RUNS_AT_ONCE,
    Buffer,
    Purpose,
    ShardStat,
    Space,
)
from storage_nodes.stores.breaker import Breaker
from storage_nodes.stores.channel_pool import ChannelPool
from storage_nodes.stores.flushes import Flushes
from storage_nodes.stores.link import error_of

# aiohttp takes a fifth of a second to load, and most commands never call a node.
if TYPE_CHECKING:
    import aiohttp

_ATTEMPTS = 2
# One request carries at most this much; the node accepts 16 MiB.
_MAX_BYTES = 8 << 20
_PAGE_OF_NAMES = 1000
_CONNECTIONS_PER_NODE = 64
# A TLS handshake costs more than several requests.
_KEPT_OPEN_S = 600.0
_MAX_STAT_BYTES = 1024
_FILE_OPERATIONS = {"create": CREATE, "publish": PUBLISH, "abandon": ABANDON}


def _new_socket(address: "aiohttp.AddrInfoType") -> socket.socket:
    connection = socket.socket(*address[:3])
    probe_when_idle(connection)
    return connection


class HttpNode:
    """A node's address and the pooled connections to it. Belongs to one event loop."""

    def __init__(self, address: str, *, secret: bytes, timeout_s: float) -> None:
        import aiohttp  # noqa: PLC0415

        self._address = address.rstrip("/")
        self._secret = secret
        self._timeout_s = timeout_s
        url = urlsplit(self._address)
        # Channels need a connection to the node itself.
        self._is_direct = not url.path
        self._uses_tls = url.scheme == "https"
        self.breaker = Breaker(
            url.hostname or "", url.port or (80 if url.scheme == "http" else 443)
        )
        self._pools: dict[tuple[str, UUID], ChannelPool] = {}
        # By the subject of a request, which is a drive unless it is the node.
        self._flushes: defaultdict[str, Flushes] = defaultdict(Flushes)
        self.runs = asyncio.Semaphore(_CONNECTIONS_PER_NODE // 2)
        self._session = aiohttp.ClientSession(
            timeout=aiohttp.ClientTimeout(total=None),
            connector=aiohttp.TCPConnector(
                limit=_CONNECTIONS_PER_NODE,
                keepalive_timeout=_KEPT_OPEN_S,
                socket_factory=_new_socket,
            ),
        )

    async def ask(
        self,
        method: str,
        path: str,
        *,
        operation: str,
        subject: str,
        name: FileName | None = None,
        query: dict[str, str] | None = None,
        body: bytes | None = None,
    ) -> bytes:
        """The body of a good answer; the node's error otherwise, or NodeUnreachable."""
        import aiohttp  # noqa: PLC0415

        granted = capability.issue(
            self._secret, operation=operation, subject=subject, name=name, now=clock.timestamp()
        )
        headers = {"Authorization": f"Objstore {granted}"}
        if self._session.closed:  # by whoever found the node at another address
            raise NodeUnreachable("The node's address has changed.")
        for attempt in range(1, _ATTEMPTS + 1):
            try:
                async with (
                    self._flushes[subject].timeout(self._timeout_s),
                    self.breaker.guard(),
                    self._session.request(
                        method,
                        self._address + path,
                        params=query,
                        data=body,
                        headers=headers,
                        # For each request, because a rotation changes the trusted authorities.
                        ssl=tls.client_context(self._secret) if self._uses_tls else True,
                    ) as answer,
                ):
                    self.breaker.has_answered = True
                    content = await answer.read()
                    if answer.status == 200:
                        return content
                    trouble = orjson.loads(content)
                    raise error_of(trouble["code"], trouble["message"])
            except TimeoutError as error:
                raise NodeUnreachable(f"The node did not answer {operation} in time.") from error
            except (aiohttp.ClientError, orjson.JSONDecodeError, KeyError) as error:
                if attempt == _ATTEMPTS:
                    raise NodeUnreachable(f"The node cannot be reached: {error}.") from error
        raise AssertionError("unreachable")

    async def drives(self, node: str) -> Any:
        """What the node says of itself and its drives."""
        return orjson.loads(await self.ask("GET", "/drives", operation="drives", subject=node))

    async def disk_use(self, node: str) -> Any:
        """The sizes of the files in its drives and its home directory, by kind."""
        return orjson.loads(await self.ask("GET", "/disk_use", operation="drives", subject=node))

    async def attach(self, node: str, path: str) -> Any:
        """Have the node serve a formatted drive; its line as in `drives`."""
        answer = await self.ask(
            "POST",
            "/drives",
            operation="attach",
            subject=f"{node}{quote(path)}",
            query={"path": path},
        )
        return orjson.loads(answer)

    def channels(self, operation: str, drive: UUID) -> ChannelPool:
        pool = self._pools.get((operation, drive))
        if pool is None:
            pool = ChannelPool(
                operation,
                drive,
                self.breaker,
                self._secret,
                self._timeout_s,
                uses_tls=self._uses_tls,
            )
            pool.flushes = self._flushes[str(drive)]
            self._pools[operation, drive] = pool
            if self._session.closed or not self._is_direct:
                pool.close()
        return pool

    async def close(self) -> None:
        for pool in self._pools.values():
            pool.close()
        self.breaker.close()
        await self._session.close()


class HttpShardStore:
    """One drive of an `HttpNode`, which others may share."""

    def __init__(self, drive: UUID, node: HttpNode) -> None:
        self.drive = drive
        self._node = node
        self.read_channels = node.channels("read", drive)
        self.write_channels = node.channels("write", drive)
        self.file_channels = node.channels("files", drive)
        # Long and short ones. Further runs would hold a connection only to wait at the node.
        self._runs = (asyncio.Semaphore(2), asyncio.Semaphore(SHORT_RUNS_AT_ONCE))

    @property
    def is_silent(self) -> bool:
        return self._node.breaker.is_open

    async def create(
        self,
        name: FileName,
        *,
        purpose: Purpose,
        size_bytes: int | None = None,
        header: Buffer = b"",
        uncached: bool = False,
    ) -> "HttpShardFile":
        handle, published = secrets.token_hex(16), purpose == "pack"
        file = HttpShardFile(self, name, handle, end=len(header), published=published)
        query: dict[str, str] = {"purpose": purpose}
        if size_bytes is not None:
            query["size"] = str(size_bytes)
        if uncached:
            query["uncached"] = "1"
        # Unanswered, it may have come into being; the node drops it after ten idle minutes.
        await file.ask("POST", "", "create", query, bytes(header))
        return file

    async def open(self, name: FileName, *, trashed: bool = False) -> "HttpShardReader":
        found = await self.stat(name)
        if found is None or (found.trashed and not trashed):
            raise ShardMissing(shard=name)
        return HttpShardReader(self, name, found.size_bytes, trashed=trashed)

    async def prefetch(self, name: FileName, offset: int, length: int) -> float:
        """Have the node cache a range. Returns the seconds that its disk took."""
        query = {"offset": str(offset), "length": str(length)}
        async with self._runs[length <= SHORT_RUN_BYTES], self._node.runs:
            return float(await self.ask("POST", f"shards/{name}/prefetch", "read", name, query))

    async def stat(self, name: FileName) -> ShardStat | None:
        found = await self._stat(name)
        return ShardStat.heard(found) if found else None

    async def _stat(self, name: FileName) -> Any:
        if (channel := await self.read_channels.acquire()) and channel.has_stat:
            ticket = self.read_channels.stat_ticket(name).current()
            place = memoryview(bytearray(_MAX_STAT_BYTES))
            frame = REQUEST.pack(STAT, len(ticket), 0, 0) + ticket
            with suppress(ConnectionError):
                return orjson.loads(place[: await channel.request([frame], [place])])
        return await self.of_shard("GET", name, "stat")

    async def trash(self, name: FileName, *, is_replaced: bool = False) -> bool:
        query = {"replaced": "1"} if is_replaced else None
        return bool(await self.of_shard("POST", name, "trash", query))

    async def restore(self, name: FileName) -> bool:
        return bool(await self.of_shard("POST", name, "restore"))

    async def quarantine(self, name: FileName, reason: str) -> bool:
        return bool(await self.of_shard("POST", name, "quarantine", {"reason": reason}))

    async def empty_trash(self, age_s: float) -> int:
        return int(await self._of_drive("POST", "empty_trash", query={"age": repr(age_s)}))

    async def names(self, after: ShardName | None = None) -> AsyncIterator[ShardName]:
        while True:
            query = {"limit": str(_PAGE_OF_NAMES)}
            if after is not None:
                query["after"] = str(after)
            page = await self._of_drive("GET", "names", query=query, path="shards")
            for text in page:
                after = ShardName.parse(text)
                yield after
            if len(page) < _PAGE_OF_NAMES:
                return

    async def journal_names(self) -> AsyncIterator[JournalName]:
        after = ""
        while True:
            query = {"limit": str(_PAGE_OF_NAMES), "after": after}
            page = await self._of_drive("GET", "journal", query=query)
            for after in page:
                yield JournalName.parse(after)
            if len(page) < _PAGE_OF_NAMES:
                return

    async def report_error(self, name: FileName, errno: int) -> None:
        await self.of_shard("POST", name, "report_error", {"errno": str(errno)})

    async def clear_fence(self) -> None:
        """Lift the fence of the drive: an operator's decision."""
        await self._of_drive("POST", "clear_fence")

    async def space(self) -> Space:
        found = await self._of_drive("GET", "space")
        return Space(
            size_bytes=found["size"],
            free_bytes=found["free"],
            trash_bytes=found["trash"],
            device=found["device"],
            is_fenced=found.get("fenced", False),
        )

    async def close(self) -> None:
        """The connections are the node's."""

    async def ask(
        self,
        method: str,
        path: str,
        operation: str,
        name: FileName | None,
        query: dict[str, str] | None,
        body: bytes | None = None,
    ) -> bytes:
        return await self._node.ask(
            method,
            f"/drives/{self.drive}/{path}",
            operation=operation,
            subject=str(self.drive),
            name=name,
            query=query,
            body=body,
        )

    async def of_shard(
        self, method: str, name: FileName, operation: str, query: dict[str, str] | None = None
    ) -> Any:
        """An operation on a published shard that answers JSON."""
        path = f"shards/{name}/{operation}"
        return orjson.loads(await self.ask(method, path, operation, name, query))

    async def _of_drive(
        self,
        method: str,
        operation: str,
        *,
        query: dict[str, str] | None = None,
        path: str | None = None,
    ) -> Any:
        return orjson.loads(await self.ask(method, path or operation, operation, None, query))


class HttpShardFile:
    """A file open at the node, under a handle made up here."""

    def __init__(
        self, store: HttpShardStore, name: FileName, handle: str, *, end: int, published: bool
    ) -> None:
        self.name = name
        self._store = store
        self._handle = handle
        self._end = end  # of what was written, or may have been
        self._published = published
        self._ticket = store.write_channels.ticket(name, handle)
        self._is_open = True

    @property
    def flushes(self) -> Flushes:
        return self._store.write_channels.flushes

    async def write(self, offset: int, buffers: Sequence[Buffer], *, sync: bool = False) -> None:
        self._check()
        length = sum(map(len, buffers))
        self._end = max(self._end, offset + length)
        try:
            if length <= _MAX_BYTES and (channel := await self._store.write_channels.acquire()):
                ticket = self._ticket.current()
                head = REQUEST.pack(WRITE_SYNC if sync else WRITE, len(ticket), offset, length)
                await channel.request([head + ticket, *buffers])
                if sync:
                    self._store.write_channels.flushes.record()
                return
        except ConnectionError:
            pass  # repeated below
        except BaseException:
            self._is_open = False
            raise
        joined = memoryview(b"".join(buffers))
        for start in range(0, len(joined), _MAX_BYTES) or [0]:
            piece = bytes(joined[start : start + _MAX_BYTES])
            last = start + len(piece) == len(joined)
            query = {"offset": str(offset + start), "sync": "1" if sync and last else "0"}
            await self._change("PUT", "", "write", query, piece)

    async def sync(self) -> None:
        self._check()
        await self._change("POST", "/sync", "sync")

    async def publish(self, *, replace: bool = False) -> None:
        self._check()
        if not self._published:
            query = {"replace": "1"} if replace else None
            await self._change("POST", "/publish", "publish", query)
        await self._drop()

    async def close(self) -> None:
        await self._drop()

    async def abandon(self) -> None:
        await self._drop()

    async def ask(
        self,
        method: str,
        path: str,
        operation: str,
        query: dict[str, str] | None = None,
        body: bytes | None = None,
    ) -> None:
        # Only shards are frequent enough to be worth a thread at the node.
        is_shard = isinstance(self.name, ShardName) and not self._published
        code, channels = _FILE_OPERATIONS.get(operation), self._store.file_channels
        if is_shard and code and (channel := await channels.acquire()):
            ticket = channels.ticket(self.name, self._handle, operation).current()
            arguments, header = orjson.dumps(query or {}), body or b""
            head = REQUEST.pack(code, len(ticket), len(arguments), len(arguments) + len(header))
            with suppress(ConnectionError):  # repeated below
                await channel.request([head + ticket + arguments + header])
                return
        query = {"name": str(self.name), **(query or {})}
        await self._store.ask(
            method, f"files/{self._handle}{path}", operation, self.name, query, body
        )

    async def _change(
        self,
        method: str,
        path: str,
        operation: str,
        query: dict[str, str] | None = None,
        body: bytes | None = None,
    ) -> None:
        """Ask; whatever fails, the file is void: bytes may be missing that nobody will sync."""
        try:
            await self.ask(method, path, operation, query, body)
        except BaseException:
            self._is_open = False
            raise
        if operation != "write" or (query and query["sync"] == "1"):
            self._store.write_channels.flushes.record()

    async def _drop(self) -> None:
        was_open, self._is_open = self._is_open, False
        if was_open:
            # Unheard, the node drops the file by itself after ten idle minutes.
            with suppress(NodeUnreachable, DriveGone):
                await self.ask("DELETE", "", "abandon", {"size": str(self._end)})

    def _check(self) -> None:
        if not self._is_open:
            raise ShardMissing("The file is closed.", shard=self.name)


class HttpShardReader:
    """A shard read piece by piece; the node opens it for each."""

    def __init__(self, store: HttpShardStore, name: FileName, size: int, *, trashed: bool) -> None:
        self.name = name
        self.size = size
        self._store = store
        self._also = {"trashed": "1"} if trashed else {}
        self._is_open = True
        self._ticket = store.read_channels.ticket(name)

    def start_read(self, offset: int, places: Sequence[memoryview]) -> asyncio.Future[int] | None:
        """Receive into `places`, one after another. None if no channel is open."""
        channel = self._store.read_channels.pick()
        if channel is None:
            return None
        ticket, operation = self._ticket.current(), READ_TRASHED if self._also else READ
        head = REQUEST.pack(operation, len(ticket), offset, sum(map(len, places)))
        return channel.request([head + ticket], places)

    async def read(self, offset: int, length: int) -> bytes:
        if not self._is_open:
            raise ShardMissing("The reader is closed.", shard=self.name)
        if 0 < length <= _MAX_BYTES and await self._store.read_channels.acquire():
            place = memoryview(unfilled(length))
            if reading := self.start_read(offset, [place]):
                with suppress(ConnectionError):
                    return bytes(place[: await reading])
        pieces = []
        while length > 0:
            asked = min(length, _MAX_BYTES)
            query = {"offset": str(offset), "length": str(asked), **self._also}
            path = f"shards/{self.name}"
            piece = await self._store.ask("GET", path, "read", self.name, query)
            pieces.append(piece)
            if len(piece) < asked:
                break
            offset += asked
            length -= asked
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    def read_now(self, offset: int, length: int) -> bytes | None:
        return None

    def read_into_now(self, offset: int, place: memoryview) -> bool:
        return False

    async def close(self) -> None:
        self._is_open = False
