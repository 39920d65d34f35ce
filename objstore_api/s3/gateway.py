"""The gateway: a plain ASGI application that carries one S3 request from its head to its last byte.

Here: parse, match, gate, body, handler, answer; what every request is counted and logged as. Not
here: each of these steps (objstore_api.s3.request.target, objstore_api.s3.operations,
objstore_api.s3.auth.gate, objstore_api.s3.request.framing, objstore_api.s3.render), start and stop
of a worker (objstore_api.s3.application).

Promise: every request gets one answer and one line in the access log; a body is read only after the
gate has admitted the request; an answer that fails half-way breaks the connection, so that no
client takes a part for the whole.
"""

from __future__ import annotations

import asyncio
import copy
import logging
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from time import monotonic
from typing import Any

from objects.services import denials
from objects.services.access_logs.delivery import is_logged
from objects.services.reports.readiness import Readiness
from objects.store import Store
from objstore_api.s3 import browsers, caching, edge, probes
from objstore_api.s3.auth.gate import Gate
from objstore_api.s3.auth.judgement import let_go, reconsider
from objstore_api.s3.handlers import absent, cors
from objstore_api.s3.iceberg import entry as iceberg
from objstore_api.s3.matching import is_ignored, match
from objstore_api.s3.minio import health as minio_health
from objstore_api.s3.minio import refusals
from objstore_api.s3.minio import routes as minio_routes
from objstore_api.s3.minio.admin import api as minio_admin
from objstore_api.s3.query import api as query_api
from objstore_api.s3.render import Envelope, Identity, error_reply, finished, unexpected
from objstore_api.s3.request import headers as request_headers
from objstore_api.s3.request import hoisted, target
from objstore_api.s3.request.framing import Framing
from objstore_api.s3.website import endpoint as website
from objstore_api.s3.wire import Call, Header, Level, Operation, Reply, Stream
from objstore_api.s3.worker import bucket_log
from objstore_api.s3.worker.accounting import RequestAccounting
from objstore_api.s3.worker.write_health import WriteHealth
from objstore_core.base import request_context
from objstore_core.base.config import Config
from objstore_core.base.errors import (
    BadRequest,
    IncompleteBody,
    InvalidRequest,
    OutdatedDatabase,
    Overloaded,
    RateLimited,
    RequestHeaderSectionTooLarge,
    RequestTimeout,
    StoreError,
)
from objstore_core.base.io import budget, responses, transfers
from objstore_core.base.io.incoming import Incoming, Receive, Watch, drain
from objstore_core.base.io.progress import StallWatchdog
from objstore_core.base.io.streams import EMPTY, SMALL, Whole
from objstore_core.base.observability import metrics
from objstore_core.base.observability.request_log import AccessLog
from objstore_features.activity.recorder import Recorder

log = logging.getLogger("s3.gateway")

Scope = dict[str, Any]
Find = Callable[[str, Level, dict[str, str], dict[str, str]], Operation]
Send = Callable[[dict[str, Any]], Awaitable[None]]

# What an error's answer reads away first, so that a client still sending gets to see it.
_DRAIN_BYTES = 16 << 20
_DRAIN_S = 5.0
_PREFIXES = (minio_routes.PREFIX, iceberg.PREFIX)
_CLOSE: Header = (b"connection", b"close")


class Gateway:
    """One worker's application over an open store (objstore_api.s3.application opens one)."""

    def __init__(
        self,
        settings: Config,
        store: Store,
        access_log: AccessLog | None = None,
        find: Find = match,
    ) -> None:
        self._store = store
        self._find = find
        self._hosts = target.Hosts(settings.s3.domains)
        self._websites = website.WebsiteHosts(settings.websites)
        self._gate = Gate(settings.s3)
        self._has_minio_routes = settings.s3.minio_routes
        self._framing = Framing(
            settings.limits,
            Watch(settings.s3.idle_timeout_s),
            settings.home / "tmp",
            needs_length=not settings.s3.empty_put_without_length,
        )
        self._has_default_cors = bool(settings.s3.default_cors_origins)
        self._identity = Identity()
        self._envelope = Envelope(self._identity)
        self.activity = Recorder()
        self._accounting = RequestAccounting(self.activity, access_log)
        self.readiness = Readiness(store, settings.redis.url)
        self._probes = probes.Probes(store, self.readiness, has_minio_routes=self._has_minio_routes)
        self._slots = budget.request_slots(settings)
        self._queue_timeout_s = settings.s3.queue_timeout_s
        self._header_bytes = settings.limits.header_bytes
        self._retry_after_s = settings.s3.retry_after_s
        self._inflight = 0
        self._stalls = StallWatchdog(settings.s3.stall_timeout_s)
        # Longer than the cluster takes to notice a failed drive.
        self.write_health = WriteHealth(min_duration_s=1.5 * settings.nodes.gone_after_s)
        self._large_from = settings.coding.inline_from

    async def serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one HTTP request."""
        call = _new_call(scope, self._identity.next())
        if call.raw_path in probes.PATHS and self._is_probe(call, scope):
            await self._answer_probe(call, send)
            return
        self._inflight += 1
        error: StoreError | None = None
        incoming: Incoming | None = None
        reply: Reply | None = None
        status = _BROKEN
        transfer = transfers.Transfer(self._slots, scope.get(transfers.FLOW))
        client_s = 0.0  # spent waiting for the request's body
        try:
            try:
                repeated = request_headers.read(call, self._header_bytes)
                if not transfer.has_slot:
                    await transfer.wait_for_slot(call.peer, self._queue_timeout_s)
                self._aim(call, scope)
                if self._store.segments.is_database_outdated:  # some operations need no look-up
                    raise OutdatedDatabase()
                with self._stalls.watch():
                    await self._gate.admit(call, self._store, repeated)
                    _prepare(call)
                    incoming = self._framing.incoming(call, receive)
                    if incoming is not None or call.method not in _READS:
                        reading_from, kind = monotonic(), call.operation.body
                        try:
                            call.body = await self._framing.payload(call, incoming, kind)
                        finally:
                            client_s = monotonic() - reading_from
                    try:
                        reply = await call.operation.handler(call, self._store)
                    except StoreError as why:
                        reply = await self._retry(call, why)
                if type(reply.body) is bytes and len(reply.body) > SMALL:
                    await _charge(reply, reply.body, call.method)
                headers = self._headers(call, reply, incoming)
                self._admitted(call, client_s + transfer.queued_s, None)
            except Exception as why:
                error = await self._record_failure(call, why, client_s + transfer.queued_s)
                transfer.close()
                reply = await self._error_reply(call, error, incoming, receive)
                headers = self._headers(call, reply, incoming)
            if "origin" in call.headers:
                headers += await cors.response_headers(call, self._store, reply.status)
            elif self._has_default_cors:
                headers += cors.WITHOUT_ORIGIN
            if call.method in _READS:
                headers = caching.with_cache_headers(call, reply.status, headers)
            await self._send(call, reply, headers, receive, send)
            status = reply.status
        except _ClientGone:
            status = _GONE
        except StoreError as why:
            error = why  # the response has begun, so returning now breaks the connection
            log.warning("answer broken off", extra={"request_id": call.request_id, "why": str(why)})
        finally:
            transfer.close()
            self._finish(call, incoming, reply, status, error)

    async def refuse(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer what is no HTTP, or too much of it: the scope's `status` is 400 or 431."""
        call = _new_call(scope, self._identity.next())
        call.headers = {
            name.decode("latin-1"): value.decode("latin-1") for name, value in call.raw_headers
        }
        error: StoreError = BadRequest("An error occurred when parsing the HTTP request.")
        if scope["status"] == HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE:
            error = RequestHeaderSectionTooLarge(max_header_size_allowed=self._header_bytes)
        reply = self._error(call, error)
        headers = self._headers(call, reply)
        await self._send(call, reply, headers, receive, send)
        self._accounting.add(call, None, reply.status, error, self._inflight)

    def addressed_as(self, settings: Config) -> Gateway:
        """The same gateway for requests whose host names follow another cell's settings."""
        other = copy.copy(self)
        other._hosts, other._gate = target.Hosts(settings.s3.domains), Gate(settings.s3)
        other._websites = website.WebsiteHosts(settings.websites)
        other._has_minio_routes = settings.s3.minio_routes
        return other

    @property
    def in_flight(self) -> int:
        """Requests being served, without those refused whose clients are still sending."""
        return self._inflight

    def close(self) -> Awaitable[None]:
        return self.readiness.close()

    def _is_probe(self, call: Call, scope: Scope) -> bool:
        return self._probes.is_probe(call, scope["http_version"], self._names_bucket)

    def _names_bucket(self, host: str) -> bool:
        return bool(self._hosts.bucket(host) or self._websites.bucket(host))

    def _aim(self, call: Call, scope: Scope) -> None:
        """Find out what the call is about, and which operation it means."""
        host = call.headers.get("host")
        if host is None:
            host = _no_host(scope)
        call.host = host
        if edge.HEADER in call.headers:
            call.operation = edge.OPERATION
            return
        if (site := self._websites.bucket(host)) is not None:
            call.operation, call.bucket = website.OPERATION, site
            return
        host_bucket = self._hosts.bucket(host)
        is_under_prefix = call.raw_path.startswith(_PREFIXES) and host_bucket is None
        if is_under_prefix and call.raw_path.startswith(iceberg.PREFIX):
            call.operation = iceberg.OPERATION
            return
        is_minio_path = is_under_prefix and self._has_minio_routes
        if is_minio_path and minio_routes.is_admin(call.raw_path):
            call.operation = minio_admin.OPERATION  # which parses the query: its names can repeat
            return
        if call.raw_query:
            call.query = target.parse_query(call.raw_query, is_ignored)
        if is_minio_path:
            minio_health.refuse_scrape(call)
        if call.query:
            hoisted.restore(call)
        level: Level
        if "x-amz-account-id" in call.headers and call.raw_path.startswith(target.CONTROL_TAGS):
            call.bucket, level = target.bucket_of_arn(call.raw_path), "control"
        else:
            call.bucket, call.key = target.split_path(call.raw_path, host_bucket)
            level = "object" if call.key is not None else "bucket" if call.bucket else "service"
        if call.query:
            refusals.refuse_parameters(call)
        if level == "service" and query_api.is_query(call):
            call.operation = query_api.OPERATION
        else:
            call.operation = self._find(call.method, level, call.query, call.headers)

    async def _retry(self, call: Call, why: StoreError) -> Reply:
        await reconsider(call, self._store, why)
        return await call.operation.handler(call, self._store)

    async def _record_failure(self, call: Call, why: Exception, waited_s: float) -> StoreError:
        """Count, log and audit a failed request. Returns the error that its client gets."""
        error = unexpected(why)
        if isinstance(error, Overloaded):
            metrics.rate_rejected.add()
        elif not isinstance(error, RateLimited):
            self._admitted(call, waited_s, error)
        if error is not why:
            log.exception("request failed", extra={"request_id": call.request_id})
        if denials.is_denial(error):
            error = await self._audited(call, error)
        return error

    def _finish(
        self,
        call: Call,
        incoming: Incoming | None,
        reply: Reply | None,
        status: int,
        error: StoreError | None,
    ) -> None:
        """Account for a request that has ended in any way, and break its reference cycles."""
        if incoming is not None:
            call.bytes_in = incoming.received
            if call.bytes_in and call.operation.name in _UPLOADS:
                # The declared length is unknown only if the request failed before its handler.
                size = call.body.length or 0
                self.write_health.record(error, is_large=size >= self._large_from)
        self._inflight -= 1
        let_go(call)
        bucket = call.found.bucket if hasattr(call, "found") else None
        self._accounting.add(call, bucket, status, error, self._inflight)
        if bucket is not None and is_logged(bucket):
            bucket_log.log_request(self._store, bucket, call, status, error, reply)
        if error is not None:
            error.__traceback__ = None

    def _admitted(self, call: Call, client_s: float, error: StoreError | None) -> None:
        """Count a request that no limit refused. The time of a small one shows the store's load."""
        metrics.rate_accepted.add()
        name = call.operation.name
        if name in _SAMPLED or (name == "PutObject" and isinstance(call.body, Whole)):
            self._store.limiter.adaptive.observe(monotonic() - call.started - client_s, error)

    async def _audited(self, call: Call, error: StoreError) -> StoreError:
        is_known = hasattr(call, "found") and call.found.question.bucket is not None
        bucket = call.found.bucket if is_known else call.bucket
        principal = "anonymous" if call.caller is None else call.caller.key_id
        context = request_context.RequestContext(
            call.operation.name, principal, call.request_id, call.peer, "s3"
        )
        return await denials.audited(self._store, context, bucket, error, call.key)

    def _error(self, call: Call, error: StoreError) -> Reply:
        metrics.errors.add((error.code, call.operation.name))
        if call.operation is website.OPERATION:
            return website.error_reply(call, error)
        if call.operation.handler is query_api.serve:
            return query_api.error_reply(call, error)
        if call.operation.handler is minio_admin.serve:
            return minio_admin.error_reply(call, error)
        if call.operation.handler is iceberg.serve:
            return iceberg.error_reply(call.method, call.raw_path, error)
        return error_reply(
            error,
            resource=call.resource,
            request_id=call.request_id,
            host_id=self._identity.host_id,
            retry_after_s=self._retry_after_s,
        )

    async def _error_reply(
        self, call: Call, error: StoreError, incoming: Incoming | None, receive: Receive
    ) -> Reply:
        reply = browsers.redirect(call, error) or self._error(call, error)
        if "expect" not in call.headers or incoming is not None:
            try:
                incoming = incoming or self._framing.incoming(call, receive)
            except StoreError:
                incoming = None
            if incoming is not None and not await self._hear_out(incoming, error):
                reply.headers.append(_CLOSE)
        return reply

    async def _hear_out(self, incoming: Incoming, error: StoreError) -> bool:
        """Read what is left of a refused body; whether its end came. Nobody's place is taken by it:
        strangers are heard out, too.
        """
        if isinstance(error, RequestTimeout | IncompleteBody | Overloaded):
            return False
        self._inflight -= 1
        try:
            return await drain(incoming, _DRAIN_BYTES, _DRAIN_S)
        finally:
            self._inflight += 1

    def _headers(self, call: Call, reply: Reply, incoming: Incoming | None = None) -> list[Header]:
        # No 100 Continue went out when nothing was asked for, or the body is empty. awscli's
        # botocore takes this answer's status for that of every later one on the connection, an
        # error's too: there must be none.
        if "expect" in call.headers and not (incoming is not None and incoming.received):
            reply.headers = [*(one for one in reply.headers if one != _CLOSE), _CLOSE]
        return finished(self._envelope.headers(call.request_id), reply, call.method)

    async def _send(
        self, call: Call, reply: Reply, headers: list[Header], receive: Receive, send: Send
    ) -> None:
        body = reply.body
        await send({"type": "http.response.start", "status": reply.status, "headers": headers})
        if body is None or call.method == "HEAD":
            body = b""
        if type(body) is bytes:
            call.bytes_out = len(body)
            await send({"type": "http.response.body", "body": body, "more_body": False})
        else:
            assert not isinstance(body, bytes)
            await self._stream(call, body, reply.length, receive, send)

    async def _stream(
        self, call: Call, body: Stream, length: int | None, receive: Receive, send: Send
    ) -> None:
        """Send piece by piece, until the end or until the client has gone."""
        transfers.begin_stream()
        gone = asyncio.ensure_future(_disconnected(receive))
        try:
            while piece := await self._next_piece(body):
                if gone.done():
                    raise _ClientGone
                call.bytes_out += len(piece)
                await send({"type": "http.response.body", "body": piece, "more_body": True})
                del piece  # its memory is no longer reserved
            if length is not None and call.bytes_out != length:
                raise AssertionError(f"{call.bytes_out} bytes of {length} were there to send")
            await send({"type": "http.response.body", "body": b"", "more_body": False})
        finally:
            gone.cancel()
            await body.close()

    async def _next_piece(self, body: Stream) -> bytes | bytearray | memoryview:
        with self._stalls.watch():
            return await body.next()

    async def _answer_probe(self, call: Call, send: Send) -> None:
        reply = await self._probes.answer(call)
        headers = self._headers(call, reply)
        await send({"type": "http.response.start", "status": reply.status, "headers": headers})
        body = b"" if call.method == "HEAD" else reply.body
        await send({"type": "http.response.body", "body": body, "more_body": False})


# Statuses of the log only: the client went away; the answer was broken off.
_GONE, _BROKEN = 499, 599
_UNMATCHED = Operation(
    name="Unknown",
    method="",
    level="service",
    query=(),
    optional=(),
    header="",
    wants_version=False,
    body="none",
    handler=absent.not_implemented,
    public=False,
    rechecked=False,
)
_READS = frozenset({"GET", "HEAD"})
_UPLOADS = frozenset({"PutObject", "UploadPart"})
_SAMPLED = frozenset({"GetObject", "HeadObject", "DeleteObject"})


class _ClientGone(Exception):
    """The client closed the connection while its answer was being sent."""


async def _disconnected(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass


def _new_call(scope: Scope, request_id: str) -> Call:
    call = Call()
    call.started = monotonic()
    call.request_id = request_id
    call.method = scope["method"]
    call.raw_path = scope["raw_path"]
    call.raw_query = scope["query_string"]
    call.raw_headers = scope["headers"]
    call.headers = {}
    call.query = {}
    call.bucket = call.key = call.caller = call.signature = None
    call.fill = call.served = None
    call.operation = _UNMATCHED
    call.auth_type = call.signature_version = call.signature_age_ms = call.payload_hash = None
    call.tls_version = scope.get("tls_version")
    call.host = ""
    call.body = EMPTY
    call.bytes_in = call.bytes_out = 0
    client = scope.get("client")
    call.peer = client[0] if client else ""
    call.secure = scope["scheme"] == "https"
    return call


def _prepare(call: Call) -> None:
    """Attribute an authenticated request's changes to its caller, and screen its headers."""
    # Each request runs in a task of its own, so the context needs no reset.
    principal = "anonymous" if call.caller is None else call.caller.key_id
    request_context.current.set(
        request_context.RequestContext(
            call.operation.name, principal, call.request_id, call.peer, "s3"
        )
    )
    names = " ".join(call.headers)
    if request_headers.OURS in names or refusals.PREFIX in names:
        request_headers.drop_ours(call.headers)
        refusals.refuse_headers(call)


async def _charge(reply: Reply, body: bytes, method: str) -> None:
    reply.length = len(body)
    reply.body = await responses.charge(body, method) or body


def _no_host(scope: Scope) -> str:
    """The host of a request that names none, which HTTP/1.0 need not."""
    if scope["http_version"] != "1.0":
        raise InvalidRequest("Missing required header for this request: Host")
    return ""
