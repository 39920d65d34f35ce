"""The access control lists of buckets and objects."""

from __future__ import annotations

from uuid import UUID

from buckets.configuration.acl import PRIVATE, Acl
from buckets.grantees import describe_acl, resolve_acl
from core.errors import AccessDenied, InvalidRequest, MissingSecurityHeader, UnexpectedContent
from objects.access.ownership import effective_acl, foreign_owner
from objects.services import buckets as bucket_service
from objects.services.versions import tagging
from objects.store import Store
from s3.handlers.described import version_header
from s3.handlers.existing import existing
from s3.request.bodies import read_document
from s3.request.subject import bucket_of, key_of
from s3.shapes.acl import GRANT_HEADERS, acl_result, parse_acl, parse_grant_headers
from s3.wire import Call, Reply, xml_reply


async def get_bucket_acl(call: Call, store: Store) -> Reply:
    """GET bucket?acl."""
    bucket = bucket_of(call)
    return xml_reply(acl_result(await store.ask(describe_acl, bucket.configuration.acl, bucket)))


async def put_bucket_acl(call: Call, store: Store) -> Reply:
    """PUT bucket?acl."""
    await store.control(bucket_service.configure, call.found, await _requested(call, store, None))
    return Reply(200)


async def get_object_acl(call: Call, store: Store) -> Reply:
    """GET object?acl: the list of one version."""
    bucket, version = bucket_of(call), existing(call)
    shown = await store.ask(
        describe_acl, effective_acl(bucket, version), bucket, foreign_owner(bucket, version)
    )
    return xml_reply(acl_result(shown), headers=version_header(bucket, version.wire_id))


async def put_object_acl(call: Call, store: Store) -> Reply:
    """PUT object?acl: replace the list of one version; its ETag and time stay."""
    bucket, version = bucket_of(call), existing(call)
    acl = await _requested(call, store, foreign_owner(bucket, version))
    await tagging.put_acl(store, call.found, key_of(call), acl)
    return Reply(200, version_header(bucket, version.wire_id))


async def acl_from_headers(call: Call, store: Store) -> Acl | None:
    """The ACL of `x-amz-acl` or `x-amz-grant-*`, if the request has either."""
    canned = call.headers.get("x-amz-acl")
    if call.headers.keys().isdisjoint(GRANT_HEADERS):
        return None if canned is None else Acl.from_canned(canned, of_object=call.key is not None)
    if canned is not None:
        raise InvalidRequest("Specifying both Canned ACLs and Header Grants is not allowed")
    return await store.ask(resolve_acl, parse_grant_headers(call.headers))


async def _requested(call: Call, store: Store, owner_id: UUID | None) -> Acl:
    """The ACL of the headers or of the body, but never both."""
    acl = await acl_from_headers(call, store)
    body = await read_document(call)
    if acl is not None:
        if body:
            raise UnexpectedContent()
        return acl
    if not body:
        raise MissingSecurityHeader(missing_header_name="x-amz-acl")
    owner, grants = parse_acl(body)
    if owner not in (
        None,
        (await store.ask(describe_acl, PRIVATE, bucket_of(call), owner_id)).owner,
    ):
        raise AccessDenied("An ACL cannot change the owner.")
    return await store.ask(resolve_acl, grants)
