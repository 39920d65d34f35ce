"""Matches a catalog request to its handler, and authenticates and admits it."""

from __future__ import annotations

import asyncio
import re
from dataclasses import replace
from typing import Any
from urllib.parse import parse_qsl, unquote_plus

from objects.access.requester import Requester
from objects.metadata.found import Question
from objects.services import admission
from objects.store import Store
from objstore_api.s3.iceberg import authentication, entry
from objstore_api.s3.iceberg.handlers import ROUTES, Route
from objstore_api.s3.iceberg.request import MAX_BODY_BYTES, Request, namespace_of, parse_body
from objstore_api.s3.wire import Call, Reply
from objstore_core.base.errors import AccessDenied, MethodNotAllowed, NoSuchWarehouse, NotAcceptable
from objstore_core.base.io.streams import SMALL, read_all
from objstore_core.base.names import is_bucket_name
from objstore_features.iceberg.warehouse import audit_denial, audit_read

_PATTERNS = [
    (re.compile("/_iceberg" + re.sub(r"\{\w+\}", "([^/]+)", route.path) + "/?"), route)
    for route in ROUTES
]
# Denial records for one request.
_MAX_SUBJECTS = 100


async def serve(call: Call, store: Store) -> Reply:
    if (call.method, call.raw_path) == ("POST", entry.TOKENS):
        call.operation = replace(entry.OPERATION, name="IcebergGetToken")
        form = await read_all(call.body, SMALL)
        caller = await authentication.authenticate(call, store, form, is_log_in=True)
        await admission.admit(store, Requester(caller.key_id, call), None)
        return entry.json_reply(authentication.new_token(caller))
    route, parts = _match(call)
    call.operation = replace(entry.OPERATION, name=f"Iceberg{route.name}")
    call.query = dict(parse_qsl(call.raw_query.decode(errors="replace"), keep_blank_values=True))
    if is_bucket_name(bucket := entry.warehouse_of(call.raw_path, call.raw_query)):
        call.bucket = bucket  # so that a refused credential is audited
    body = await read_all(call.body, MAX_BODY_BYTES)
    caller = await authentication.authenticate(call, store, body, is_log_in=False)
    if call.bucket is None:
        raise NoSuchWarehouse()
    call.found = await store.look(Question(caller.key_id, bucket))
    who = Requester(caller.key_id, call)
    await admission.admit(store, who, bucket)
    name = (*namespace_of(parts[0]), *parts[1:]) if parts else ()
    document = await asyncio.to_thread(parse_body, body) if body else {}
    try:
        result = await route.handler(
            Request(call, (store, who, bucket), route.kind, name, document)
        )
    except AccessDenied as error:
        await audit_denial(store, who, call.found, error, _subjects(name, document))
        raise
    if call.method in ("GET", "HEAD"):
        await audit_read(store, who, call.found, call.operation.name, name)
    return Reply(204) if result is None or call.method == "HEAD" else entry.json_reply(result)


def _match(call: Call) -> tuple[Route, list[str]]:
    """Also returns the path's parameters after the warehouse. Java writes a space as `+`."""
    path, is_known = call.raw_path.decode(errors="replace"), False
    for pattern, route in _PATTERNS:
        if match := pattern.fullmatch(path):
            is_known = True
            if route.method == call.method:
                return route, [unquote_plus(part) for part in match.groups()[1:]]
    if is_known:
        raise MethodNotAllowed()
    raise NotAcceptable("The catalog does not support this endpoint. /v1/config lists its own.")


def _subjects(name: tuple[str, ...], document: dict[str, Any]) -> list[str]:
    """The tables, views or namespaces that a request names in its path and its body."""
    match document:
        case {"source": source, "destination": destination} if not name:
            identifiers = [source, destination]
        case {"table-changes": list(changes)} if not name:
            identifiers = [one.get("identifier") for one in changes if isinstance(one, dict)]
        case _:
            identifiers = [document | {"namespace": name} if name else document]
    paths = []
    for identifier in identifiers[:_MAX_SUBJECTS]:
        match identifier:
            case {"namespace": [*levels], "name": str(last)}:
                paths.append([*levels, last])
            case {"namespace": [*levels]}:
                paths.append(levels)
    return ["/".join(map(str, path)) for path in paths]
