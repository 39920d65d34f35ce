"""One request and its answer on a connection: what an ASGI application receives and sends.

Here: the body's pieces on their way in, `100 Continue`, the head and the pieces of the answer on
their way out. Not here: parsing, the order of answers, time-outs (objstore_api.s3.http.connection).

Promise: an answer without its end breaks the connection; head and body of a small one leave in one
write; a client that reads slowly slows the application.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable
from functools import lru_cache
from http import HTTPStatus
from operator import itemgetter
from typing import Any, Protocol

from objstore_api.s3.http import unsent
from objstore_api.s3.http.header_names import WIRE_SPELLING
from objstore_core.base.io.streams import SMALL, next_of
from objstore_core.base.io.transfers import FAST_READ_AHEAD, Flow

log = logging.getLogger("s3.exchange")

Message = dict[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]
Headers = list[tuple[bytes, bytes]]

# Most bytes of a body kept for an application that has not asked for them; see `Flow.read_ahead`.
READ_AHEAD = FAST_READ_AHEAD
# TLS keeps a buffer as large as the largest write for as long as the connection lasts.
_TLS_WRITE_BYTES = 128 << 10

# What a piece takes beside its bytes: a body may come in pieces of one byte.
_EACH_BYTES = 64

# Bytes of a refused request's path that the application is shown.
_SHOWN_BYTES = 1 << 10

_STATUS_LINES = {
    status.value: b"HTTP/1.1 %d %s" % (status.value, status.phrase.encode())
    for status in HTTPStatus
}
_CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
_NAME, _VALUE = itemgetter(0), itemgetter(1)
_CLOSE = (b"connection", b"close")
_LENGTH = b"\r\nContent-Length: "
_BODILESS = frozenset({204, 304})


def http_scope(
    version: str,
    method: bytes,
    path: bytes,
    query: bytes,
    headers: Headers,
    peer: object,
    *,
    tls_version: str | None,
) -> Message:
    """What ASGI says of a request before its body."""
    return {
        "type": "http",
        "http_version": version,
        "method": method.decode("ascii"),
        "scheme": "http" if tls_version is None else "https",
        "tls_version": tls_version,
        "raw_path": path,
        "query_string": query,
        "headers": headers,
        "client": peer,
    }


@lru_cache(maxsize=128)
def _head_template(status: int, names: tuple[bytes, ...]) -> tuple[bytes, bool, bool]:
    """A response head with `%b` for each value; whether it has Content-Length, and Connection."""
    first = _STATUS_LINES.get(status) or b"HTTP/1.1 %d " % status
    lines = [WIRE_SPELLING.get(name, name).replace(b"%", b"%%") + b": %b" for name in names]
    template = b"\r\n".join([first, *lines])
    return template, _LENGTH in template, b"connection" in names


class Line(Protocol):
    """What an exchange needs of its connection."""

    transport: asyncio.Transport
    is_tls: bool
    tls_version: str | None
    loop: asyncio.AbstractEventLoop
    answering: Exchange | None
    flow: Flow
    unsent_limit: int
    # There while the client has not read enough of what was sent.
    unread: asyncio.Future[None] | None

    @property
    def is_stopping(self) -> bool: ...

    def over(self, exchange: Exchange, last: bytes = b"") -> None: ...


class Exchange:
    """One request and its answer: ASGI's `receive` and `send`."""

    __slots__ = (
        "_chunks", "_connection", "_has_ended", "_head", "_is_chunked", "_is_lost",
        "_may_continue", "_size", "_waiter", "is_asked", "is_whole", "keeps_alive", "scope",
        "taken", "task",
    )  # fmt: skip

    def __init__(self, connection: Line, scope: Message, keeps_alive: bool) -> None:
        self.scope = scope
        self.keeps_alive = keeps_alive
        self.is_whole = self.is_asked = False
        self.taken = 0  # bytes of the body that have come
        self.task: asyncio.Task[None] | None = None
        self._may_continue = True
        self._connection = connection
        self._chunks: deque[bytes] = deque()
        self._size = 0
        self._waiter: asyncio.Future[None] | None = None
        self._is_lost = False
        self._is_chunked = False
        self._has_ended = False
        self._head: bytes | None = None

    async def run(self, application: Application) -> None:
        """Let the application answer; what it leaves half done breaks the connection."""
        connection = self._connection
        try:
            await application(self.scope, self.receive, self.send)
        except Exception:
            log.exception("Unhandled error in request")
        self._chunks.clear()  # the connection of a refused upload stays for a while
        if connection.answering is self:
            connection.transport.abort()
            connection.over(self)

    async def receive(self) -> Message:
        """The next piece of the body; afterwards, that the client has gone."""
        self.is_asked = True
        while True:
            if self._chunks:
                kept = len(self._chunks)
                chunk = next_of(self._chunks)
                self._size -= len(chunk) + _EACH_BYTES * (kept - len(self._chunks))
                is_fast = self._connection.flow.read_ahead == READ_AHEAD
                if is_fast and not self.is_whole and self._size <= READ_AHEAD:
                    self._connection.transport.resume_reading()
                self._has_ended = self.is_whole and not self._chunks
                return {"type": "http.request", "body": chunk, "more_body": not self._has_ended}
            if self._is_lost:
                return {"type": "http.disconnect"}
            if self.is_whole and not self._has_ended:
                self._has_ended = True
                return {"type": "http.request", "body": b"", "more_body": False}
            if self._may_continue:
                self._may_continue = False
                if self._is_expected():
                    self._connection.transport.write(_CONTINUE)
            if not self.is_whole:
                self._connection.transport.resume_reading()
            self._waiter = self._connection.loop.create_future()
            await self._waiter

    async def send(self, message: Message) -> None:
        """The head, then the body's pieces. What goes to a lost connection goes nowhere."""
        connection = self._connection
        if message["type"] == "http.response.start":
            self._head = self._formatted(message["status"], message["headers"])
            self._may_continue = False
            return
        while connection.unread is not None:
            await connection.unread
        if connection.answering is not self or connection.transport.is_closing():
            return
        body: bytes = message.get("body", b"")
        if self._is_chunked:
            body = b"%x\r\n%b\r\n" % (len(body), body) if body else b""
            if not message.get("more_body"):
                body += b"0\r\n\r\n"
        head, self._head = self._head, None
        if head is not None:
            body = head + body if len(body) < SMALL else self._apart(head, body)
        if message.get("more_body"):
            await self._write(body)
        elif len(body) <= SMALL:
            connection.over(self, body)
        else:
            await self._write(body)
            connection.over(self)

    async def _write(self, body: bytes) -> None:
        """Return once the kernel has it, so that the application holds one piece at a time."""
        connection, transport = self._connection, self._connection.transport
        limit = 1 << (max(len(body), SMALL) - 1).bit_length() >> 1
        if limit != connection.unsent_limit:
            connection.unsent_limit = limit
            unsent.limit(transport, limit)
        rest = memoryview(body)
        step = _TLS_WRITE_BYTES if connection.is_tls else len(rest)
        while rest and not transport.is_closing():
            transport.write(rest[:step])
            rest = rest[step:]
            while connection.unread is not None:
                await connection.unread

    def take(self, chunk: bytes) -> int:
        """Keep a piece of the body; how many bytes are kept now."""
        self._chunks.append(chunk)
        self._size += len(chunk) + _EACH_BYTES
        self.taken += len(chunk)
        self.wake()
        return self._size

    def lose(self) -> None:
        """No more of the request will come, unless all of it has."""
        self._is_lost = True
        self.wake()

    def wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def _is_expected(self) -> bool:
        """Whether the client waits for `100 Continue` before it sends a body."""
        headers: Headers = self.scope["headers"]
        return any(n == b"expect" and v.strip().lower() == b"100-continue" for n, v in headers)

    def _apart(self, head: bytes, body: bytes) -> bytes:
        self._connection.transport.write(head)
        return body

    def _formatted(self, status: int, headers: Headers) -> bytes:
        names = tuple(map(_NAME, headers))
        template, has_length, has_connection = _head_template(status, names)
        head = template % tuple(map(_VALUE, headers))
        if has_connection and _CLOSE in headers:
            self.keeps_alive = False
        elif not self.keeps_alive or not self.is_whole or self._connection.is_stopping:
            # What is left of the body would be taken for the next request.
            head += b"\r\nConnection: close"
        if not has_length and self._has_body(status):
            self._is_chunked = self.scope["http_version"] == "1.1"
            if self._is_chunked:
                head += b"\r\nTransfer-Encoding: chunked"
            else:
                self.keeps_alive = False  # the connection's end is the body's
        return head + b"\r\n\r\n"

    def _has_body(self, status: int) -> bool:
        return status not in _BODILESS and self.scope["method"] != "HEAD"


class Refusal(Exchange):
    """The answer to what could not be taken for a request; the last one of its connection.

    The scope holds what could be read of it, and `status`: why nothing more is.
    """

    __slots__ = ("_answers",)

    def __init__(
        self,
        connection: Line,
        answers: Application,
        status: int,
        method: bytes,
        url: bytes,
        headers: Headers,
        peer: object,
    ) -> None:
        shown = url.partition(b"?")[0][:_SHOWN_BYTES]
        scope = http_scope(
            "1.1", method, shown, b"", headers, peer, tls_version=connection.tls_version
        )
        scope["status"] = status
        super().__init__(connection, scope, keeps_alive=False)
        self.is_whole = True
        self._answers = answers

    async def run(self, application: Application) -> None:
        """Let the application that answers refusals answer."""
        await super().run(self._answers)


async def bare_refusal(scope: Message, receive: Receive, send: Send) -> None:
    """What is said to it when nobody has more to say."""
    headers = [(b"content-length", b"0")]
    await send({"type": "http.response.start", "status": scope["status"], "headers": headers})
    await send({"type": "http.response.body", "body": b""})
