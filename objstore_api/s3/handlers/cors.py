"""CORS: preflight requests, and the headers that other responses carry."""

import asyncio

from buckets.configuration.cors import CorsConfiguration, CorsRule
from objects.metadata.found import Found, Question
from objects.store import Store
from objstore_api.s3.handlers import default_cors
from objstore_api.s3.wire import Call, Header, Reply, header
from objstore_core.base.config import config
from objstore_core.base.errors import AccessForbidden, BadRequest, StoreError

_METHOD = "access-control-request-method"
_VARY = (b"vary", b"Origin, Access-Control-Request-Headers, Access-Control-Request-Method")
_LOOKUP_TIMEOUT_S = 2.0
# Keeps a cache from serving a script the copy that it fetched without CORS headers.
WITHOUT_ORIGIN = ((b"vary", b"Origin"),)


async def preflight(call: Call, store: Store) -> Reply:
    """OPTIONS: answer from the first rule that allows the origin, method and headers."""
    origin, method = call.headers.get("origin"), call.headers.get(_METHOD)
    if not origin:
        raise BadRequest("Insufficient information. Origin request header needed.")
    if not method:
        raise BadRequest("Invalid Access-Control-Request-Method: null")
    names = call.headers.get("access-control-request-headers", "").replace(",", " ").lower().split()
    cors = await _configuration(call, store)
    rule = cors.find(origin, method, names) if cors else _default_rule(origin, method)
    if rule is None:
        reason = (
            "No CORS rule allows this request" if cors else "CORS is not enabled for this bucket"
        )
        raise AccessForbidden(
            f"CORSResponse: {reason}.",
            method=method,
            resource_type="BUCKET" if call.key is None else "OBJECT",
        )
    headers = _headers_of(rule, origin)
    if names:
        headers.append(header(b"access-control-allow-headers", ", ".join(names)))
    return Reply(200, headers)


async def response_headers(call: Call, store: Store, status: int) -> list[Header]:
    """What the response to a request with an `Origin` carries, also when it is an error."""
    if call.method == "OPTIONS" or (status >= 500 and not hasattr(call, "found")):
        return []
    try:
        async with asyncio.timeout(_LOOKUP_TIMEOUT_S):
            cors = await _configuration(call, store)
    except StoreError, TimeoutError:
        return []  # only refused requests need a look-up, and their own error is the one to send
    if cors is None and not config().s3.default_cors_origins:
        return []
    origin, method = call.headers["origin"], call.headers.get(_METHOD, call.method)
    rule = cors.find(origin, method) if cors else _default_rule(origin, method)
    return [_VARY] if rule is None else _headers_of(rule, origin)


def _default_rule(origin: str, method: str) -> CorsRule | None:
    return default_cors.rule_for(config().s3.default_cors_origins, origin, method)


async def _configuration(call: Call, store: Store) -> CorsConfiguration | None:
    found: Found = getattr(call, "found", None) or await store.look(Question(bucket=call.bucket))
    return None if found.bucket is None else found.bucket.configuration.get(CorsConfiguration)


def _headers_of(rule: CorsRule, origin: str) -> list[Header]:
    is_open = "*" in rule.allowed_origins
    headers = [
        header(b"access-control-allow-origin", "*" if is_open else origin),
        header(b"access-control-allow-methods", ", ".join(rule.allowed_methods)),
        _VARY,
    ]
    if not is_open:
        headers.append((b"access-control-allow-credentials", b"true"))
    if rule.expose_headers:
        headers.append(header(b"access-control-expose-headers", ", ".join(rule.expose_headers)))
    if rule.max_age_seconds is not None:
        headers.append(header(b"access-control-max-age", str(rule.max_age_seconds)))
    return headers
