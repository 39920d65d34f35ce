"""The entry of MinIO's admin API: authenticates a call, runs it and encrypts what MinIO does."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import orjson
from django.db import transaction

from objects.services.reports.readiness import Readiness
from objects.store import Store
from objstore_api.s3.minio.admin import calls, usage, wire
from objstore_api.s3.minio.admin.wire import Query, Request, Route
from objstore_api.s3.query.api import MAX_BODY_BYTES, authenticated
from objstore_api.s3.query.authentication import usable
from objstore_api.s3.wire import Call, Operation, Reply
from objstore_core.base import minio_payload
from objstore_core.base.errors import ServiceUnavailable, StoreError
from objstore_core.base.io.streams import read_all
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam.actors import Actor, connection_keys, lock_tenant
from objstore_core.tenants.principal import Caller


async def serve(call: Call, store: Store) -> Reply:
    route = calls.find(call.method, call.raw_path)
    if route is None:
        raise calls.refusal(call.raw_path)
    body = await read_all(call.body, MAX_BODY_BYTES)
    caller = await authenticated(call, store, "s3", body)
    query = Query(call.raw_query)
    query.refuse_others(route.parameters)
    if route.encrypted in ("request", "both"):
        body = await minio_payload.decrypt_async(body, caller.secret)
    keys = connection_keys(call.peer, call.secure, call.headers)
    host, prepared = call.headers.get("host", ""), None
    if route.prepare is not None:
        asking = await store.ask(Actor.of_caller, caller, keys)
        prepared = await route.prepare(store, Request(asking, query, body, host))

    def run(current: Caller) -> Any:
        actor = Actor.of_caller(current, keys)
        return route.handler(Request(actor, query, body, host, prepared))

    if call.method == "GET":
        result = await store.ask(run, caller)
    else:
        result = await store.control(_change, route, caller, run)
    if route.handler is usage.server_info and await Readiness(store, "").storage_problem():
        raise ServiceUnavailable("The store cannot take writes. Run `objstore cluster status`.")
    if result is None:
        return Reply(route.empty_status, list(route.headers), b"")
    content = result if isinstance(result, bytes) else orjson.dumps(result, option=orjson.OPT_UTC_Z)
    if route.encrypted in ("reply", "both"):
        sealed = await minio_payload.encrypt_async(content, caller.secret)
        return Reply(200, [(b"content-type", b"application/octet-stream")], sealed)
    return Reply(200, list(wire.JSON), content)


def error_reply(call: Call, error: StoreError) -> Reply:
    return wire.error_reply(error, call.request_id)


@transaction.atomic
def _change(route: Route, caller: Caller, run: Callable[[Caller], Any]) -> Any:
    """The caller is read again, since its permissions may have been revoked while it waited."""
    if route.lock is not None:
        route.lock()
    if not route.is_for_bucket:
        lock_tenant(caller.tenant_id)
    return run(usable(load_caller(caller.key_id)))


# `serve` authenticates, because the signature covers the body.
OPERATION = Operation(
    name="MinioAdmin",
    method="",
    level="service",
    query=(),
    optional=(),
    header="",
    wants_version=False,
    body="form",
    handler=serve,
    public=True,
    rechecked=False,
)
