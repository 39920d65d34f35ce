"""Serves one data channel in a thread of its own, so a drive that hangs blocks no other."""

from __future__ import annotations

import asyncio
import io
import os
import socket
import struct
from contextlib import suppress
from importlib import import_module
from typing import Any
from uuid import UUID

import msgspec
import orjson
from aiohttp import web

from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument, NodeUnreachable, StoreError
from objstore_core.base.io.keepalive import probe_when_idle
from objstore_core.base.io.malloc import page_aligned, unfilled
from storage_nodes.formats.channel import (
    ABANDON,
    CREATE,
    FILES_PROTOCOL,
    IDLE_S,
    MAX_BYTES,
    PROTOCOL,
    PUBLISH,
    READ_TRASHED,
    REQUEST,
    RESPONSE,
    STAT,
    VERSION_2,
    WRITE,
    WRITE_SYNC,
)
from storage_nodes.formats.shard_name import FileName, parse_name
from storage_nodes.node import capability
from storage_nodes.node.disk import UNSUPPORTED
from storage_nodes.node.drafts import OpenFile
from storage_nodes.node.drive import Drive
from storage_nodes.node.open_files import OpenFiles, place_of
from storage_nodes.node.slot import Slot
from storage_nodes.node.tls_socket import CHUNK_BYTES, Session, TlsSocket
from storage_nodes.stores.base import Purpose

_SWITCHING = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "
_FILE_OPERATIONS = {CREATE: "create", PUBLISH: "publish", ABANDON: "abandon"}
_SENDFILE_FROM = 32 << 10
_KNOWN_TICKETS = 256


async def take_over(request: web.Request) -> tuple[socket.socket, Session | None]:
    """Detach a request's connection, and its TLS session if any, from the event loop."""
    transport = request.transport
    if transport is None or transport.is_closing():
        raise NodeUnreachable("The client has left.")
    session = transport.get_extra_info("ssl_object")
    connection = socket.socket(fileno=os.dup(transport.get_extra_info("socket").fileno()))
    transport.abort()
    # The loop empties the session's buffers while it closes the transport, in its next turns.
    while request.transport is not None:  # noqa: ASYNC110
        await asyncio.sleep(0.001)
    return connection, session


class ChannelServer:
    """Answers requests in order."""

    _accepted = f"{_SWITCHING}{PROTOCOL}\r\n{VERSION_2}\r\n"

    def __init__(
        self,
        connection: socket.socket,
        session: Session | None,
        slot: Slot,
        secret: bytes,
        *args: Any,
        **kwargs: Any,
    ) -> None:
        """The last arguments are `drive_id` and `files`, or `find_file` as in release 0.3.0."""
        if len(args) + len(kwargs) == 1:
            adapt = import_module("objstore_compat.channel").CallbackFiles
            args, kwargs = (slot.uuid, adapt(*args, **kwargs)), {}
        self._socket, self._slot, self._secret = connection, slot, secret
        self._set_files(*args, **kwargs)
        self._tls = session and TlsSocket(connection, session, session.incoming, session.outgoing)
        self._input = io.BufferedReader(self._tls) if self._tls else connection.makefile("rb")
        self._send = (self._tls or connection).sendall
        self._tickets: dict[tuple[str, bytes], tuple[FileName, str, int]] = {}

    def _set_files(self, drive_id: UUID, files: OpenFiles) -> None:
        self._drive_id, self._files = drive_id, files

    def serve(self, idle_s: int) -> None:
        """Until the client leaves, is idle or breaks the protocol."""
        with self._socket, self._input, suppress(OSError, EOFError, ValueError):
            _configure(self._socket, idle_s)
            self._send(self._accepted.encode())
            while True:
                try:
                    self._answer()
                except StoreError as error:
                    text = orjson.dumps({"code": error.code, "message": str(error)})
                    self._send(RESPONSE.pack(-len(text)) + text)

    def stop(self) -> None:
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def forget_tickets(self) -> None:
        """Check each ticket again, because the key has changed."""
        self._tickets = {}

    def _answer(self) -> None:
        operation, ticket_length, offset, length = REQUEST.unpack(self._take(REQUEST.size))
        if operation > STAT or length > MAX_BYTES or offset >= 1 << 62:
            raise ValueError("invalid frame")
        ticket = self._take(ticket_length)
        if operation < WRITE:
            name, _ = self._authorize("read", ticket)
            self._read(name, offset, length, trashed=operation == READ_TRASHED)
            return
        if operation == STAT:
            name, _ = self._authorize("stat", ticket)
            found = self._slot.present().stat(name)
            text = orjson.dumps(found.told() if found else None)
            self._send(RESPONSE.pack(len(text)) + text)
            return
        piece_bytes = self._slot.buffers.reserve(length)
        try:
            drive, file = self._write(
                ticket, offset, length, piece_bytes, sync=operation == WRITE_SYNC
            )
        finally:
            self._slot.buffers.release(piece_bytes)
        self._send(RESPONSE.pack(0))
        if operation == WRITE and not file.published:
            drive.disk.start_writing_back(file.fd.fd)

    def _write(
        self, ticket: bytes, offset: int, length: int, piece_bytes: int, *, sync: bool
    ) -> tuple[Drive, OpenFile]:
        buffer, left = page_aligned(piece_bytes), length
        try:
            name, handle = self._authorize("write", ticket)
            while True:
                piece = self._fill(buffer[:left])
                left -= len(piece)
                drive, file = self._slot.present(), self._files.find((self._drive_id, handle), name)
                drive.write(file, offset, [piece], sync=sync and not left)
                if not left:
                    return drive, file
                offset += len(piece)
        except StoreError:
            while left:  # the next request follows this body
                left -= len(self._fill(buffer[:left]))
            raise

    def _fill(self, buffer: memoryview) -> memoryview:
        if self._input.readinto(buffer) != len(buffer):
            raise EOFError
        return buffer

    def _read(self, name: FileName, offset: int, length: int, *, trashed: bool) -> None:
        drive = self._slot.present()
        if length < _SENDFILE_FROM:
            content = drive.read(name, offset, length, trashed=trashed)
            self._send(RESPONSE.pack(len(content)) + content)
            return
        fd, size = drive.open(name, trashed=trashed)
        try:
            end = max(offset, min(size, offset + length))
            # A failure from here on closes the channel; the client learns why over HTTP.
            (self._encrypt_file if self._tls else self._send_file)(fd, offset, end)
        finally:
            os.close(fd)

    def _send_file(self, fd: int, offset: int, end: int) -> None:
        self._socket.sendall(RESPONSE.pack(end - offset), socket.MSG_MORE if end > offset else 0)
        while offset < end:
            try:
                sent = os.sendfile(self._socket.fileno(), fd, offset, end - offset)
            except OSError as error:
                if error.errno not in UNSUPPORTED:
                    raise
                sent = self._socket.send(os.pread(fd, min(CHUNK_BYTES, end - offset), offset))
            if not sent:
                raise EOFError
            offset += sent

    def _encrypt_file(self, fd: int, offset: int, end: int) -> None:
        start = RESPONSE.size
        buffer = memoryview(unfilled(min(CHUNK_BYTES, start + end - offset)))
        RESPONSE.pack_into(buffer, 0, end - offset)
        while start or offset < end:
            count = os.preadv(fd, [buffer[start : start + end - offset]], offset)
            if not count and offset < end:
                raise EOFError
            self._send(buffer[: start + count])
            start, offset = 0, offset + count

    def _take(self, count: int) -> bytes:
        taken = self._input.read(count) or b""
        if len(taken) < count:
            raise EOFError
        return taken

    def _authorize(self, operation: str, ticket: bytes) -> tuple[FileName, str]:
        known, now = self._tickets.get((operation, ticket)), clock.timestamp()
        if known is None or known[2] < now:
            text, handle, granted = ticket.decode().split(" ")
            name = parse_name(text)
            capability.check(
                self._secret,
                granted,
                operation=operation,
                subject=str(self._slot.uuid),
                name=name,
                now=now,
            )
            if len(self._tickets) >= _KNOWN_TICKETS:
                self._tickets.clear()
            known = self._tickets[operation, ticket] = (name, handle, int(granted.split(":")[-2]))
        return known[:2]


class _FileArguments(msgspec.Struct):
    purpose: Purpose = "shard"
    size: int | None = None
    uncached: bool = False
    replace: bool = False


class FileChannelServer(ChannelServer):
    """Creates, publishes and abandons files, so that no write queues behind their fsyncs."""

    _accepted = f"{_SWITCHING}{FILES_PROTOCOL}\r\n\r\n"

    def _answer(self) -> None:
        operation, ticket_length, json_length, length = REQUEST.unpack(self._take(REQUEST.size))
        if operation not in _FILE_OPERATIONS or not json_length <= length <= MAX_BYTES:
            raise ValueError("invalid frame")
        ticket, body = self._take(ticket_length), self._take(length)
        name, handle = self._authorize(_FILE_OPERATIONS[operation], ticket)
        place = place_of(self._drive_id, handle)
        try:
            asked = msgspec.json.decode(body[:json_length], type=_FileArguments, strict=False)
        except msgspec.DecodeError as error:
            raise InvalidArgument(str(error)) from None
        if asked.purpose == "pack":
            # It is published at once, so a repetition must wait for the first attempt.
            raise InvalidArgument("A pack is created over HTTP.")
        if operation == CREATE:
            drive, header = self._slot.present(), body[json_length:]
            self._files.create(
                drive, place, name, asked.purpose, asked.size, header, uncached=asked.uncached
            )
        elif operation == PUBLISH:
            self._slot.present().publish(self._files.find(place, name), replace=asked.replace)
        elif file := self._files.remove(place):
            with suppress(StoreError):
                self._slot.present().discard(file, asked.size)
        self._send(RESPONSE.pack(0))


def _configure(connection: socket.socket, idle_s: int) -> None:
    connection.setblocking(True)
    # The kernel's time-outs: Python's own would cost a poll for every call.
    for option, seconds in ((socket.SO_RCVTIMEO, idle_s), (socket.SO_SNDTIMEO, IDLE_S)):
        connection.setsockopt(socket.SOL_SOCKET, option, struct.pack("ll", seconds, 0))
    probe_when_idle(connection)
