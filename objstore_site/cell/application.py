"""One worker of the cell port. It serves forwarded requests with the APIs themselves, in process,
and runs the cell's upkeep.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from importlib import import_module
from typing import Any
from urllib.parse import unquote

import msgspec
import psycopg
from django.conf import settings as django_settings
from django.db import Error as DatabaseError

from objects import blocking
from objects.store import Store
from objstore_api.s3 import cells as s3_cells
from objstore_api.s3 import gateway as s3
from objstore_api.swift import cells as swift_cells
from objstore_api.swift import gateway as swift
from objstore_core.base import namespace
from objstore_core.base.config import Config
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import CellUnavailable, OutdatedDatabase, StoreError
from objstore_core.base.io import bridge, transfers
from objstore_core.base.io.incoming import Receive
from objstore_core.base.observability import logs, metrics
from objstore_core.base.observability.request_log import AccessLog
from objstore_features.events.listening import hub
from objstore_features.namespace import catching_up, front, membership, upkeep
from objstore_features.namespace.directory import cells, tables
from objstore_features.namespace.failover import confirmation
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import isolation_error, router_of
from objstore_features.namespace.transport import calls, trust
from objstore_features.namespace.transport.forwarding import (
    ENVELOPE_HEADER,
    REFUSED_HEADER,
    Envelope,
    Scope,
    Send,
)
from objstore_features.namespace.transport.pool import PROBE_PATH
from objstore_site.cell.operations import Operations, in_thread
from objstore_site.console.application import Console
from objstore_site.console.cells import CONSOLE
from objstore_site.console.peers import ENVELOPE

log = logging.getLogger(__name__)

_JOIN_PATH = f"{calls.PREFIX}{cells.admit_cell.__name__}".encode()
_NOT_FORWARDED = (trust.HEADER, ENVELOPE_HEADER)


class Application:
    """What `objstore_site.processes.gateway` runs in each worker. `open` comes first."""

    # The context of the listening socket.
    tls: ssl.SSLContext | None = None

    async def open(self, settings: Config) -> None:
        logs.set_up("cell", settings.logs.level)
        # The console's threads and blocking operations then use this loop's store.
        bridge.adopt(asyncio.get_running_loop())
        self._settings, self._store = settings, await Store.open(settings)
        blocking.install(self._store)
        self._router = router_of(self._store)
        await self._store.control(tables.install)
        await self._router.refresh()
        if membership.current is not None:
            await self._router.send_heartbeat()  # before the upkeep touches `synced`
            await catching_up.begin_at_cell_port(self._store, membership.current)
            await self._router.refresh()
        django_settings.ALLOWED_HOSTS = ["*"]  # the cell that the client reached has checked it
        wants_log = settings.s3.access_log and settings.logs.level in ("debug", "info")
        self._log = AccessLog() if wants_log else None
        self._s3 = s3.Gateway(settings, self._store, self._log)
        self._s3_by_domains: dict[bytes, s3.Gateway] = {}
        self._swift = swift.Gateway(settings, self._store, self._log)
        self._console = Console(import_module("objstore_site.wsgi").application, settings)
        self._operations = Operations(self._store, settings)
        self._threads = ThreadPoolExecutor(len(upkeep.ROUNDS) + 1, "upkeep")
        self._secret, self._lease_service = b"", ""
        self._failover: asyncio.Task[None] | None = None
        self._follow_membership()
        work = [
            self._router.keep_fresh(then=self._follow_membership),
            self._keep_writing_metrics(),
            self._s3.activity.run(self._save_activity),
            self._swift.activity.run(self._save_activity),
            self._console.history.run(),
            *(self._repeat(one, every_s, self._threads) for one, every_s in upkeep.ROUNDS.items()),
            self._repeat(
                confirmation.confirm_cells, confirmation.EVERY_S, self._threads, _has_unconfirmed
            ),
        ]
        self._tasks = [asyncio.create_task(one) for one in work]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        here, headers = membership.current, dict(scope["headers"])
        is_trusted = here is not None and trust.is_for_this_cell(
            here, headers.get(trust.HEADER, b"")
        )
        if here is None or not (is_trusted or scope["raw_path"] == _JOIN_PATH):
            await _refuse(send, 403, "The address of a cell leads to another one.")
        elif is_trusted and ENVELOPE_HEADER in headers:
            envelope = msgspec.json.decode(headers[ENVELOPE_HEADER], type=Envelope)
            await self._serve_forwarded(here, envelope, scope, receive, send)
        elif scope["raw_path"] == PROBE_PATH:
            await self._answer_probe(send)
        else:
            with closing(transfers.Transfer(None, scope.get(transfers.FLOW))) as transfer:
                transfer.may_queue = False  # the other cell has accepted this work
                await self._operations.serve(scope, receive, send, is_trusted=is_trusted)

    async def refuse(self, scope: Scope, receive: Receive, send: Send) -> None:
        await _refuse(send, scope["status"], "The request is too large or invalid to be forwarded.")

    def end_streams(self) -> None:
        hub.stop_all()

    async def wait_until_broken(self) -> None:
        await self._s3.write_health.wait_until_broken(self._store.lanes, self._s3.readiness)

    async def close(self) -> None:
        self._tasks += [self._failover] if self._failover else []
        for task in self._tasks:
            task.cancel()
        await asyncio.wait(self._tasks)
        self._operations.close()
        self._threads.shutdown(wait=False, cancel_futures=True)
        for gateway in (self._s3, self._swift):
            await gateway.readiness.close()
            await gateway.activity.close(self._save_activity)
        await self._store.close()
        self._write_metrics()
        if self._log is not None:
            self._log.write()

    async def _serve_forwarded(
        self, here: Membership, envelope: Envelope, scope: Scope, receive: Receive, send: Send
    ) -> None:
        try:
            await self._require_responsible(here, envelope)
        except StoreError as error:
            await _refuse(send, 503, error.message)
            return
        endpoint = envelope.extra.get("s3_endpoint", "")
        namespace.forwarded.set(namespace.Forwarded(envelope.bucket, envelope.is_stale, endpoint))
        scope = scope | {
            "headers": [pair for pair in scope["headers"] if pair[0] not in _NOT_FORWARDED],
            "client": (envelope.peer, 0),
            "scheme": envelope.scheme,
            "tls_version": envelope.tls_version,
            "http_version": envelope.http_version,
        }
        if envelope.api == CONSOLE:
            await self._serve_console(envelope, scope, receive, send)
            return
        api: front.RoutedApi
        if envelope.api == s3_cells.NAME:
            api, serve = s3_cells.S3Routing(self._settings), self._s3_gateway(envelope.extra).serve
        else:
            api, serve = swift_cells.SwiftRouting(), self._swift.serve
        if envelope.changes_identities:
            await front.change_identities(self._router, serve, api, scope, receive, send)
        else:
            await serve(scope, receive, send)

    async def _require_responsible(self, here: Membership, envelope: Envelope) -> None:
        """A forwarded request goes no further, so cells that disagree cannot form a loop."""
        if here.is_isolated:
            raise isolation_error(here)
        if self._store.segments.is_database_outdated:
            raise OutdatedDatabase()
        if envelope.changes_identities and not here.is_directory:
            raise CellUnavailable("The directory has just moved. Try again.")
        if envelope.bucket is not None:
            to = await self._router.of_bucket(here, envelope.bucket)
            if to is not None and here.cell != (to.standby if envelope.is_stale else to.cell):
                raise CellUnavailable(
                    f"The bucket {envelope.bucket} has just changed its home. Try again."
                )

    def _s3_gateway(self, addressing: dict[str, Any]) -> s3.Gateway:
        """Host names mean what they mean in the cell that the client reached."""
        key = msgspec.json.encode(addressing)
        if key not in self._s3_by_domains:
            settings = s3_cells.with_addressing(self._settings, addressing)
            self._s3_by_domains[key] = self._s3.addressed_as(settings)
        return self._s3_by_domains[key]

    async def _serve_console(
        self, envelope: Envelope, scope: Scope, receive: Receive, send: Send
    ) -> None:
        async def send_without_body(message: dict[str, Any]) -> None:
            await send(message | {"body": b""})

        path = unquote(scope["raw_path"].decode("latin-1"))
        scope |= {"path": path, "server": ("cell", 0), ENVELOPE: envelope}
        await self._console(
            scope, receive, send_without_body if scope["method"] == "HEAD" else send
        )

    async def _answer_probe(self, send: Send) -> None:
        try:
            await self._store.lanes.fetch(MISC, "SELECT 1")
        except StoreError, psycopg.Error:
            await _refuse(send, 503, "The database is unreachable.")
            return
        await send({"type": "http.response.start", "status": 204, "headers": []})
        await send({"type": "http.response.body"})

    def _follow_membership(self) -> None:
        """After a rotation of the secret, and when automatic failover is turned on or off."""
        if (here := membership.current) is None:
            return
        if here.secret != self._secret and self.tls is not None:
            trust.renew_certificate(self.tls, here)
        self._secret, running = here.secret, self._failover
        if running is not None and not running.done():
            if here.lease_service != self._lease_service and not running.cancelling():
                running.cancel()
            return
        if running is not None and not running.cancelled() and running.exception():
            log.warning("Automatic failover stopped", exc_info=running.exception())
        self._failover, self._lease_service = None, here.lease_service
        if here.lease_service:
            # By name: other namespaces need nothing of what it loads.
            leases = import_module("objstore_site.cell.leases.running")
            self._failover = asyncio.create_task(
                leases.run(self._settings, here.cell, self._repeat)
            )

    async def _repeat(
        self,
        work: Callable[[Membership], None],
        every_s: float,
        threads: ThreadPoolExecutor,
        is_due: Callable[[], bool] = lambda: True,
    ) -> None:
        reported = ""
        while True:
            try:
                if is_due():
                    await in_thread(threads, partial(upkeep.run, work))
                reported = ""
            except Exception as error:
                if str(error) != reported:
                    is_expected = isinstance(error, StoreError | DatabaseError)
                    about = {"round": work.__name__, "why": str(error)}
                    log.warning("Upkeep failed", extra=about, exc_info=not is_expected)
                reported = str(error)
            await asyncio.sleep(every_s)

    async def _save_activity(self, statement: str, batch: str) -> Sequence[Any]:
        return await self._store.lanes.fetch(MISC, statement, (batch,), writes=True)

    async def _keep_writing_metrics(self) -> None:
        while True:
            await asyncio.sleep(self._settings.metrics.write_every_s)
            self._write_metrics()

    def _write_metrics(self) -> None:
        try:
            metrics.write(self._settings.home / "run" / "metrics", "cell")
        except OSError as error:
            log.warning("Metrics cannot be written: %s", error)


def _has_unconfirmed() -> bool:
    return membership.current is not None and bool(membership.current.unconfirmed)


async def _refuse(send: Send, status: int, reason: str) -> None:
    headers = [(REFUSED_HEADER, reason.encode()), (b"content-length", b"0")]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body"})


app = Application()
