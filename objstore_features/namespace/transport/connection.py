"""The client side of one HTTP/1.1 connection to another cell.

A forwarded request must arrive byte for byte, or its signature fails, and `100 Continue` must come
from the cell that authorizes it. General HTTP clients offer neither, so this drives httptools.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import NamedTuple, cast

import httptools

from objstore_core.base.io.malloc import unfilled

Headers = list[tuple[bytes, bytes]]

_READ_AHEAD_BYTES = 1 << 20
_PARSED_BYTES = 32 << 10
_PIECE_BYTES = 256 << 10
_BODILESS = frozenset({204, 304})


class Head(NamedTuple):
    status: int
    headers: Headers

    def get(self, name: bytes) -> bytes | None:
        return next((value for sent, value in self.headers if sent.lower() == name), None)


class Connection(asyncio.BufferedProtocol):
    """One request at a time. Its methods raise `ConnectionError` once the peer is gone.

    The rest of a body of known length bypasses the parser. TLS decrypts it into the buffers that
    `read` returns.
    """

    _transport: asyncio.Transport

    def __init__(self) -> None:
        self.is_closed = False
        self.is_request_sent = False
        self.is_response_complete = False
        self.idle_since = 0.0
        self.may_send_body = asyncio.Event()
        self._parser: httptools.HttpResponseParser | None = None
        self._head: Head | None = None
        self._headers: Headers = []
        self._pieces: deque[bytes | memoryview] = deque()
        self._buffer = memoryview(b"")
        # Of a body with a Content-Length; otherwise 0.
        self._missing_bytes = 0
        self._buffered_bytes = 0
        self.read_ahead = _READ_AHEAD_BYTES
        self._is_paused = False
        self._is_head_request = self._keeps_alive = False
        self._readable = asyncio.Event()
        self._writable = asyncio.Event()
        self._writable.set()

    @property
    def is_reusable(self) -> bool:
        is_done = self.is_request_sent and self.is_response_complete and not self._pieces
        return is_done and self._keeps_alive and not self.is_closed

    @property
    def is_drained(self) -> bool:
        """Whether the whole response has been read."""
        return self.is_response_complete and not self._pieces

    @property
    def has_piece(self) -> bool:
        """Whether `read` has bytes to return without waiting."""
        return bool(self._pieces)

    def begin(self, method: str, target: bytes, headers: Headers, body: bytes = b"") -> None:
        """Send a request's head, and the start of its body."""
        self._parser = httptools.HttpResponseParser(self)
        self._head, self._is_head_request = None, method == "HEAD"
        self.is_request_sent = self.is_response_complete = False
        self.may_send_body.clear()
        self.read_ahead = _READ_AHEAD_BYTES
        lines = [b"%b %b HTTP/1.1" % (method.encode(), target), *map(b": ".join, headers)]
        self._transport.write(b"\r\n".join(lines) + b"\r\n\r\n" + body)

    async def write(self, data: bytes) -> None:
        await self._writable.wait()
        if self.is_closed:
            raise ConnectionResetError("The connection was closed.")
        self._transport.write(data)

    async def head(self) -> Head:
        while self._head is None:
            await self._wait()
        return self._head

    async def read(self) -> bytes | memoryview:
        """The next piece of the response's body; empty at its end."""
        while not self._pieces:
            if self.is_response_complete:
                return b""
            await self._wait()
        piece = self._pieces.popleft()
        self._buffered_bytes -= len(piece)
        if self._is_paused and self._buffered_bytes < self.read_ahead and not self.is_closed:
            self._is_paused = False
            self._transport.resume_reading()
        return piece

    def close(self) -> None:
        if not self.is_closed:
            self.is_closed = True
            self._transport.abort()
        self._readable.set()
        self._writable.set()

    async def _wait(self) -> None:
        if self.is_closed:
            raise ConnectionResetError("The connection was closed.")
        self._readable.clear()
        await self._readable.wait()

    # Called by the transport.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_closed, self._parser = True, None
        self.close()

    def get_buffer(self, sizehint: int) -> memoryview:
        if not self._buffer:
            size = min(self._missing_bytes, _PIECE_BYTES, self.read_ahead) or _PARSED_BYTES
            self._buffer = memoryview(unfilled(size))
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        received = self._buffer[:nbytes]
        if self._missing_bytes:
            self._buffer = self._buffer[nbytes:]
            self.on_body(received)
            self.is_response_complete = not self._missing_bytes
        else:
            self._parse(received)
            if self._missing_bytes:
                self._buffer = memoryview(b"")  # the next one must end with the body
        self._readable.set()

    def _parse(self, data: memoryview) -> None:
        try:
            if self._parser is None or self.is_response_complete:
                raise httptools.HttpParserError("Nothing was asked.")
            self._parser.feed_data(data)
        except httptools.HttpParserError, httptools.HttpParserUpgrade:
            self.close()

    def pause_writing(self) -> None:
        self._writable.clear()

    def resume_writing(self) -> None:
        self._writable.set()

    # Called by the parser.

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers.append((name, value))

    def on_headers_complete(self) -> None:
        assert self._parser is not None
        status, headers, self._headers = self._parser.get_status_code(), self._headers, []
        if status < 200:
            self.may_send_body.set()
            return
        self._head, self._keeps_alive = Head(status, headers), self._parser.should_keep_alive()
        self.is_response_complete = self._is_head_request or status in _BODILESS
        if not self.is_response_complete and self._head.get(b"transfer-encoding") is None:
            self._missing_bytes = int(self._head.get(b"content-length") or 0)

    def on_body(self, body: bytes | memoryview) -> None:
        self._missing_bytes = max(0, self._missing_bytes - len(body))
        self._pieces.append(body)
        self._buffered_bytes += len(body)
        if not self._is_paused and self._buffered_bytes >= self.read_ahead:
            self._is_paused = True
            self._transport.pause_reading()

    def on_message_complete(self) -> None:
        self.is_response_complete = self._head is not None
