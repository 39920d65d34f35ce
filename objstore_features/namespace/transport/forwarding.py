"""Passes a client's request to another cell, and its response back, in constant memory.

The cell that receives a forwarded request serves it or refuses it. It never passes it on.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import msgspec

from objstore_core.base.config import config
from objstore_core.base.errors import CellUnavailable
from objstore_core.base.io import pauses, transfers
from objstore_core.base.io.incoming import Receive
from objstore_core.base.io.window import SMALLEST, Window
from objstore_core.base.observability import metrics
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Destination
from objstore_features.namespace.transport import trust
from objstore_features.namespace.transport.connection import Connection, Head, Headers
from objstore_features.namespace.transport.pool import Pool, pool_of

Scope = dict[str, Any]
Send = Callable[[dict[str, Any]], Awaitable[None]]

ENVELOPE_HEADER = b"x-objstore-forwarded"
# On a response of the cell port itself: the request has not reached an API.
REFUSED_HEADER = b"x-objstore-refused"
CELL_HEADER = b"x-objstore-served-by"
STALE_HEADER = b"x-objstore-stale-read"
_OURS = frozenset({ENVELOPE_HEADER, trust.HEADER})
# What a slow transfer holds, most of it in the buffers of TLS.
_RELAY_BYTES = 768 << 10
_HOP_BY_HOP = frozenset({b"connection", b"transfer-encoding", b"keep-alive"})


class Envelope(msgspec.Struct, omit_defaults=True):
    """What the receiving cell cannot see in the request itself."""

    api: str
    peer: str
    scheme: str
    tls_version: str | None
    http_version: str
    bucket: str | None = None
    is_stale: bool = False
    changes_identities: bool = False
    # What the API adds, such as the domains of virtual hosts or a console session.
    extra: dict[str, Any] = {}

    @classmethod
    def of(cls, scope: Scope, api: str, to: Destination, extra: dict[str, Any]) -> Envelope:
        peer = scope["client"][0] if scope.get("client") else ""
        connection = (peer, scope["scheme"], scope.get("tls_version"), scope["http_version"])
        return cls(api, *connection, to.bucket, False, to.changes_identities, extra)


async def forward(
    here: Membership,
    to: Destination,
    envelope: Envelope,
    scope: Scope,
    receive: Receive,
    send: Send,
) -> None:
    """Raises `CellUnavailable` and `Overloaded` only before the response has begun.

    A response that breaks off is left without its end, which closes the client's connection.
    """
    if _is_large(scope["headers"]):
        await transfers.admit(_RELAY_BYTES)
    can_repeat = scope["method"] in ("GET", "HEAD") and not _has_body(scope["headers"])
    try:
        await _Relay(pool_of(here, to.cell), envelope, scope, receive, send).run(can_repeat)
    except CellUnavailable:
        if not can_repeat:
            raise
        if await pool_of(here, to.cell).is_alive():
            cell = to.cell  # it had closed an idle connection, or was being restarted
        elif to.standby:
            cell, envelope = to.standby, msgspec.structs.replace(envelope, is_stale=True)
        else:
            raise
        await _Relay(pool_of(here, cell), envelope, scope, receive, send).run(False)


class _Relay:
    def __init__(
        self, pool: Pool, envelope: Envelope, scope: Scope, receive: Receive, send: Send
    ) -> None:
        self._pool, self._envelope = pool, envelope
        self._scope, self._receive, self._send = scope, receive, send
        self._is_client_gone = False
        self._window = Window()

    async def run(self, can_repeat: bool) -> None:
        outcome = "unreachable"
        try:
            connection = await self._pool.take()
            upload = self._begin(connection)
            try:
                head = await self._pool.wait(connection, connection.head())
                await self._check(head, can_repeat)
                outcome = "stale" if self._envelope.is_stale else "served"
                if can_repeat and not connection.is_response_complete and _is_large(head.headers):
                    await transfers.admit(_RELAY_BYTES)
                await self._download(connection, head)
            except CellUnavailable:
                if self._is_client_gone:
                    outcome = "served"
                elif outcome == "unreachable":
                    raise
            finally:
                upload.cancel()
                self._window.close()
                self._pool.give_back(connection)
        finally:
            metrics.namespace_forwarded.add((self._pool.cell, outcome))

    def _begin(self, connection: Connection) -> asyncio.Task[None]:
        scope = self._scope
        headers = [pair for pair in scope["headers"] if pair[0] not in _OURS]
        headers.append((trust.HEADER, self._pool.credential))
        headers.append((ENVELOPE_HEADER, msgspec.json.encode(self._envelope)))
        query = scope["query_string"]
        connection.begin(scope["method"], scope["raw_path"] + (query and b"?" + query), headers)
        connection.read_ahead = SMALLEST
        connection.is_request_sent = not _has_body(headers)
        return asyncio.create_task(self._upload(connection, dict(headers)))

    async def _check(self, head: Head, can_repeat: bool) -> None:
        if (reason := head.get(REFUSED_HEADER)) is not None:
            raise CellUnavailable(reason.decode())
        if head.status == 503 and can_repeat and not await self._pool.is_alive():
            raise self._pool.unavailable()

    async def _upload(self, connection: Connection, headers: dict[bytes, bytes]) -> None:
        """Send the body, and then watch for the client's end."""
        is_chunked = b"transfer-encoding" in headers
        if (
            not connection.is_request_sent
            and headers.get(b"expect", b"").lower() == b"100-continue"
        ):
            await connection.may_send_body.wait()
        while (message := await self._receive())["type"] == "http.request":
            if connection.is_request_sent:
                continue
            piece, is_last = message.get("body", b""), not message.get("more_body")
            if is_chunked:
                piece = b"%x\r\n%b\r\n" % (len(piece), piece) if piece else b""
                piece += b"0\r\n\r\n" if is_last else b""
            try:
                await connection.write(piece)
            except ConnectionError:
                return
            connection.is_request_sent = is_last
            metrics.namespace_bytes.add(("out",), by=len(piece))
        self._is_client_gone = True
        if not connection.is_response_complete:
            connection.close()

    async def _download(self, connection: Connection, head: Head) -> None:
        headers = [pair for pair in head.headers if pair[0].lower() not in _HOP_BY_HOP]
        if (head.get(b"connection") or b"").lower() == b"close":
            headers.append((b"connection", b"close"))
        headers.append((CELL_HEADER, self._pool.cell.encode()))
        if self._envelope.is_stale:
            headers.append((STALE_HEADER, b"true"))
        await self._send({"type": "http.response.start", "status": head.status, "headers": headers})
        while True:
            if not connection.is_response_complete:
                connection.read_ahead = self._window.resize()
            if connection.has_piece:
                piece = await connection.read()
            else:
                piece = await self._pool.wait(connection, connection.read())
            metrics.namespace_bytes.add(("in",), by=len(piece))
            self._window.sending(len(piece))
            has_more = not connection.is_drained
            message = {"type": "http.response.body", "body": piece, "more_body": has_more}
            await pauses.wait_for_client(self._send(message), config().s3.idle_timeout_s)
            if not has_more:
                return


def _is_large(headers: Headers) -> bool:
    """Whether the body's length is unknown, or has six digits or more."""
    return any(
        name.lower() == b"transfer-encoding"
        or (name.lower() == b"content-length" and len(value.strip()) >= 6)
        for name, value in headers
    )


def _has_body(headers: Headers) -> bool:
    return any(
        name == b"transfer-encoding" or (name == b"content-length" and value.strip(b" \t0"))
        for name, value in headers
    )


async def peek_body(scope: Scope, receive: Receive, limit: int) -> tuple[bytes | None, Receive]:
    """The body unless it is longer than `limit`, and a `receive` that gives it again."""
    messages: list[dict[str, Any]] = []
    content, has_more = bytearray(), _has_body(scope["headers"])
    try:
        async with asyncio.timeout(config().s3.idle_timeout_s):
            while has_more and len(content) <= limit:
                message = await receive()
                if message["type"] != "http.request":
                    break
                content += message.get("body", b"")
                has_more = bool(message.get("more_body"))
                messages = [{"type": "http.request", "more_body": has_more}]
    except TimeoutError:
        pass  # whoever serves the request will time out as well, and say so

    async def replay() -> dict[str, Any]:
        return messages.pop() | {"body": bytes(content)} if messages else await receive()

    return (None if has_more or len(content) > limit else bytes(content)), replay
