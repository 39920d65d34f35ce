"""From a request to its handler: the path, authentication, the container's bucket, rate limits."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from objects.services import admission
from objects.services.containers import accounts as account_service
from objects.services.containers import containers as container_service
from objects.store import Store
from objstore_api.swift import capabilities, cors, temp_urls, tokens
from objstore_api.swift.handlers import accounts, containers, copying, deleting, reading, writing
from objstore_api.swift.request import ACCOUNT_PREFIX, Operation, Request
from objstore_api.swift.response import Response
from objstore_core.base import request_context
from objstore_core.base.errors import (
    MethodNotAllowed,
    NoSuchEntity,
    PreconditionFailed,
)

Route = tuple[str, Callable[[Request, Store], Awaitable[Response]]]

_LOG_IN: Route = ("Authenticate", tokens.log_in)
_FIXED: dict[str, Route] = {
    "/info": ("GetInfo", capabilities.info),
    "/auth": _LOG_IN,
    "/auth/v1.0": _LOG_IN,
    "/v1.0": _LOG_IN,
}
_COPY: Route = ("CopyObject", copying.put)
_BULK_DELETE: Route = ("BulkDelete", deleting.bulk_delete)
_OPTIONS: Route = ("Options", cors.options)
_ACCOUNT: dict[str, Route] = {
    "GET": ("GetAccount", accounts.get),
    "HEAD": ("HeadAccount", accounts.get),
    "POST": ("UpdateAccount", accounts.post),
    "OPTIONS": _OPTIONS,
}
_CONTAINER: dict[str, Route] = {
    "GET": ("GetContainer", containers.get),
    "HEAD": ("HeadContainer", containers.head),
    "PUT": ("PutContainer", containers.put),
    "POST": ("UpdateContainer", containers.post),
    "DELETE": ("DeleteContainer", containers.delete),
    "OPTIONS": _OPTIONS,
}
_OBJECT: dict[str, Route] = {
    "GET": ("GetObject", reading.get),
    "HEAD": ("HeadObject", reading.get),
    "PUT": ("PutObject", writing.put),
    "POST": ("UpdateObject", writing.post),
    "COPY": _COPY,
    "DELETE": ("DeleteObject", deleting.delete),
    "OPTIONS": _OPTIONS,
}


async def dispatch(request: Request, store: Store) -> Response:
    name, handler = route = _match(request)
    request.operation = Operation(name)
    if not request.account:
        return await handler(request, store)
    if request.method == "COPY":
        copying.as_put(request)
    account = request.account.removeprefix(ACCOUNT_PREFIX)
    request.tenant_id = request.who.confined_to = await account_service.tenant_id(store, account)
    if route is _OPTIONS:
        return await handler(request, store)
    if request.container and request.tenant_id and route is not _BULK_DELETE:
        found = await container_service.find_bucket(store, request.tenant_id, request.container)
        request.bucket = found or ""
    await (temp_urls if temp_urls.is_signed(request) else tokens).authenticate(request, store)
    principal = request.who.credential or "anonymous"
    # Each request runs in a task of its own, so the context needs no reset.
    request_context.current.set(
        request_context.RequestContext(name, principal, request.request_id, request.peer, "swift")
    )
    await admission.admit(store, request.who, request.bucket or None)
    capabilities.refuse_unsupported(request)
    needs_bucket = request.container and name not in ("PutContainer", "BulkDelete", "CopyObject")
    if needs_bucket and not request.bucket:
        # Raises the error that this requester may see, unless the container has just been created.
        request.bucket = await container_service.bucket_name(
            store, request.who, request.tenant_id, request.container
        )
    return await handler(request, store)


def _match(request: Request) -> Route:
    if (route := _FIXED.get(request.path.rstrip("/"))) is not None:
        return _by_method(request, {"GET": route, "HEAD": route})
    _, version, account, container, key = (*request.path.split("/", 4), "", "", "", "")[:5]
    if version in ("v1", "v1.0") and not (account or container or key):
        raise PreconditionFailed("Bad URL")
    if version not in ("v1", "v1.0") or not account or (key and not container):
        raise NoSuchEntity("There is no such path. Log in at /auth/v1.0.")
    request.account, request.container, request.key = account, container, key
    if "bulk-delete" in request.query and request.method in ("POST", "DELETE"):
        return _BULK_DELETE
    if key and request.method == "PUT" and "x-copy-from" in request.headers:
        return _COPY
    return _by_method(request, _OBJECT if key else _CONTAINER if container else _ACCOUNT)


def _by_method(request: Request, routes: dict[str, Route]) -> Route:
    if request.method not in routes:
        raise MethodNotAllowed(headers=(("allow", ", ".join(routes)),))
    return routes[request.method]
