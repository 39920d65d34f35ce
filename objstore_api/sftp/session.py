"""The SFTP subsystem on one SSH channel: framing and flow control.

AsyncSSH's own SFTP server is not used. It closes the files of a broken connection just as a client
would, and serves the host's file system for every request that is not overridden.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine
from time import monotonic

import asyncssh

from objstore_api.sftp import wire
from objstore_api.sftp.client import Client
from objstore_api.sftp.handlers import EXTENSIONS, Handlers
from objstore_api.sftp.wire import Kind, Packet, Reply, Status
from objstore_core.base.errors import BadRequest, StoreError

log = logging.getLogger(__name__)

WINDOW_BYTES = 2 << 20
# Reading resumes with less than a packet left, and must then take all that the channel has held
# back: AsyncSSH reopens the window even if it still holds data.
_PAUSE_BYTES = WINDOW_BYTES + wire.MAX_PACKET_BYTES + 4
_VERSION = 3
_TURN_S = 0.005
_EXPLAINED = frozenset({Kind.OPEN, Kind.CLOSE, Kind.RENAME, Kind.EXTENDED})


class Session(asyncssh.SSHServerSession[bytes]):
    """Shells and commands are refused, as they are by default."""

    def __init__(
        self,
        client: Client,
        socket_has_room: asyncio.Event,
        start: Callable[[Session, Coroutine[None, None, None]], None],
    ) -> None:
        self.handlers, self.used_at = Handlers(client), monotonic()
        self._start, self._socket_has_room = start, socket_has_room
        # OpenSSH shows only a status code's name, but passes the server's stderr on.
        self._explains = "OpenSSH" in client.info.headers["user-agent"]
        self._input, self._has_input = bytearray(), asyncio.Event()
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._is_started = self._is_at_end = False

    def connection_made(self, chan: asyncssh.SSHServerChannel[bytes]) -> None:
        self._channel = chan
        chan.set_write_buffer_limits(high=wire.MAX_PACKET_BYTES)

    def subsystem_requested(self, subsystem: str) -> bool:
        return subsystem == "sftp" and not self._is_started

    def session_started(self) -> None:
        self._is_started = True
        self._start(self, self._run())

    def data_received(self, data: bytes, datatype: int | None) -> None:
        self._input += data
        self._has_input.set()
        if len(self._input) > _PAUSE_BYTES:
            self._channel.pause_reading()

    def eof_received(self) -> bool:
        self._is_at_end = True
        self._has_input.set()
        return True

    def connection_lost(self, exc: Exception | None) -> None:
        self.eof_received()
        self._has_room.set()

    def pause_writing(self) -> None:
        self._has_room.clear()

    def resume_writing(self) -> None:
        self._has_room.set()

    async def _run(self) -> None:
        status = 1
        try:
            await self._serve()
            status = 0
        except BadRequest as error:
            log.info("SFTP session ended", extra={"why": error.message})
        except Exception:
            log.exception("SFTP session failed")
        finally:
            self._channel.exit(status)
            await self.handlers.abandon()

    async def _serve(self) -> None:
        turn_began = monotonic()
        while (packet := await self._receive()) is not None:
            kind, request_id = packet.number(1), packet.number()
            if kind in (Kind.READ, Kind.READDIR) and self._channel.is_closing():
                continue
            if kind == Kind.INIT:
                offered = [wire.string(name) + wire.string(b"1") for name in EXTENSIONS]
                response = wire.encode(_VERSION, (Kind.VERSION, offered))
            else:
                response = wire.encode(request_id, await self._answer(kind, packet))
            # What a client sent before it left is still served, since it may end with a close.
            if not self._channel.is_closing():
                self._channel.write(response)
                await self._has_room.wait()
                await self._socket_has_room.wait()
            self.used_at = monotonic()
            if self.used_at - turn_began > _TURN_S:  # buffered requests may never need to wait
                await asyncio.sleep(0)
                turn_began = monotonic()

    async def _answer(self, kind: int, packet: Packet) -> Reply:
        try:
            return await self.handlers.serve(kind, packet)
        except StoreError as error:
            # A failed upload raises the same error for every write, and its traceback would grow.
            code, message = wire.status_of(error.with_traceback(None))
        is_vague = code in (Status.FAILURE, Status.UNSUPPORTED) and kind in _EXPLAINED
        if self._explains and is_vague and not self._channel.is_closing():
            self._channel.write_stderr(f"objstore: {message}\r\n".encode(errors="replace"))
        return wire.status(code, message)

    async def _receive(self) -> Packet | None:
        if not await self._wait_for(4):
            return None
        end = 4 + int.from_bytes(self._input[:4])
        if end > 4 + wire.MAX_PACKET_BYTES:
            raise BadRequest("The SFTP packet is too large.")
        if not await self._wait_for(end):
            return None
        content = self._input[4:end]
        del self._input[:end]
        return Packet(memoryview(content))

    async def _wait_for(self, size_bytes: int) -> bool:
        while len(self._input) < size_bytes:
            if self._is_at_end:
                return False
            self._has_input.clear()
            self._channel.resume_reading()
            await self._has_input.wait()
        return True
