"""Object bodies. A view authorizes a transfer, and the console's event loop then carries it out.

Under any other WSGI or ASGI server, the request's thread does the transfer.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from typing import Any

from django.http import HttpResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase
from rest_framework.request import Request

from objects import blocking
from objects.segments import Stream
from objects.store import Store
from objstore_api.rest.access_log import LoggedRequest
from objstore_api.rest.views import call
from objstore_core.base.errors import MissingContentLength
from objstore_core.base.io import bridge, progress
from objstore_core.base.io.streams import PIECE, SMALL, Body
from objstore_core.base.io.unannounced import announced

# Set in the WSGI environment by the console's own server: the headers by lower-case name.
RAW_HEADERS = "objstore.headers"

Consumer = Callable[[Store, Body], Awaitable[HttpResponse]]


def headers_of(request: Request) -> dict[str, str]:
    """The headers by lower-case name, with underscores where the server keeps them."""
    sent = request.META.get(RAW_HEADERS, request.headers)
    return {name.lower(): value for name, value in sent.items()}


def receive(request: Request, consume: Consumer, logged: LoggedRequest) -> HttpResponse:
    """Give the request's body to `consume`. The view must set `streams_body`."""
    if RAW_HEADERS in request.META:
        return PendingResponse(lambda store, body: _consume(store, consume, body), logged)
    return call(_consume, consume, _BlockingBody(request))


def defer(
    request: Request,
    produce: Callable[[Store], Coroutine[Any, Any, Download]],
    logged: LoggedRequest,
) -> HttpResponseBase:
    """For a download that may take long to begin, so that no thread waits for it."""
    if RAW_HEADERS in request.META:
        return PendingResponse(lambda store, _: produce(store), logged)
    return call(produce)


async def _consume(store: Store, consume: Consumer, body: Body) -> HttpResponse:
    if body.length is None or body.length <= SMALL:
        body = await announced(
            body,
            expected=body.length,
            limit=store.config.limits.put_bytes,
            directory=store.config.home / "tmp",
        )
    return await consume(store, body)


class PendingResponse(HttpResponse):
    """Stands in for the response until the event loop has produced it."""

    is_pending = True

    def __init__(
        self,
        produce: Callable[[Store, Body], Awaitable[HttpResponse | Download]],
        logged: LoggedRequest,
    ) -> None:
        super().__init__()
        self._logged = logged
        self._produce = produce
        self._store = blocking.store()

    async def finish(self, body: Body) -> HttpResponse | Download:
        try:
            response = await self._produce(self._store, body)
        except Exception as error:
            await self._logged.finish_on_loop(self._store, error)
            raise
        await self._logged.finish_on_loop(self._store, response)
        return response


class Download(StreamingHttpResponse):
    def __init__(self, reading: Stream, **options: Any) -> None:
        super().__init__(self._pieces(), **options)
        self.reading = reading

    def detach(self) -> None:
        """End Django's part of the request. The caller now sends and closes `reading`."""
        super().close()

    def close(self) -> None:
        bridge.run(self.reading.close())
        super().close()

    async def __aiter__(self) -> AsyncIterator[bytes]:
        # Django's ASGI handler would read a blocking iterator into memory.
        while piece := await asyncio.to_thread(self._next):
            yield piece

    def _pieces(self) -> Iterator[bytes]:
        return iter(self._next, b"")

    def _next(self) -> bytes:
        return bytes(call(lambda _: self.reading.next()))


class _BlockingBody:
    def __init__(self, request: Request) -> None:
        declared = str(request.META.get("CONTENT_LENGTH") or 0)
        if "Transfer-Encoding" in request.headers or not declared.isdecimal():
            raise MissingContentLength()
        self._request = request
        self.length = int(declared)
        self.trailer: dict[str, str] = {}

    async def read(self) -> bytes:
        progress.pause()
        piece = await asyncio.to_thread(self._request.read, PIECE)
        progress.advance()
        return piece
