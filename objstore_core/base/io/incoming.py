"""A request's body as it comes off an ASGI connection, with its declared length and idle timeout.

Nothing is read ahead of the reader, so a slow store slows its client. Fewer or more bytes than
declared raise `IncompleteBody`. The first read is what sends `100 Continue`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from time import monotonic
from typing import Any

from objstore_core.base.errors import IncompleteBody, RequestTimeout
from objstore_core.base.io import progress, transfers
from objstore_core.base.io.streams import SMALL, Body, Whole

Receive = Callable[[], Awaitable[dict[str, Any]]]


class Watch:
    """Ends requests whose body has sent nothing for too long: one timer for all of them."""

    def __init__(self, idle_s: float) -> None:
        self._idle_s = idle_s
        self._waiting: dict[Incoming, None] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._loop: asyncio.AbstractEventLoop | None = None

    def enter(self, body: Incoming) -> asyncio.Task[Any] | None:
        """Watch a body; the task that waits for it."""
        loop = self._loop
        if loop is None:
            loop = self._loop = asyncio.get_running_loop()
        self._waiting[body] = None
        if self._timer is None:
            self._timer = loop.call_later(self._idle_s / 4, self._look)
        return asyncio.current_task(loop)

    def leave(self, body: Incoming) -> None:
        self._waiting.pop(body, None)

    def _look(self) -> None:
        limit = monotonic() - self._idle_s
        for body in [body for body in self._waiting if body.since < limit]:
            body.expire()
        self._timer = None
        if self._waiting and self._loop is not None:
            self._timer = self._loop.call_later(self._idle_s / 4, self._look)


class Incoming:
    """The raw body of one request. `length` is what Content-Length declared, None when chunked."""

    __slots__ = (
        "_expired",
        "_left",
        "_over",
        "_receive",
        "_task",
        "_watch",
        "length",
        "received",
        "since",
        "trailer",
    )

    def __init__(self, receive: Receive, length: int | None, watch: Watch) -> None:
        self.length = length
        self.trailer: dict[str, str] = {}
        self.received = 0
        self.since = 0.0
        self._receive = receive
        self._left = length
        self._over = length == 0
        self._watch = watch
        self._task: asyncio.Task[Any] | None = None
        self._expired = False

    async def read(self) -> bytes:
        """The next piece as the network gave it; `b""` when the declared length has come."""
        while not self._over:
            event = await self._next_event()
            if event["type"] != "http.request":
                raise IncompleteBody()
            piece: bytes = event.get("body") or b""
            self.received += len(piece)
            if self._left is not None:
                self._left -= len(piece)
                if self._left < 0:
                    raise IncompleteBody("The body is longer than Content-Length.")
                # The HTTP layer ends the body there; asking it once more would only cost time.
                self._over = self._left == 0
            if not self._over and not event.get("more_body"):
                self._over = True
                if self._left:
                    raise IncompleteBody()
            if piece:
                return piece
        return b""

    def expire(self) -> None:
        """Called by the watch: give up waiting for the client."""
        self._expired = True
        if self._task is not None:
            self._task.cancel()

    async def _next_event(self) -> dict[str, Any]:
        self.since = monotonic()
        self._task = self._watch.enter(self)
        progress.pause()
        try:
            return await self._receive()
        except asyncio.CancelledError:
            if self._expired and self._task is not None:
                self._task.uncancel()
                raise RequestTimeout() from None
            raise
        finally:
            self._task = None
            self._watch.leave(self)
            progress.advance()


async def gathered(body: Body) -> Body:
    """The body as `Whole` when its length says it is small; itself otherwise."""
    if body.length is None or body.length > SMALL:
        return body
    if (transfer := transfers.current.get()) is not None and transfer.flow.is_receiving:
        transfer.try_admit(transfers.DOWNLOAD_BYTES)  # a slow client then takes no request's slot
    first = await body.read()
    if not first:
        return Whole(b"", body.trailer)
    pieces = [first]
    while piece := await body.read():
        pieces.append(piece)
    return Whole(first if len(pieces) == 1 else b"".join(pieces), body.trailer)


async def drain(body: Incoming, limit: int, within_s: float) -> bool:
    """Read away what the client is still sending, so that it will read our answer.

    Whether the end was reached within `limit` bytes and that time.
    """
    if body.length is not None and body.length - body.received > limit:
        return False
    stop = body.received + limit
    with suppress(IncompleteBody, RequestTimeout, TimeoutError):
        async with asyncio.timeout(within_s):
            while body.received < stop:
                if not await body.read():
                    return True
    return False
