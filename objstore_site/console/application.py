"""The console's ASGI application: Django on a few threads, all network I/O on the event loop.

A thread gets a complete request, or only the headers of an object upload. It never waits for a
client. The application must run on the loop of `objstore_core.base.io.bridge`, where the object
store lives.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from tempfile import SpooledTemporaryFile
from time import monotonic
from typing import IO, Any, TypeVar

from django.db import close_old_connections
from django.http import HttpResponse, StreamingHttpResponse
from django.urls import Resolver404, resolve

from objects import blocking
from objstore_api.rest import problems
from objstore_api.rest.transfers import Download, PendingResponse
from objstore_core.base.config import Config
from objstore_core.base.errors import EntityTooLarge, OutdatedDatabase, Overloaded, StoreError
from objstore_core.base.io import bridge, responses, transfers
from objstore_core.base.io.progress import StallWatchdog
from objstore_core.base.io.streams import SMALL
from objstore_core.base.observability import metrics
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_features.namespace import catching_up, membership
from objstore_features.namespace.routing import router_of
from objstore_site.console import forwarding
from objstore_site.console.cells import Forward
from objstore_site.console.exchange import SEND_BYTES, Exchange, Message, Receive, Send
from objstore_site.console.history import RestHistory
from storage_nodes.cluster import holds

log = logging.getLogger(__name__)

T = TypeVar("T")
Response = HttpResponse | StreamingHttpResponse

# Of forms and JSON, which are read before authentication.
BODY_BYTES = 3 << 20
_IN_MEMORY_BYTES = 64 << 10


class Console:
    """`django` is Django's WSGI application, whose result is the response object itself."""

    def __init__(self, django: Callable[..., Response], config: Config) -> None:
        self._django = django
        self._timeout_s = config.s3.idle_timeout_s
        self._threads = ThreadPoolExecutor(config.console.threads, "console")
        self._watchdog = StallWatchdog(config.s3.stall_timeout_s)
        self._is_outdated = False
        self.history = RestHistory()

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        with closing(transfers.Transfer(None, scope.get(transfers.FLOW))) as transfer:
            await self._serve(scope, receive, send, transfer)

    async def _serve(
        self, scope: Message, receive: Receive, send: Send, transfer: transfers.Transfer
    ) -> None:
        began = monotonic()
        exchange = Exchange(scope, receive, send, self._timeout_s)
        with SpooledTemporaryFile(_IN_MEMORY_BYTES) as content:
            transfer.may_queue = False  # no thread waits for memory
            response = await self._respond(scope, exchange, content)
            transfer.may_queue = True
            if isinstance(response, Forward):
                body = None if _streams_body(scope) else content
                refusal = await forwarding.run(
                    response, scope, receive, send, body, self._in_thread
                )
                if refusal is None:
                    return
                response = refusal
        context: RequestContext | None = getattr(response, "request_context", None)
        tenant_id = getattr(response, "tenant_id", None)
        bucket = getattr(response, "bucket", None)
        transfer.owner = tenant_id and tenant_id.int
        try:
            if context and isinstance(response, PendingResponse):
                with acting_as(context):
                    response = await self._finish(response, exchange)
            if isinstance(response, Download):
                response = await _admitted(response)
            if isinstance(response, HttpResponse) and len(response.content) > SMALL:
                response = await self._send_large(response, exchange, scope["method"])
            else:
                await self._send(response, exchange)
        except StoreError as error:
            # The server closes the connection, so the client sees that the body is incomplete.
            log.warning("Response aborted: %s", error)
        finally:
            if context:
                metrics.rest_requests.add((context.operation, str(response.status_code)))
                metrics.rest_duration.observe(monotonic() - began, (context.operation,))
                took_s = monotonic() - began
                self.history.add(scope, exchange, response, context, tenant_id, took_s, bucket)

    def close(self) -> None:
        self._threads.shutdown(cancel_futures=True)
        blocking.close()

    async def enter_namespace(self) -> None:
        """The first `follow_namespace`."""
        await self.follow_namespace()
        if membership.current is not None:
            await catching_up.begin(membership.current)
            await self.follow_namespace()

    async def follow_namespace(self) -> None:
        """Read this cell's membership again, and whether the database is outdated."""

        def refresh() -> None:
            close_old_connections()
            self._is_outdated = holds.refuses_requests()
            membership.publish(here := catching_up.hold_back(membership.load()))
            if here is not None:
                bridge.loop().call_soon_threadsafe(router_of(blocking.store()).follow, here)

        await self._in_thread(refresh)

    async def _respond(self, scope: Message, exchange: Exchange, content: IO[bytes]) -> Response:
        try:
            exchange.validate()
            size = 0 if _streams_body(scope) else await exchange.copy_to(content, BODY_BYTES)
        except EntityTooLarge:
            return problems.problem(413, "BodyTooLarge", f"The limit is {BODY_BYTES} bytes.")
        except StoreError as error:
            return problems.response_for(error)
        if self._is_outdated:
            return problems.response_for(OutdatedDatabase())
        return await self._in_thread(self._run_django, exchange.environ(content, size))

    def _run_django(self, environ: dict[str, Any]) -> Response:
        response = self._django(environ, lambda *_: None)
        if isinstance(response, Download):
            response.detach()
        elif not response.streaming:
            response.close()
        return response

    async def _finish(self, pending: PendingResponse, exchange: Exchange) -> Response:
        try:
            with self._watchdog.watch():
                response = await pending.finish(exchange)
        except Exception as error:
            response = problems.response_for(error)
        del pending["Content-Length"]
        if isinstance(response, HttpResponse):
            response["Content-Length"] = len(response.content)
        for name, value in pending.items():
            response.setdefault(name, value)
        return response

    async def _send_large(
        self, response: HttpResponse, exchange: Exchange, method: str
    ) -> Response:
        """Returns what was sent."""
        try:
            spooled = await responses.charge(response.content, method)
        except Overloaded as error:
            spooled, response = None, problems.response_for(error)
        if spooled is None:
            await self._send(response, exchange)
            return response
        response["Content-Length"], response.content = len(response.content), b""
        try:
            await _stream(response, spooled.next, exchange)
        finally:
            await spooled.close()
        return response

    async def _send(self, response: Response, exchange: Exchange) -> None:
        if isinstance(response, HttpResponse):
            await exchange.start(response)
            await exchange.write(response.content)
            await exchange.end()
        elif isinstance(response, Download):
            try:
                with self._watchdog.watch():
                    await _stream(response, response.reading.next, exchange)
            finally:
                await response.reading.close()
        else:
            pieces = iter(response)
            try:
                await _stream(response, lambda: self._in_thread(_gather, pieces), exchange)
            finally:
                await self._in_thread(response.close)

    async def _in_thread(self, function: Callable[..., T], *arguments: Any) -> T:
        transfer = transfers.current.get()

        def run() -> T:
            transfers.current.set(transfer)  # the thread still has that of its previous request
            return function(*arguments)

        return await asyncio.get_running_loop().run_in_executor(self._threads, run)


async def _admitted(download: Download) -> Response:
    try:
        await transfers.admit(transfers.DOWNLOAD_BYTES)
    except Overloaded as error:
        await download.reading.close()
        return problems.response_for(error)
    return download


async def _stream(response: Response, next_piece: Callable[[], Any], exchange: Exchange) -> None:
    transfers.begin_stream()
    gone = asyncio.create_task(exchange.disconnected())
    try:
        await exchange.start(response)
        while not gone.done() and (piece := await next_piece()):
            await exchange.write(piece)
        await exchange.end()
    finally:
        gone.cancel()


def _gather(pieces: Iterator[bytes]) -> bytearray:
    gathered = bytearray()
    for piece in pieces:
        gathered += piece
        if len(gathered) >= SEND_BYTES:
            break
    return gathered


def _streams_body(scope: Message) -> bool:
    if scope["method"] != "PUT":
        return False
    try:
        view = getattr(resolve(scope["path"]).func, "view_class", None)
    except Resolver404:
        return False
    return getattr(view, "streams_body", False)
