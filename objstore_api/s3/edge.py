"""The endpoint from which a CDN fills its cache. It serves current objects and nothing else."""

from __future__ import annotations

from dataclasses import replace

from buckets.configuration.website import Website
from objects.metadata.found import Found, Question
from objects.services.admission import check_standing
from objects.store import Store
from objstore_api.s3.auth import judgement
from objstore_api.s3.handlers import cors
from objstore_api.s3.matching import match
from objstore_api.s3.request import headers as request_headers
from objstore_api.s3.request import target
from objstore_api.s3.website import endpoint as website
from objstore_api.s3.wire import Call, Reply
from objstore_core.base import clock
from objstore_core.base.errors import (
    AccessDenied,
    InvalidRequest,
    MethodNotAllowed,
    NoSuchKey,
    NotModified,
)
from objstore_core.base.names import check_key
from objstore_features.cdn import cacheability, links, origin
from objstore_features.cdn.credentials import SELF_HOSTED
from objstore_features.cdn.origin import HEADER as HEADER

# Ignoring these would answer another question than the one that was asked.
_S3_PARAMETERS = ("versionid", "partnumber", "response-", "x-amz-", "awsaccesskeyid")
_READS = {method: match(method, "object", {}, {}) for method in ("GET", "HEAD")}


async def serve(call: Call, store: Store) -> Reply:
    query = target.parse_query(call.raw_query, lambda name: name != links.PARAMETER)
    token, path = query.get(links.PARAMETER), target.decode(call.raw_path[1:])
    is_only_token = call.raw_query == f"{links.PARAMETER}={token}".encode()
    if token is not None:
        call.raw_query = b""  # logs must not hold a link
    header = request_headers.as_sent(call.raw_headers)[HEADER]
    fill = call.fill = await origin.authenticate(store, header, call.host, path, token)
    # Policies are about the visitor, whom the edge's own address says nothing about.
    call.bucket, call.peer, call.tls_version = fill.bucket, fill.visitor_address, None
    if fill.is_secure is not None:
        call.secure = fill.is_secure
    # A cache does not vary on these, and among them are SSE-C keys.
    call.headers = {n: value for n, value in call.headers.items() if not n.startswith("x-amz-")}
    found = await _look_up(call, store, fill)
    if call.method == "OPTIONS":
        return await cors.preflight(call, store)
    if call.method not in _READS:
        raise MethodNotAllowed(headers=(("allow", "GET, HEAD"),))
    if any(name.lower().startswith(_S3_PARAMETERS) for name in query):
        raise InvalidRequest("A CDN serves only current versions, and takes no S3 parameters.")
    if fill.link is not None and fill.kind in SELF_HOSTED and not is_only_token:
        # The edge did not recognize the link, so it would serve a copy without checking it.
        raise AccessDenied("The link's query has been changed.")
    try:
        reply = await _read(call, store, fill, found)
    except NotModified:
        _require_known_visitor(call)
        raise
    try:
        _require_known_visitor(call)
    except AccessDenied:
        if reply.body is not None and hasattr(reply.body, "close"):
            await reply.body.close()
        raise
    return reply


async def _look_up(call: Call, store: Store, fill: origin.Fill) -> Found:
    signer = fill.link.signer if fill.link else None
    store.limiter.refuse_if_blocked(signer, fill.bucket)
    found = await store.look(Question(signer, fill.bucket, fill.path or None, None, True))
    if found.bucket is None or found.bucket.id != fill.bucket_id:
        raise AccessDenied("The bucket of this host name has been deleted.")
    call.found = found
    if fill.link is not None:
        if found.caller is None:
            raise AccessDenied("The credential that signed the link is no longer valid.")
        check_standing(found.caller)
        call.caller, call.auth_type = found.caller, "REST-QUERY-STRING"
        call.signature_age_ms = max(0, int((clock.timestamp() - fill.link.issued) * 1000))
    return found


async def _read(call: Call, store: Store, fill: origin.Fill, found: Found) -> Reply:
    assert found.bucket is not None
    if fill.link is None and found.bucket.configuration.get(Website) is not None:
        call.operation = website.OPERATION
        return await website.serve(call, store)
    if not fill.path:
        raise NoSuchKey("A CDN does not list buckets.")
    call.key, call.operation = check_key(fill.path), _READS[call.method]
    await judgement.admit(call, store, found)
    call.served, call.who.confined_to = found, fill.bucket_id
    if fill.kind == "nginx" and not cacheability.is_shareable(found, call):
        # A 304 would renew nginx's earlier copy, whatever its headers say.
        call.headers.pop("if-none-match", None)
        call.headers.pop("if-modified-since", None)
    return await call.operation.handler(call, store)


def _require_known_visitor(call: Call) -> None:
    """Without the visitor's address, a statement that denies some addresses would deny nobody."""
    if call.peer or call.served is None:
        return
    if cacheability.depends_on_address(call.served, call):
        raise AccessDenied("This read may depend on the visitor's address, which the CDN omits.")


# It stands for the request until that turns out to be a website's or a GetObject.
OPERATION = replace(website.OPERATION, name="CdnOrigin", handler=serve)
