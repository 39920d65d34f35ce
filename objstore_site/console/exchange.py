"""The network side of one console request: its body, its response and their time-outs."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable
from typing import IO, Any
from urllib.parse import unquote_to_bytes

from django.http.response import HttpResponseBase

from objstore_api.rest.transfers import RAW_HEADERS
from objstore_api.rest.views import TLS_VERSION
from objstore_core.base.errors import (
    EntityTooLarge,
    IncompleteBody,
    InvalidRequest,
    InvalidURI,
    RequestTimeout,
)
from objstore_core.base.io import pauses, progress
from objstore_core.base.io.streams import PIECE, SMALL
from objstore_site.console.peers import ENVELOPE

Message = dict[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

SEND_BYTES = 256 << 10


class Exchange:
    """An ASGI request. It is also a `objstore_core.base.io.streams.Body`."""

    def __init__(self, scope: Message, receive: Receive, send: Send, timeout_s: float) -> None:
        self._scope, self._receive, self._send, self._timeout_s = scope, receive, send, timeout_s
        self._unread = b""
        self._has_more = True
        # Of the bodies, so far.
        self.bytes_in = self.bytes_out = 0
        self.headers: dict[str, str] = {}
        for raw_name, raw_value in scope["headers"]:
            name, value = raw_name.decode("latin-1"), raw_value.decode("latin-1")
            if name in self.headers:
                value = self.headers[name] + ("; " if name == "cookie" else ",") + value
            self.headers[name] = value
        is_chunked = "transfer-encoding" in self.headers
        self.length = None if is_chunked else int(self.headers.get("content-length", 0))
        self.trailer: dict[str, str] = {}

    def validate(self) -> None:
        if self.length is None and "content-length" in self.headers:
            raise InvalidRequest("Send either Content-Length or Transfer-Encoding.")
        try:
            unquote_to_bytes(self._scope["raw_path"]).decode()
        except UnicodeDecodeError:
            raise InvalidURI("The path is not valid UTF-8.") from None

    def environ(self, content: IO[bytes], size_bytes: int) -> dict[str, Any]:
        """The request as WSGI describes it."""
        scope = self._scope
        return {
            # WSGI cannot tell X_Forwarded_For from X-Forwarded-For.
            **{
                "HTTP_" + name.upper().replace("-", "_"): value
                for name, value in self.headers.items()
                if "_" not in name and name not in ("content-type", "content-length")
            },
            RAW_HEADERS: self.headers,
            "CONTENT_TYPE": self.headers.get("content-type", ""),
            "CONTENT_LENGTH": str(size_bytes),
            "REQUEST_METHOD": scope["method"],
            "SCRIPT_NAME": "",
            "PATH_INFO": scope["path"].encode().decode("latin-1"),
            "QUERY_STRING": scope["query_string"].decode("latin-1"),
            "REMOTE_ADDR": scope["client"][0] if scope["client"] else "",
            "SERVER_NAME": scope["server"][0],
            "SERVER_PORT": str(scope["server"][1]),
            "SERVER_PROTOCOL": f"HTTP/{scope['http_version']}",
            TLS_VERSION: scope.get("tls_version"),
            ENVELOPE: scope.get(ENVELOPE),
            "wsgi.url_scheme": scope["scheme"],
            "wsgi.input": content,
            "wsgi.errors": sys.stderr,
        }

    async def read(self) -> bytes:
        progress.pause()
        while self._has_more and len(self._unread) < SMALL:
            try:
                async with asyncio.timeout(self._timeout_s):
                    message = await self._receive()
            except TimeoutError:
                raise RequestTimeout() from None
            if message["type"] == "http.disconnect":
                raise IncompleteBody()
            self._unread += message["body"]
            self.bytes_in += len(message["body"])
            self._has_more = message["more_body"]
        progress.advance()
        piece, self._unread = self._unread[:PIECE], self._unread[PIECE:]
        return piece

    async def copy_to(self, file: IO[bytes], limit: int) -> int:
        """Write the whole body, rewind the file and return the size."""
        size_bytes = 0
        while (self.length or size_bytes) <= limit:
            if not (piece := await self.read()):
                file.seek(0)
                return size_bytes
            size_bytes += file.write(piece)
        raise EntityTooLarge()

    async def disconnected(self) -> None:
        """Wait until the client has gone. Call it only after the body was read."""
        await self._receive()

    async def start(self, response: HttpResponseBase) -> None:
        headers = list(response.items())
        headers += [("Set-Cookie", one.OutputString()) for one in response.cookies.values()]
        if self._has_more and ("expect" in self.headers or self.length is None):
            # The rest of the body may never come.
            headers.append(("Connection", "close"))
        encoded = [(name.encode(), value.encode("latin-1").strip()) for name, value in headers]
        await self._emit(type="http.response.start", status=response.status_code, headers=encoded)

    async def write(self, piece: bytes | bytearray | memoryview) -> None:
        for start in range(0, len(piece), SEND_BYTES):
            part = bytes(piece[start : start + SEND_BYTES])
            await self._emit(type="http.response.body", body=part, more_body=True)
            self.bytes_out += len(part)

    async def end(self) -> None:
        await self._emit(type="http.response.body")

    async def _emit(self, **message: Any) -> None:
        progress.pause()
        try:
            await pauses.wait_for_client(self._send(message), self._timeout_s)
        except TimeoutError:
            raise RequestTimeout() from None
        progress.advance()
