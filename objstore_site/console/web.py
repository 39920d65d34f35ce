"""The console's process: uvicorn on the event loop that also runs the object store (ADR 0020)."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import socket
import sys
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from importlib import import_module
from time import monotonic
from typing import Any

import uvicorn
from django.db import Error as DatabaseError
from uvicorn.protocols.http.h11_impl import H11Protocol

from objstore_api.s3.http import unsent
from objstore_core.base import activation, namespace
from objstore_core.base.config import Config
from objstore_core.base.errors import StoreError
from objstore_core.base.io import bridge, descriptors
from objstore_core.base.observability import metrics
from objstore_core.base.tls import measure_expiry, server_context
from objstore_site.processes import listeners

log = logging.getLogger(__name__)

HEAD_BYTES = 64 << 10
SILENT_S = 30
CONNECTIONS = 500
SHUTDOWN_S = 5
_UNSENT_BYTES = 128 << 10
# How long a busy Django thread can keep the event loop waiting for the GIL.
_SWITCH_S = 0.0005


class Connection(H11Protocol):
    """Adds time-outs for unfinished request headers and for a response that nobody reads.

    uvicorn's httptools protocol would not limit headers, and drops the body after `Upgrade: h2c`.
    """

    idle: activation.IdleTimer | None = None

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        if self.idle is not None:
            self.idle.touch()  # before the TLS handshake

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        unsent.limit(transport, _UNSENT_BYTES)
        self._used_at = monotonic()
        self._check_progress(None)
        if len(self.connections) >= CONNECTIONS:
            self._evict_longest_idle()

    def on_response_complete(self) -> None:
        self._used_at = monotonic()
        super().on_response_complete()

    def _evict_longest_idle(self) -> None:
        others = [
            one for one in self.connections if isinstance(one, Connection) and one is not self
        ]
        for one in sorted(others, key=lambda one: one._used_at):
            if (not one.cycle or one.cycle.response_complete) and not unsent.size(one.transport):
                self.connections.discard(one)
                one.transport.abort()
                metrics.connections_evicted.add()
                return

    def connection_lost(self, exc: Exception | None) -> None:
        self._timer.cancel()
        super().connection_lost(exc)

    def _check_progress(self, before: object) -> None:
        is_idle = not self.cycle or self.cycle.response_complete or self.transport.is_closing()
        state = (self.cycle, self.transport.get_write_buffer_size()) if is_idle else None
        if is_idle and state == before:
            self.transport.abort()
        else:
            self._timer: asyncio.TimerHandle = self.loop.call_later(
                SILENT_S, self._check_progress, state
            )


def serve_console(config: Config) -> None:
    """Serve until SIGTERM or SIGINT; requests in progress then have five seconds to end."""
    # Django takes a second to load, and an import could swallow SystemExit.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    descriptors.allow_many()
    sys.setswitchinterval(_SWITCH_S)
    tls = server_context(config.tls)
    # By name: models cannot be imported before Django is set up.
    django = import_module("objstore_site.wsgi").application
    application = import_module("objstore_site.console.application").Console(django, config)
    server = uvicorn.Server(
        uvicorn.Config(
            application,
            http=Connection,
            ws="none",
            lifespan="off",
            ssl_context_factory=(lambda *_: tls) if tls else None,
            h11_max_incomplete_event_size=HEAD_BYTES,
            limit_concurrency=CONNECTIONS,
            timeout_keep_alive=SILENT_S,
            timeout_graceful_shutdown=SHUTDOWN_S,
            reset_contextvars=True,
            proxy_headers=False,  # `peers` applies them
            headers=[("server", "objstore")],
            log_config=None,
            access_log=False,
        )
    )
    sockets = activation.sockets or listeners.open_for(config, "console")
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, server.handle_exit)
    try:
        bridge.run(application.enter_namespace())
        background = [application.history.run(), _keep_following(application.follow_namespace)]
        if activation.sockets:
            background.append(_exit_when_idle(server, config.cluster.idle_s))
        bridge.run(_serve(server, sockets, config, background))
    finally:
        application.close()


async def _exit_when_idle(server: uvicorn.Server, idle_s: float) -> None:
    Connection.idle = idle = activation.IdleTimer(idle_s)
    state = server.server_state
    await idle.close_when_idle(
        lambda: server.servers, lambda: bool(not server.started or state.connections or state.tasks)
    )
    server.should_exit = True


async def _serve(
    server: uvicorn.Server,
    sockets: list[socket.socket],
    config: Config,
    background: list[Coroutine[None, None, None]],
) -> None:
    tasks = [asyncio.create_task(work) for work in background]
    serving = asyncio.create_task(server.serve(sockets))
    while not serving.done():
        await asyncio.wait([serving], timeout=config.metrics.write_every_s)
        measure_expiry()
        try:
            metrics.write(config.home / "run" / "metrics", "console")
        except OSError as error:
            log.warning("metrics cannot be written", extra={"why": str(error)})
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    serving.result()


async def _keep_following(follow_namespace: Callable[[], Awaitable[None]]) -> None:
    while True:
        await asyncio.sleep(
            namespace.UNJOINED_POLL_S if namespace.shared is None else namespace.POLL_S
        )
        with suppress(DatabaseError, StoreError):  # requests report the database's outage
            await follow_namespace()
