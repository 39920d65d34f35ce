"""The node's HTTP: the same drives for clients on other hosts. docs/formats/node-protocol.md §4.

Each request brings a capability for exactly what it does. Disk calls run in the drive's own
threads; the event loop never touches a disk.
"""

import asyncio
import logging
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import quote
from uuid import UUID
from weakref import WeakSet

import msgspec
import orjson
from aiohttp import web

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    CapabilityRefused,
    InvalidArgument,
    NodeUnreachable,
    StoreError,
)
from objstore_core.base.version import FEATURES, VERSION
from storage_nodes.formats.channel import FILES_PROTOCOL, IDLE_S, KEPT_OPEN_S, PROTOCOL
from storage_nodes.formats.shard_name import FileName, ShardName, parse_name
from storage_nodes.maintenance.verify.shard import Expected
from storage_nodes.node import capability, disk_use, scrub
from storage_nodes.node.buffers import PIECE_BYTES
from storage_nodes.node.channel import ChannelServer, FileChannelServer, take_over
from storage_nodes.node.drafts import OpenFile
from storage_nodes.node.drive import Drive
from storage_nodes.node.history_mark import MarkRequest
from storage_nodes.node.host import this_host
from storage_nodes.node.keyfile import NodeKey
from storage_nodes.node.open_files import OpenFiles, place_of
from storage_nodes.node.slot import Slot, Slots
from storage_nodes.stores.base import as_purpose

log = logging.getLogger(__name__)
Result = TypeVar("Result")

MAX_BYTES = 16 << 20
_MAX_NAMES = 10_000
_MAX_OPEN_FILES = 4096
_CHANNELS_PER_DRIVE = 256
_IDLE_S = 600.0
_PREFIX = "Objstore "


class HttpDoor:
    """Routes and their handlers. Files opened over HTTP belong to this object."""

    def __init__(self, node: str, slots: Slots, key: NodeKey) -> None:
        self._node = node
        self._slots = slots
        self._key = key
        self._files = OpenFiles(_MAX_OPEN_FILES)
        self._creating: dict[tuple[UUID, str], asyncio.Task[None]] = {}
        self._discarding: set[asyncio.Task[None]] = set()
        # Only its thread holds a server, so its buffers are freed when the channel ends.
        self._channels: dict[tuple[UUID, str], WeakSet[ChannelServer]] = {}

    def application(self) -> web.Application:
        app = web.Application(client_max_size=MAX_BYTES, middlewares=[_errors_as_json])
        drive, shard, file = "/drives/{drive}", "/shards/{name}", "/files/{handle}"
        app.add_routes(
            [
                web.get("/health", self._health),
                web.get("/drives", self._drives),
                web.get("/disk_use", self._disk_use),
                web.post("/drives", self._attach),
                web.get(f"{drive}/channel", self._channel),
                web.get(f"{drive}/space", self._space),
                web.post(f"{drive}/clear_fence", self._clear_fence),
                web.post(f"{drive}/mark", self._mark),
                web.post(f"{drive}/empty_trash", self._empty_trash),
                web.get(f"{drive}/shards", self._names),
                web.get(f"{drive}/journal", self._journal),
                web.get("/backups", self._backup_drives),
                web.get(f"{drive}/backups", self._backups),
                web.get(drive + shard, self._read, allow_head=False),
                web.get(f"{drive}{shard}/stat", self._stat),
                web.post(f"{drive}{shard}/prefetch", self._prefetch),
                web.post(f"{drive}{shard}/verify", self._verify),
                web.post(f"{drive}{shard}/trash", self._trash),
                web.post(f"{drive}{shard}/restore", self._restore),
                web.post(f"{drive}{shard}/quarantine", self._quarantine),
                web.post(f"{drive}{shard}/report_error", self._report_error),
                web.post(drive + file, self._create),
                web.put(drive + file, self._write),
                web.post(f"{drive}{file}/sync", self._sync),
                web.post(f"{drive}{file}/publish", self._publish),
                web.delete(drive + file, self._abandon),
            ]
        )
        app.on_shutdown.append(self._close_channels)
        return app

    def forget_idle_files(self) -> None:
        """Drop files whose client has not been heard of; to be called now and then. Waits for no
        drive: one may hang.
        """
        limit = clock.monotonic() - _IDLE_S
        for place in self._files.unused_since(limit):
            if file := self._files.remove(place):
                task = asyncio.create_task(self._discard(place[0], file))
                self._discarding.add(task)
                task.add_done_callback(self._discarding.discard)

    def forget_tickets(self) -> None:
        """Make open channels refuse what a retired key has signed."""
        for running in self._channels.values():
            for server in running:
                server.forget_tickets()

    # -- the node -----------------------------------------------------------------------------

    async def _health(self, request: web.Request) -> web.Response:
        return web.Response(text="OK")

    async def _drives(self, request: web.Request) -> web.Response:
        self._check(request, "drives", self._node, None)
        drives = [slot.describe() for slot in self._slots.slots]
        return _json(
            {
                "node": self._node,
                "host": this_host(),
                "drives": drives,
                "version": VERSION,
                "features": FEATURES,
                "time": clock.timestamp(),
            }
        )

    async def _attach(self, request: web.Request) -> web.Response:
        path = request.query["path"]
        self._check(request, "attach", f"{self._node}{quote(path)}", None)
        slot = await asyncio.to_thread(self._slots.attach, Path(path))
        return _json(slot.describe())

    # -- one drive ----------------------------------------------------------------------------

    async def _channel(self, request: web.Request) -> web.Response:
        slot, drive = self._allowed(request, "channel", None), UUID(request.match_info["drive"])
        if (protocol := request.headers.get("Upgrade", "")) not in (PROTOCOL, FILES_PROTOCOL):
            raise InvalidArgument(f"A channel needs Upgrade: {PROTOCOL}.")
        running = self._channels.setdefault((drive, protocol), WeakSet())
        if len(running) >= _CHANNELS_PER_DRIVE:
            raise NodeUnreachable("Too many channels are open to this drive.")
        idle_s = KEPT_OPEN_S if len(running) < _CHANNELS_PER_DRIVE // 4 else IDLE_S
        connection, session = await take_over(request)
        kind = ChannelServer if protocol == PROTOCOL else FileChannelServer
        server = kind(connection, session, slot, self._key.secret, drive, self._files)
        running.add(server)
        threading.Thread(target=server.serve, args=(idle_s,), name="channel", daemon=True).start()
        return web.Response()  # never sent: the thread has the connection

    async def _close_channels(self, app: web.Application) -> None:
        for running in self._channels.values():
            for server in running:
                server.stop()

    async def _disk_use(self, request: web.Request) -> web.Response:
        self._check(request, "drives", self._node, None)
        loop, slots = asyncio.get_running_loop(), self._slots.slots
        present = [one for one in slots if one.describe()["state"] != "gone"]
        found = await asyncio.gather(
            asyncio.to_thread(disk_use.measure, config().home),
            *(loop.run_in_executor(one.pool, disk_use.measure, one.path) for one in present),
        )
        entries = [entry for some, _ in found for entry in some]
        is_complete = len(present) == len(slots) and all(has_all for _, has_all in found)
        return _json({"host": this_host(), "entries": entries, "complete": is_complete})

    async def _space(self, request: web.Request) -> web.Response:
        slot = self._allowed(request, "space", None)
        found = await _in_drive(slot, lambda drive: drive.space(), slot.probe_pool)
        return _json(
            {
                "size": found.size_bytes,
                "free": found.free_bytes,
                "trash": found.trash_bytes,
                "device": found.device,
                "fenced": found.is_fenced,
            }
        )

    async def _clear_fence(self, request: web.Request) -> web.Response:
        slot = self._allowed(request, "clear_fence", None)
        return _json(await _in_drive(slot, lambda drive: drive.fence.take_down()))

    async def _mark(self, request: web.Request) -> web.Response:
        slot = self._allowed(request, "mark", None)
        asked = msgspec.json.decode(await request.read(), type=MarkRequest)
        if (new := asked.mark) is None:
            slot.present().history.hold()
            return _json(True)
        mark = partial(Drive.mark, seen=asked.seen, new=new, may_remove=asked.may_remove)
        return _json(await _in_drive(slot, mark, slot.mark_pool))

    async def _empty_trash(self, request: web.Request) -> web.Response:
        slot = self._allowed(request, "empty_trash", None)
        age_s = float(request.query["age"])
        return _json(await _in_drive(slot, lambda drive: drive.empty_trash(age_s)))

    async def _names(self, request: web.Request) -> web.Response:
        slot = self._allowed(request, "names", None)
        after = request.query.get("after")
        start = ShardName.parse(after) if after else None
        limit = min(int(request.query.get("limit", 1000)), _MAX_NAMES)
        found = await _in_drive(slot, lambda drive: drive.names(start, limit))
        return _json([str(name) for name in found])

    async def _journal(self, request: web.Request) -> web.Response:
        slot = self._allowed(request, "journal", None)
        after = request.query.get("after", "")
        limit = min(int(request.query.get("limit", 1000)), _MAX_NAMES)
        found = await _in_drive(slot, lambda drive: drive.journal_names(after, limit))
        return _json([str(name) for name in found])

    async def _backup_drives(self, request: web.Request) -> web.Response:
        """For a restore, which knows the node's address but not its name."""
        self._check(request, "backups", "node", None)
        return _json([str(slot.uuid) for slot in self._slots.slots if slot.uuid is not None])

    async def _backups(self, request: web.Request) -> web.Response:
        slot = self._allowed(request, "backups", None)
        return _json(await _in_drive(slot, lambda drive: drive.backup_names()))

    # -- one shard ----------------------------------------------------------------------------

    async def _read(self, request: web.Request) -> web.StreamResponse:
        name = _shard(request)
        slot = self._allowed(request, "read", name)
        offset, length = int(request.query["offset"]), int(request.query["length"])
        if offset < 0 or not 0 <= length <= MAX_BYTES:
            raise InvalidArgument("offset or length")
        piece_bytes = slot.buffers.reserve(length)
        try:
            pieces = range(offset, offset + length, piece_bytes or 1)
            return await _send_range(request, slot, name, pieces)
        finally:
            slot.buffers.release(piece_bytes)

    async def _prefetch(self, request: web.Request) -> web.Response:
        name = _shard(request)
        drive = self._allowed(request, "read", name).present()
        offset, length = int(request.query["offset"]), int(request.query["length"])
        return _json(await asyncio.wrap_future(drive.prefetch(name, offset, length)))

    async def _stat(self, request: web.Request) -> web.Response:
        name = _shard(request)
        slot = self._allowed(request, "stat", name)
        found = await _in_drive(slot, lambda drive: drive.stat(name))
        return _json(found.told() if found else None)

    async def _verify(self, request: web.Request) -> web.Response:
        name = ShardName.parse(request.match_info["name"])
        slot = self._allowed(request, "verify", name)
        try:
            expected = Expected(**orjson.loads(await request.read()))
        except TypeError as error:
            raise InvalidArgument(str(error)) from None
        return _json(await _in_drive(slot, lambda drive: scrub.verify(drive, name, expected)))

    async def _trash(self, request: web.Request) -> web.Response:
        name = _shard(request)
        slot = self._allowed(request, "trash", name)
        is_replaced = request.query.get("replaced") == "1"
        return _json(await _in_drive(slot, lambda one: one.trash(name, is_replaced=is_replaced)))

    async def _restore(self, request: web.Request) -> web.Response:
        name = _shard(request)
        slot = self._allowed(request, "restore", name)
        return _json(await _in_drive(slot, lambda drive: drive.restore(name)))

    async def _quarantine(self, request: web.Request) -> web.Response:
        name = _shard(request)
        slot = self._allowed(request, "quarantine", name)
        reason = request.query["reason"]
        return _json(await _in_drive(slot, lambda drive: drive.quarantine(name, reason)))

    async def _report_error(self, request: web.Request) -> web.Response:
        name = _shard(request)
        slot = self._allowed(request, "report_error", name)
        number = int(request.query["errno"])
        return _json(await _in_drive(slot, lambda drive: drive.report_error(name, number)))

    # -- one file being written ---------------------------------------------------------------

    async def _create(self, request: web.Request) -> web.Response:
        name = _queried_name(request)
        slot = self._allowed(request, "create", name)
        purpose = as_purpose(request.query["purpose"])
        size = int(request.query["size"]) if "size" in request.query else None
        header = await request.read()
        place = _place(request)
        uncached = request.query.get("uncached") == "1"

        def create(drive: Drive) -> None:
            self._files.create(drive, place, name, purpose, size, header, uncached=uncached)

        # A repeated request waits for the one before it, whose connection broke: two files under
        # one handle would share what is written.
        if place not in self._creating:
            task = self._creating[place] = asyncio.create_task(_in_drive(slot, create))
            task.add_done_callback(lambda _: self._creating.pop(place))
        await asyncio.shield(self._creating[place])
        return _json(None)

    async def _write(self, request: web.Request) -> web.Response:
        slot, file = self._opened(request, "write")
        offset, sync = int(request.query["offset"]), request.query.get("sync") == "1"
        if request.content_length is None or offset < 0:
            raise InvalidArgument("Content-Length and offset are required.")
        if request.content_length > MAX_BYTES:
            raise web.HTTPRequestEntityTooLarge(MAX_BYTES, request.content_length)
        end = offset + request.content_length
        piece_bytes = slot.buffers.reserve(request.content_length)
        try:
            for start in range(offset, end, piece_bytes or 1) or [offset]:
                stop = min(start + piece_bytes, end)
                write = partial(Drive.write, file=file, offset=start, sync=sync and stop == end)
                await _in_drive(slot, partial(write, buffers=await _receive(request, stop - start)))
        finally:
            slot.buffers.release(piece_bytes)
        return _json(None)

    async def _sync(self, request: web.Request) -> web.Response:
        slot, file = self._opened(request, "sync")
        await _in_drive(slot, lambda drive: drive.sync(file))
        return _json(None)

    async def _publish(self, request: web.Request) -> web.Response:
        # A repeated publish finds its file still there: only `abandon` and idleness drop it.
        slot, file = self._opened(request, "publish")
        replace = request.query.get("replace") == "1"
        await _in_drive(slot, lambda drive: drive.publish(file, replace=replace))
        return _json(None)

    async def _abandon(self, request: web.Request) -> web.Response:
        slot = self._allowed(request, "abandon", _queried_name(request))
        size = int(request.query["size"]) if "size" in request.query else None
        file = self._files.remove(_place(request))
        if file is not None and slot.uuid is not None:
            await self._discard(slot.uuid, file, size)
        return _json(None)

    async def _discard(self, drive: UUID, file: OpenFile, size_bytes: int | None = None) -> None:
        """Forget a file; of a drive that is not there, nothing is left to do."""
        discard = partial(Drive.discard, file=file, size_bytes=size_bytes)
        with suppress(StoreError):
            await _in_drive(self._slots.find(drive), discard)

    # -- checks -------------------------------------------------------------------------------

    def _opened(self, request: web.Request, operation: str) -> tuple[Slot, OpenFile]:
        name = _queried_name(request)
        slot = self._allowed(request, operation, name)
        return slot, self._files.find(_place(request), name)

    def _allowed(self, request: web.Request, operation: str, name: FileName | None) -> Slot:
        drive = UUID(request.match_info["drive"])
        self._check(request, operation, str(drive), name)
        return self._slots.find(drive)

    def _check(
        self, request: web.Request, operation: str, subject: str, name: FileName | None
    ) -> None:
        given = request.headers.get("Authorization", "")
        if not given.startswith(_PREFIX):
            raise CapabilityRefused("A capability is required.")
        capability.check(
            self._key.secret,
            given.removeprefix(_PREFIX),
            operation=operation,
            subject=subject,
            name=name,
            now=clock.timestamp(),
        )


async def _send_range(
    request: web.Request, slot: Slot, name: FileName, pieces: range
) -> web.StreamResponse:
    """Send the range one step at a time, each once the socket has taken the last."""
    response = web.StreamResponse(headers={"Content-Type": "application/octet-stream"})
    read = partial(Drive.read, name=name, trashed=request.query.get("trashed") == "1")
    try:
        for offset in pieces or [pieces.start]:
            length = min(pieces.step, pieces.stop - offset)
            piece = await _in_drive(slot, partial(read, offset=offset, length=length))
            is_last = len(piece) < length or offset + length == pieces.stop
            if not response.prepared:
                response.content_length = len(piece) if is_last else None
                await response.prepare(request)
            async with asyncio.timeout(IDLE_S):
                await response.write(piece)
            del piece
            if is_last:
                break
    except Exception:
        if not response.prepared:
            raise
        # A response that ended normally would mean that the file ends here.
        if request.transport is not None:
            request.transport.abort()
    return response


async def _receive(request: web.Request, length: int) -> list[bytes]:
    """The next bytes of the body. Asking aiohttp for more at once would enlarge its own buffer."""
    parts = []
    with suppress(ConnectionError, TimeoutError):
        async with asyncio.timeout(IDLE_S):
            while length and (part := await request.content.read(min(length, PIECE_BYTES))):
                parts.append(part)
                length -= len(part)
    if length:
        raise InvalidArgument("The body is shorter than declared.")
    return parts


async def _in_drive(
    slot: Slot, work: Callable[[Drive], Result], pool: Executor | None = None
) -> Result:
    """Do blocking `work` in the drive's threads."""
    drive = slot.present()
    return await asyncio.get_running_loop().run_in_executor(pool or slot.pool, work, drive)


@web.middleware
async def _errors_as_json(
    request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
) -> web.StreamResponse:
    try:
        return await handler(request)
    except StoreError as error:
        return _error(type(error), str(error))
    except (ValueError, KeyError) as error:
        return _error(InvalidArgument, repr(error))
    except web.HTTPException as answer:
        return _json({"code": "InvalidArgument", "message": answer.reason}, answer.status)
    except Exception as error:
        log.exception("request failed", extra={"path": request.path})
        return _error(StoreError, repr(error))


def _error(kind: type[StoreError], message: str) -> web.Response:
    return _json({"code": kind.code, "message": message}, kind.status)


def _json(value: Any, status: int = 200) -> web.Response:
    return web.Response(body=orjson.dumps(value), status=status, content_type="application/json")


def _shard(request: web.Request) -> FileName:
    return parse_name(request.match_info["name"])


def _queried_name(request: web.Request) -> FileName:
    return parse_name(request.query["name"])


def _place(request: web.Request) -> tuple[UUID, str]:
    return place_of(UUID(request.match_info["drive"]), request.match_info["handle"])
