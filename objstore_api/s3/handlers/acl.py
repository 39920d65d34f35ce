"""The access control lists of buckets and objects."""

from __future__ import annotations

from buckets.configuration.acl import Acl
from buckets.grantees import describe_acl, resolve_acl
from objects.services import buckets as bucket_service
from objects.services.versions import acls
from objects.store import Store
from objstore_api.s3.handlers.described import version_header
from objstore_api.s3.handlers.settings import shown_bucket
from objstore_api.s3.request.bodies import read_document
from objstore_api.s3.request.subject import bucket_name, version_of
from objstore_api.s3.shapes.acl import GRANT_HEADERS, acl_result, parse_acl, parse_grant_headers
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_core.base.errors import InvalidRequest, MissingSecurityHeader, UnexpectedContent


async def get_bucket_acl(call: Call, store: Store) -> Reply:
    """GET bucket?acl."""
    bucket = await shown_bucket(call, store)
    return xml_reply(acl_result(await store.ask(describe_acl, bucket.configuration.acl, bucket)))


async def put_bucket_acl(call: Call, store: Store) -> Reply:
    """PUT bucket?acl."""
    acl, owner = await _requested(call, store)
    await bucket_service.set_acl(store, call.who, bucket_name(call), acl, owner=owner)
    return Reply(200)


async def get_object_acl(call: Call, store: Store) -> Reply:
    """GET object?acl: the list of one version."""
    selected, shown = await acls.get(store, call.who, *version_of(call))
    headers = version_header(selected.bucket, selected.version.wire_id)
    return xml_reply(acl_result(shown), headers=headers)


async def put_object_acl(call: Call, store: Store) -> Reply:
    """PUT object?acl: replace the list of one version; its ETag and time stay."""
    acl, owner = await _requested(call, store)
    selected, _ = await acls.put(store, call.who, *version_of(call), acl, owner=owner)
    return Reply(200, version_header(selected.bucket, selected.version.wire_id))


async def acl_from_headers(call: Call, store: Store) -> Acl | None:
    """The ACL of `x-amz-acl` or `x-amz-grant-*`, if the request has either."""
    canned = call.headers.get("x-amz-acl")
    if call.headers.keys().isdisjoint(GRANT_HEADERS):
        return None if canned is None else Acl.from_canned(canned, of_object=call.key is not None)
    if canned is not None:
        raise InvalidRequest("Specifying both Canned ACLs and Header Grants is not allowed")
    return await store.ask(resolve_acl, parse_grant_headers(call.headers))


async def _requested(call: Call, store: Store) -> tuple[Acl, str | None]:
    """The ACL of the headers or of the body, but never both, and the owner that a body names."""
    acl = await acl_from_headers(call, store)
    body = await read_document(call)
    if acl is not None:
        if body:
            raise UnexpectedContent()
        return acl, None
    if not body:
        raise MissingSecurityHeader(missing_header_name="x-amz-acl")
    owner, grants = parse_acl(body)
    return await store.ask(resolve_acl, grants), owner
