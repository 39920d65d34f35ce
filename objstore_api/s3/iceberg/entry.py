"""What the gateway knows of the catalog. The first request imports the rest."""

from __future__ import annotations

import re
from importlib import import_module
from urllib.parse import parse_qsl

import orjson

from objects.store import Store
from objstore_api.s3.wire import Call, Operation, Reply
from objstore_core.base.errors import RateLimited, StoreError

# No bucket has this name.
PREFIX = b"/_iceberg/"
TOKENS = PREFIX + b"v1/oauth/tokens"
_WAREHOUSE = re.compile(rb"/_iceberg/v1/([^/]+)/(?:namespaces|tables|views|transactions)\b")
_TYPES = {400: "BadRequest", 403: "Forbidden", 503: "ServiceUnavailable"}


async def serve(call: Call, store: Store) -> Reply:
    reply: Reply = await import_module("objstore_api.s3.iceberg.api").serve(call, store)
    return reply


def warehouse_of(raw_path: bytes, raw_query: bytes) -> str:
    """The bucket that a request is for; empty if it names none."""
    if match := _WAREHOUSE.match(raw_path):
        return match[1].decode("latin-1")
    named = dict(parse_qsl(raw_query.decode("latin-1"))).get("warehouse", "")
    return re.sub(r"^s3[an]?://", "", named.strip()).rstrip("/")


def json_reply(document: object, status: int = 200) -> Reply:
    headers = [(b"content-type", b"application/json"), (b"cache-control", b"no-store")]
    return Reply(status, headers, orjson.dumps(document))


def error_reply(method: str, raw_path: bytes, error: StoreError) -> Reply:
    """Clients delete a failed commit's files, and only a 500 tells all of them not to."""
    public = error.public
    message = error.message if public is type(error) else public.says
    status, kind = public.status, _TYPES.get(public.status, public.code)
    if isinstance(error, RateLimited):
        status, kind, message = 429, "TooManyRequests", error.message
    elif raw_path == TOKENS and status in (400, 401):
        code = "invalid_client" if status == 401 else error.details.get("Oauth", "invalid_request")
        return json_reply({"error": code, "error_description": message}, status)
    elif status >= 500 and method in ("POST", "DELETE") and raw_path != TOKENS:
        status, kind = 500, "CommitStateUnknown"
    model = {"message": message, "type": f"{kind}Exception", "code": status}
    reply = json_reply({"error": model}, status)
    if status in (429, 503):
        reply.headers.append((b"retry-after", b"1"))
    return reply


# `serve` authenticates, because a signature covers the body.
OPERATION = Operation(
    name="Iceberg",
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
