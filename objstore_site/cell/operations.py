"""Serves the operations that other cells call."""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from functools import partial
from importlib import import_module
from typing import Any, TypeVar

import orjson
import psycopg
from django.db import InterfaceError, OperationalError, close_old_connections

from objects.store import Store
from objstore_core.base.config import Config
from objstore_core.base.errors import (
    BadRequest,
    InternalError,
    OperationNotImplemented,
    OutdatedDatabase,
    ServiceUnavailable,
    StoreError,
)
from objstore_core.base.io.incoming import Incoming, Receive, Watch, drain
from objstore_core.base.io.streams import PIECE
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.forwarding import Scope, Send

log = logging.getLogger(__name__)

T = TypeVar("T")

THREADS = 8
# Importing them fills `calls.OPERATIONS`.
_MODULES = (
    "objstore_features.namespace.catching_up",
    "objstore_features.namespace.commands",
    "objstore_features.namespace.directory.cells",
    "objstore_features.namespace.directory.codes",
    "objstore_features.namespace.directory.promotion",
    "objstore_features.namespace.failover.service",
    "objstore_features.namespace.locating",
    "objstore_features.namespace.mirror.receiver",
    "objstore_features.namespace.mirror.settings_merge",
    "objstore_features.namespace.placing",
    "objstore_features.namespace.remote_logins",
    "objstore_features.namespace.remote_objects",
    "objstore_features.audit.routing",
    "objstore_features.namespace.upkeep",
    "objstore_site.cell.first_credentials",
    "objstore_site.cell.leases.retiring",
    "objstore_api.rest.remote_calls",
)
# These wait for no other cell. With threads of their own they never queue behind those that wait
# for them, which could otherwise occupy all threads of two cells.
_LEAVES = frozenset({"pull_changes", "read_names", "read_identities", "exchange_terms"})
# Each of these has a thread of its own.
_ALONE = ("catch_up_with_directory", "promise")
# These act for a client without `Store.look`, which refuses while the database is outdated.
_FOR_CLIENTS = ("call_resource", "issue_password_session")
_MAX_ARGUMENTS_BYTES = 256 << 20
_MAX_JOIN_BYTES = 16 << 10
_JSON = (b"content-type", b"application/json")

for _name in _MODULES:
    import_module(_name)


class Operations:
    def __init__(self, store: Store, settings: Config) -> None:
        self._store, self._watch = store, Watch(settings.s3.idle_timeout_s)
        self._threads = ThreadPoolExecutor(THREADS, "operations")
        self._leaves = ThreadPoolExecutor(2, "directory")
        self._alone = {name: ThreadPoolExecutor(1, name) for name in _ALONE}

    def close(self) -> None:
        for threads in (self._threads, self._leaves, *self._alone.values()):
            threads.shutdown(wait=False, cancel_futures=True)

    async def serve(self, scope: Scope, receive: Receive, send: Send, *, is_trusted: bool) -> None:
        headers, incoming = dict(scope["headers"]), None
        name = scope["raw_path"].decode("latin-1").removeprefix(calls.PREFIX)
        try:
            size, total = (
                _number(headers, one) for one in (calls.ARGUMENTS_HEADER, b"content-length")
            )
            if size > min(total, _MAX_ARGUMENTS_BYTES if is_trusted else _MAX_JOIN_BYTES):
                raise BadRequest()
            incoming = Incoming(receive, total, self._watch)
            arguments, data = await _split(incoming, size)
            result = await self._run(name, arguments, data)
        except Exception as failure:
            error = _as_store_error(failure, name)
            if incoming is not None and is_trusted:
                await drain(incoming, 64 << 20, 5)
            await _respond(
                send, error.status if error.status >= 400 else 409, calls.encode_error(error)
            )
            return
        if hasattr(result, "next"):
            await _stream(result, receive, send)
        else:
            await _respond(send, 200, orjson.dumps(result))

    async def _run(self, name: str, arguments: dict[str, Any], data: _Data) -> Any:
        if (function := calls.OPERATIONS.get(name)) is None:
            raise OperationNotImplemented(f"That cell's release has no operation {name[:64]}.")
        if name in _FOR_CLIENTS and self._store.segments.is_database_outdated:
            raise OutdatedDatabase()
        if inspect.iscoroutinefunction(function):
            return await function(self._store, data, **arguments)
        threads = self._leaves if name in _LEAVES else self._threads
        return await in_thread(self._alone.get(name, threads), partial(function, **arguments))


async def in_thread(threads: ThreadPoolExecutor, work: Callable[[], T]) -> T:
    """With a sound database connection."""

    def run() -> T:
        close_old_connections()
        try:
            return work()
        finally:
            close_old_connections()

    return await asyncio.get_running_loop().run_in_executor(threads, copy_context().run, run)


class _Data:
    """The rest of a request's body, as a `Body`."""

    def __init__(self, incoming: Incoming, first: bytes, length: int) -> None:
        self._incoming, self._unread = incoming, first
        self.length: int | None = length
        self.trailer: dict[str, str] = {}

    async def read(self) -> bytes:
        available = self._unread or await self._incoming.read()
        piece, self._unread = available[:PIECE], available[PIECE:]
        return piece


async def _split(incoming: Incoming, size: int) -> tuple[dict[str, Any], _Data]:
    start = bytearray()
    while len(start) < size:
        start += await incoming.read()
    try:
        arguments = orjson.loads(start[:size])
    except ValueError:
        raise BadRequest() from None
    return arguments, _Data(incoming, bytes(start[size:]), (incoming.length or 0) - size)


def _number(headers: dict[bytes, bytes], name: bytes) -> int:
    if not (text := headers.get(name, b"")).isdigit() or len(text) > 18:
        raise BadRequest()
    return int(text)


def _as_store_error(failure: Exception, name: str) -> StoreError:
    if isinstance(failure, StoreError):
        return failure
    if isinstance(failure, OperationalError | InterfaceError | psycopg.OperationalError):
        log.warning("Operation failed", extra={"operation": name[:64], "why": str(failure)})
        return ServiceUnavailable("The other cell's database is busy or unreachable. Try again.")
    log.error("Operation failed", extra={"operation": name[:64]}, exc_info=failure)
    return InternalError()


async def _respond(send: Send, status: int, content: bytes) -> None:
    headers = [_JSON, (b"content-length", b"%d" % len(content))]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": content})


async def _stream(stream: Any, receive: Receive, send: Send) -> None:
    """A stream that fails leaves the response without its end."""
    gone = asyncio.ensure_future(receive())
    try:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        while not gone.done() and (piece := await stream.next()):
            await send({"type": "http.response.body", "body": bytes(piece), "more_body": True})
        if not gone.done():
            await send({"type": "http.response.body", "body": b""})
    except StoreError as error:
        log.warning("Response broken off", extra={"why": str(error)})
    finally:
        gone.cancel()
        await stream.close()
