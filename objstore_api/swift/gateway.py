"""The ASGI application that carries one Swift request from its head to its last byte.

A response that fails half-way is left without its end, which breaks the connection.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from time import monotonic
from typing import Any

from objects.access_logs.records import Record
from objects.metadata.found import Question
from objects.services import denials
from objects.services.access_logs import delivery, recording
from objects.services.reports.readiness import Readiness
from objects.store import Store
from objects.values.conditions import http_date
from objstore_api.swift import cors, routing, temp_urls
from objstore_api.swift.request import Request
from objstore_api.swift.response import HTML, Response, Stream, error_response, message_of
from objstore_core.base import clock, readiness_codes
from objstore_core.base.config import Config
from objstore_core.base.errors import (
    BadRequest,
    IncompleteBody,
    InternalError,
    MethodNotAllowed,
    Overloaded,
    RequestHeaderSectionTooLarge,
    RequestTimeout,
    StoreError,
)
from objstore_core.base.io import budget, responses, transfers
from objstore_core.base.io.incoming import Receive, Watch, drain
from objstore_core.base.io.progress import StallWatchdog
from objstore_core.base.io.streams import SMALL
from objstore_core.base.observability import metrics
from objstore_core.base.observability.request_log import AccessLog
from objstore_core.base.request_context import RequestContext
from objstore_features.activity.explanations import explain
from objstore_features.activity.recorder import Failure, Recorder
from objstore_features.cdn.cacheability import NOT_SHARED

log = logging.getLogger("swift.gateway")

Scope = dict[str, Any]
Send = Callable[[dict[str, Any]], Awaitable[None]]

# How much of a refused body is read, so that a client that is still sending sees the response.
_DRAIN_BYTES, _DRAIN_S = 16 << 20, 5.0
# Statuses for logs only: the client went away; the response was broken off.
_GONE, _BROKEN = 499, 599
_PROBES = (b"/healthcheck", b"/health", b"/ready")


class Gateway:
    """One worker's application over an open store. It shares the S3 port's limits and timeouts."""

    def __init__(self, settings: Config, store: Store, access_log: AccessLog | None = None) -> None:
        self._settings, self._store, self._log = settings, store, access_log
        self._watch = Watch(settings.s3.idle_timeout_s)
        self._stalls = StallWatchdog(settings.s3.stall_timeout_s)
        self._slots = budget.request_slots(settings)
        self.activity = Recorder()
        self.readiness = Readiness(store, settings.redis.url)

    async def serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request.of(scope)
        if request.raw_path in _PROBES:
            await self._send(request, await self._probe(request), receive, send)
            return
        status, error = _BROKEN, None
        transfer = transfers.Transfer(self._slots, scope.get(transfers.FLOW))
        try:
            response, error = await self._respond(request, receive, transfer)
            status = await self._send(request, response, receive, send)
        except StoreError as broken:
            error = broken
            log.warning("Response broken off: %s", broken, extra={"request_id": request.request_id})
        finally:
            transfer.close()
            self._record(request, status, error)

    async def refuse(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer what is not valid HTTP. The scope's `status` is 400 or 431."""
        request = Request.of(scope)
        error: StoreError = BadRequest("The HTTP request cannot be parsed.")
        if scope["status"] == 431:
            error = RequestHeaderSectionTooLarge()
        elif not request.method:
            error = MethodNotAllowed()
        response = error_response(error, request)
        self._record(request, await self._send(request, response, receive, send), error)

    async def _respond(
        self, request: Request, receive: Receive, transfer: transfers.Transfer
    ) -> tuple[Response, StoreError | None]:
        error = None
        try:
            request.parse(receive, self._watch, self._settings.limits.header_bytes)
            if not transfer.has_slot:
                await transfer.wait_for_slot(request.peer, self._settings.s3.queue_timeout_s)
            with self._stalls.watch():
                response = await routing.dispatch(request, self._store)
            if isinstance(response.body, bytes) and len(response.body) > SMALL:
                response.length = len(response.body)
                response.body = (
                    await responses.charge(response.body, request.method) or response.body
                )
        except Exception as failure:
            if isinstance(failure, StoreError):
                error = await self._audited(request, failure)
            else:
                error = InternalError()
                log.exception("Request failed", extra={"request_id": request.request_id})
            response = error_response(error, request)
        if request.is_temp_url:
            temp_urls.finish(request, response)
        if request.method in ("GET", "HEAD") and not (request.is_public and response.status < 400):
            response.headers |= NOT_SHARED
        with suppress(StoreError):  # neither of these may fail the request
            if "origin" in request.headers and request.method != "OPTIONS":
                await cors.add_headers(request, self._store, response)
            seen = request.who.bucket
            if request.bucket and (seen is None or seen.name != request.bucket):
                request.who.bucket = (await self._store.look(Question(None, request.bucket))).bucket
        incoming = request.incoming
        if incoming is not None and not isinstance(
            error, RequestTimeout | IncompleteBody | Overloaded
        ):
            is_waiting = "expect" in request.headers and not incoming.received
            if is_waiting or not await drain(incoming, _DRAIN_BYTES, _DRAIN_S):
                response.headers["connection"] = "close"
        return response, error

    async def _audited(self, request: Request, error: StoreError) -> StoreError:
        principal = request.caller.key_id if request.caller else "anonymous"
        context = RequestContext(
            request.operation.name, principal, request.request_id, request.peer, "swift"
        )
        seen = request.who.bucket
        bucket = seen if seen and seen.name == request.bucket else request.bucket
        return await denials.audited(self._store, context, bucket, error, request.key or None)

    async def _probe(self, request: Request) -> Response:
        headers = {"content-type": "text/plain", "cache-control": "no-store"}
        if request.raw_path == b"/ready" and (not_ready := await self.readiness.check()):
            headers[readiness_codes.HEADER] = not_ready.code
            return Response(503, headers, not_ready.text.encode())
        return Response(200, headers, b"OK")

    async def _send(
        self, request: Request, response: Response, receive: Receive, send: Send
    ) -> int:
        """Returns the status to log."""
        head = {"status": response.status, "headers": _encoded_headers(request, response)}
        await send({"type": "http.response.start", **head})
        body = response.body
        if not isinstance(body, bytes):
            is_complete = await self._stream(request, body, response.length, receive, send)
            return response.status if is_complete else _GONE
        body = b"" if request.method == "HEAD" else body
        request.bytes_out = len(body)
        await send({"type": "http.response.body", "body": body, "more_body": False})
        return response.status

    async def _stream(
        self, request: Request, body: Stream, length: int | None, receive: Receive, send: Send
    ) -> bool:
        transfers.begin_stream()
        gone = asyncio.ensure_future(_disconnected(receive))
        try:
            while not gone.done():
                with self._stalls.watch():
                    piece = await body.next()
                if not piece and length not in (None, request.bytes_out):
                    raise InternalError(f"Only {request.bytes_out} of {length} bytes were read.")
                request.bytes_out += len(piece)
                await send({"type": "http.response.body", "body": piece, "more_body": bool(piece)})
                if not piece:
                    return True
            return request.bytes_out == length
        finally:
            gone.cancel()
            await body.close()

    def _record(self, request: Request, status: int, error: StoreError | None) -> None:
        duration_s, operation = monotonic() - request.started, request.operation.name
        request.bytes_in = request.incoming.received if request.incoming else 0
        metrics.swift_requests.add((operation, str(status)))
        metrics.swift_duration.observe(duration_s, (operation,))
        metrics.swift_bytes.add(("in",), by=request.bytes_in)
        metrics.swift_bytes.add(("out",), by=request.bytes_out)
        tenant_id = credential = user = None
        if (caller := request.caller) is not None:
            tenant_id, credential, user = caller.tenant_id, caller.key_id, caller.user_name
        # A bulk request to an account looks up buckets without naming one.
        named = request.who.bucket if request.bucket else None
        self.activity.count(
            tenant_id, status, duration_s, request.bytes_in, request.bytes_out, named, credential
        )
        self.activity.live.recent.append((
            request.started, tenant_id, named, credential, user, f"Swift {operation}", request.path,
            None, status, duration_s, request.bytes_in + request.bytes_out, request.peer,
            request.request_id,
        ))  # fmt: skip
        if error is not None and status >= 400:
            failure = Failure(
                tenant_id=tenant_id,
                bucket=request.bucket or None,
                operation=f"Swift {operation}",
                resource=request.path,
                status=status,
                code=error.public.code,
                reason=message_of(error),
                principal=request.who.credential or "anonymous",
                address=request.peer,
                request_id=request.request_id,
                explanation=explain(error, caller),
            )
            self.activity.add_failure(failure)
        if self._log is not None:
            self._log.add(request, status, duration_s, error)
        bucket = request.who.bucket
        if bucket is not None and bucket.name == request.bucket and delivery.is_logged(bucket):
            record = _bucket_log_record(request, status, duration_s, error)
            recording.add_request(self._store, bucket, request, record)


def _bucket_log_record(
    request: Request, status: int, duration_s: float, error: StoreError | None
) -> Record:
    return Record(
        operation=f"SWIFT.{request.method}.{'OBJECT' if request.key else 'CONTAINER'}",
        status=status,
        request_id=request.request_id,
        requester=request.caller.arn if request.caller else None,
        key=request.key or None,
        method=request.method,
        target=(request.raw_path + b"?" + request.raw_query).decode("latin-1").removesuffix("?"),
        error_code=error.public.code if error else None,
        bytes_sent=request.bytes_out,
        object_size=request.bytes_in or None,
        duration_s=duration_s,
    )


def _encoded_headers(request: Request, response: Response) -> list[tuple[bytes, bytes]]:
    """Names are capitalized as Swift does it, since some clients compare them exactly."""
    headers = {
        "content-type": HTML,
        "date": http_date(clock.now()),
        "x-trans-id": request.request_id,
        "x-openstack-request-id": request.request_id,
        **response.headers,
    }
    length = response.length
    if length is None and isinstance(response.body, bytes):
        length = len(response.body)
    if length is not None:
        headers["content-length"] = str(length)
    if request.headers.get("connection", "").lower() == "keep-alive":
        headers.setdefault("connection", "keep-alive")
    return [
        # The connection recognizes `connection: close` in lower case.
        ((name if name == "connection" else name.title()).encode(), value.encode("latin-1"))
        for name, value in headers.items()
    ]


async def _disconnected(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
