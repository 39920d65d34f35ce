"""What stands before the S3 and Swift APIs in a cell: it serves a request here, or forwards it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Protocol

import psycopg

from objstore_core.base.config import config
from objstore_core.base.errors import CellUnavailable, ServiceUnavailable, StoreError
from objstore_core.base.io import budget, transfers
from objstore_core.base.io.incoming import Receive
from objstore_features.namespace.directory import propagation
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Destination, Router, isolation_error
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.forwarding import Envelope, Scope, Send, forward

Application = Callable[[Scope, Receive, Send], Awaitable[None]]

_PROBES = frozenset({b"/health", b"/ready", b"/healthcheck", b"/minio/health/live"})


class RoutedApi(Protocol):
    """What the front needs to know of an API."""

    name: str
    # Sent along with each forwarded request.
    extra: dict[str, Any]

    def is_known_local(self, router: Router, scope: Scope) -> bool:
        """A quick answer for most requests. False if `locate` must decide."""

    async def locate(
        self, router: Router, here: Membership, scope: Scope, receive: Receive
    ) -> tuple[Destination, Receive]:
        """Also returns a `receive` that still gives the whole body."""

    async def refuse(self, error: StoreError, scope: Scope, send: Send) -> None: ...


class Front:
    def __init__(self, application: Application, api: RoutedApi, router: Router) -> None:
        self._application, self._api, self._router = application, api, router
        self._slots = budget.request_slots(config())

    def serve(
        self, here: Membership, scope: Scope, receive: Receive, send: Send
    ) -> Awaitable[None]:
        is_current = not (here.is_isolated or self._router.is_stale)
        if is_current and self._api.is_known_local(self._router, scope):
            return self._application(scope, receive, send)
        return self._route(here, scope, receive, send)

    async def _route(self, here: Membership, scope: Scope, receive: Receive, send: Send) -> None:
        to = None
        transfer = transfers.Transfer(self._slots, scope.get(transfers.FLOW))
        try:
            if here.is_isolated and scope["raw_path"] not in _PROBES:
                raise isolation_error(here)
            if not transfer.has_slot and scope["raw_path"] not in _PROBES:
                address = scope["client"][0] if scope.get("client") else ""
                await transfer.wait_for_slot(address, config().s3.queue_timeout_s)
            if self._router.is_stale and scope["raw_path"] not in _PROBES:
                await self._router.refresh()
            to, receive = await self._api.locate(self._router, here, scope, receive)
            if to.cell != here.cell:
                envelope = Envelope.of(scope, self._api.name, to, self._api.extra)
                transfer.owner = envelope.bucket  # only its own cell knows the tenant
                await forward(here, to, envelope, scope, receive, send)
                return
        except TimeoutError:
            return  # the client has stopped reading
        except (StoreError, psycopg.OperationalError) as error:
            shown = error if isinstance(error, StoreError) else ServiceUnavailable()
            if to is not None and to.changes_identities and isinstance(error, CellUnavailable):
                shown = calls.directory_unavailable(here)
            await self._api.refuse(shown, scope, send)
            return
        finally:
            transfer.close()
        if to.changes_identities:
            await change_identities(
                self._router, self._application, self._api, scope, receive, send
            )
        else:
            await self._application(scope, receive, send)


async def change_identities(
    router: Router,
    application: Application,
    api: RoutedApi,
    scope: Scope,
    receive: Receive,
    send: Send,
) -> None:
    """At the directory: hold a successful response back until the other cells have the change."""
    messages: list[dict[str, Any]] = []

    async def hold(message: dict[str, Any]) -> None:
        messages.append(message)

    await application(scope, receive, hold)
    if messages and messages[0]["status"] < 400:
        try:
            behind = await propagation.apropagate(router.store)
        except StoreError as error:
            await api.refuse(error, scope, send)
            return
        if behind:
            header = (propagation.BEHIND_HEADER.lower().encode(), ", ".join(behind).encode())
            messages[0]["headers"] = [*messages[0]["headers"], header]
    for message in messages:
        await send(message)
