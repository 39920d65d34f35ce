"""Fetches a console response from another cell. No thread waits for that."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import IO, Any

from django.conf import settings
from django.http import HttpResponse

from objstore_api.rest import problems
from objstore_core.base.errors import CellUnavailable, Overloaded
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.connection import Headers
from objstore_features.namespace.transport.forwarding import Envelope, forward
from objstore_site.console.cells import CONSOLE, Forward
from objstore_site.console.exchange import Message, Receive, Send

_FRAMING = (b"content-length", b"transfer-encoding", b"expect")


async def run(
    order: Forward,
    scope: Message,
    receive: Receive,
    send: Send,
    body: IO[bytes] | None,
    in_thread: Callable[..., Awaitable[Any]],
) -> HttpResponse | None:
    """Returns a response only if none was sent. `body` is None if it has not been read yet."""
    headers = order.request_headers(scope["headers"])
    if body is not None:
        headers, receive = _with_body(headers, receive, body)
    scope = scope | {"headers": headers, "client": (order.peer, 0), "scheme": order.scheme}

    async def send_response(message: Message) -> None:
        if "headers" in message:
            sent = message["headers"]
            if order.has_session(sent):
                sent = await in_thread(order.save_session, sent)
            message = message | {"headers": [_as_this_cell(name, value) for name, value in sent]}
        await send(message)

    envelope = Envelope.of(scope, CONSOLE, order.to, order.extra)
    try:
        await forward(order.here, order.to, envelope, scope, receive, send_response)
    except CellUnavailable as error:
        shown = calls.directory_unavailable(order.here) if order.to.changes_identities else error
        return order.refusal(shown) or problems.response_for(shown)
    except Overloaded as error:
        return problems.response_for(error)
    except TimeoutError:
        pass  # the client has stopped reading
    return None


def _with_body(headers: Headers, receive: Receive, body: IO[bytes]) -> tuple[Headers, Receive]:
    body.seek(0)
    unread = [body.read()]
    framed = [pair for pair in headers if pair[0] not in _FRAMING]
    framed.append((b"content-length", b"%d" % len(unread[0])))

    async def replay() -> Message:
        return {"type": "http.request", "body": unread.pop()} if unread else await receive()

    return framed, replay


def _as_this_cell(name: bytes, value: bytes) -> tuple[bytes, bytes]:
    """Whether cookies need TLS depends on the cell that the browser reaches."""
    if name.lower() == b"set-cookie":
        value = value.replace(b"; Secure", b"") + (
            b"; Secure" if settings.SESSION_COOKIE_SECURE else b""
        )
    return name, value
