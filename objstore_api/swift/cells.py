"""Which cell of a namespace serves a Swift request. Nothing is authenticated here."""

from __future__ import annotations

from typing import Any

from objects.services.containers import accounts, containers
from objects.values.segment_containers import partners_of
from objstore_api.swift.request import ACCOUNT_PREFIX, Request, decoded_path
from objstore_api.swift.response import error_response
from objstore_core.base.errors import StoreError
from objstore_core.base.io.incoming import Receive
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Destination, Router
from objstore_features.namespace.transport.forwarding import Scope, Send


class SwiftRouting:
    name = "swift"

    def __init__(self) -> None:
        self.extra: dict[str, Any] = {}

    def is_known_local(self, router: Router, scope: Scope) -> bool:
        return scope["method"] != "COPY" and _container_path(scope) in router.local

    async def locate(
        self, router: Router, here: Membership, scope: Scope, receive: Receive
    ) -> tuple[Destination, Receive]:
        try:
            account, container, key = _subject(scope)
        except StoreError:
            return Destination(here.cell), receive
        is_bulk = b"bulk-delete" in scope["query_string"]
        if not container:
            if account and scope["method"] == "POST" and not is_bulk:
                return Destination(here.directory, changes_identities=True), receive
            return Destination(here.cell), receive
        store, known = router.store, router.local
        if (
            tenant := await accounts.tenant_id(store, account.removeprefix(ACCOUNT_PREFIX))
        ) is None:
            return Destination(here.cell), receive
        name = await containers.find_bucket(store, tenant, container)
        if name is not None and (found := await router.of_bucket(here, name)) is not None:
            if found.cell == here.cell and scope["method"] != "COPY":
                known.add(_container_path(scope))
            return found, receive
        if scope["method"] != "PUT" or key:
            return Destination(here.cell), receive
        # A manifest reads its segments in its own cell.
        for partner in partners_of(container):
            name = await containers.find_bucket(store, tenant, partner)
            if name is not None and (found := await router.of_bucket(here, name)) is not None:
                return Destination(found.cell), receive
        return await router.of_new_bucket(here, None), receive

    async def refuse(self, error: StoreError, scope: Scope, send: Send) -> None:
        response = error_response(error, Request.of(scope))
        body = response.body if isinstance(response.body, bytes) else b""
        headers = [
            (name.lower().encode(), value.encode()) for name, value in response.headers.items()
        ]
        headers.append((b"content-length", b"%d" % len(body)))
        await send({"type": "http.response.start", "status": response.status, "headers": headers})
        await send(
            {"type": "http.response.body", "body": b"" if scope["method"] == "HEAD" else body}
        )


def _container_path(scope: Scope) -> tuple[bytes, ...]:
    return tuple(scope["raw_path"].split(b"/", 4)[:4])


def _subject(scope: Scope) -> tuple[str, str, str]:
    """The account, container and key. A COPY runs where it writes."""
    _, version, account, container, key = (
        *decoded_path(scope["raw_path"]).split("/", 4),
        "",
        "",
        "",
        "",
    )[:5]
    if version not in ("v1", "v1.0"):
        return "", "", ""
    headers = dict(scope["headers"])
    if scope["method"] == "COPY" and key:
        destination = decoded_path(headers.get(b"destination", b"").strip())
        container = destination.removeprefix("/").partition("/")[0]
        account = decoded_path(headers.get(b"destination-account", b"").strip()) or account
    return account, container, key
