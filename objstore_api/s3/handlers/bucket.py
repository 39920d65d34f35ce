"""Buckets themselves: create, head, delete, location, versioning, ownership of their objects."""

from __future__ import annotations

from buckets.configuration.access import OwnershipControls
from objects.services import buckets as bucket_service
from objects.services.batches import force_delete
from objects.store import Store
from objstore_api.s3.handlers import acl
from objstore_api.s3.handlers.settings import shown_bucket
from objstore_api.s3.minio.refusals import FORCE_DELETE
from objstore_api.s3.request.bodies import read_document
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.shapes import buckets as shapes
from objstore_api.s3.wire import XML, Call, Header, Reply, header, xml_reply
from objstore_core.base.errors import (
    InvalidArgument,
    OwnershipControlsNotFoundError,
)
from objstore_core.base.names import check_bucket_name

_OBJECT_LOCK = "x-amz-bucket-object-lock-enabled"
_OWNERSHIP = "x-amz-object-ownership"


async def create_bucket(call: Call, store: Store) -> Reply:
    """PUT bucket. To create one's own bucket again changes nothing; `409` if it should have."""
    name = check_bucket_name(str(call.bucket))
    lock = call.headers.get(_OBJECT_LOCK, "false").lower()
    if lock not in ("true", "false"):
        raise InvalidArgument(f"{_OBJECT_LOCK} is true or false.", argument_name=_OBJECT_LOCK)
    given = await acl.acl_from_headers(call, store)
    asked = shapes.parse_create(await read_document(call))
    wanted = bucket_service.NewBucket(
        acl=given,
        ownership=call.headers.get(_OWNERSHIP),
        tags=dict(asked.tags or ()),
        location=asked.location or None,
        object_lock=lock == "true",
    )
    await bucket_service.create(store, call.who, name, wanted)
    return Reply(200, [header(b"location", f"/{name}"), _arn_header(name)])


async def head_bucket(call: Call, store: Store) -> Reply:
    """HEAD bucket: it exists and may be listed."""
    region = header(b"x-amz-bucket-region", (await shown_bucket(call, store)).region)
    no_alias = (b"x-amz-access-point-alias", b"false")
    return Reply(200, [region, _arn_header(bucket_name(call)), no_alias, XML], None, 0)


def _arn_header(name: str) -> Header:
    return header(b"x-amz-bucket-arn", f"arn:aws:s3:::{name}")


async def delete_bucket(call: Call, store: Store) -> Reply:
    """DELETE bucket, if nothing is in it or MinIO's header forces it; open uploads go with it."""
    force = call.headers.get(FORCE_DELETE, "false").lower()
    if force not in ("true", "false"):
        raise InvalidArgument(f"{FORCE_DELETE} is true or false.", argument_name=FORCE_DELETE)
    delete = force_delete.delete_with_contents if force == "true" else bucket_service.delete
    await delete(store, call.who, bucket_name(call))
    return Reply(204, body=None)


async def get_bucket_location(call: Call, store: Store) -> Reply:
    """GET ?location."""
    return xml_reply(shapes.location_result((await shown_bucket(call, store)).region))


async def get_bucket_versioning(call: Call, store: Store) -> Reply:
    """GET ?versioning."""
    bucket = await shown_bucket(call, store)
    return xml_reply(shapes.versioning_result(bucket.versioning, bucket.plan.has_mfa_delete))


async def put_bucket_versioning(call: Call, store: Store) -> Reply:
    """PUT ?versioning: enable or suspend; there is no way back to neither."""
    body = await read_document(call)
    status, mfa = shapes.parse_versioning(body), shapes.parse_mfa_delete(body)
    await bucket_service.set_versioning(store, call.who, bucket_name(call), status, mfa_delete=mfa)
    return Reply(200)


async def put_bucket_request_payment(call: Call, store: Store) -> Reply:
    """PUT ?requestPayment: there is nothing to store."""
    await shown_bucket(call, store)
    shapes.check_request_payment(await read_document(call))
    return Reply(200)


async def get_bucket_ownership(call: Call, store: Store) -> Reply:
    """GET ?ownershipControls."""
    kept = (await shown_bucket(call, store)).configuration.get(OwnershipControls)
    if kept is None:
        raise OwnershipControlsNotFoundError(bucket_name=call.bucket)
    return xml_reply(shapes.ownership_result(kept.ownership))


async def put_bucket_ownership(call: Call, store: Store) -> Reply:
    """PUT ?ownershipControls."""
    kind = shapes.parse_ownership(await read_document(call))
    await bucket_service.configure(store, call.who, bucket_name(call), OwnershipControls(kind))
    return Reply(200)


async def delete_bucket_ownership(call: Call, store: Store) -> Reply:
    """DELETE ?ownershipControls."""
    await bucket_service.unconfigure(store, call.who, bucket_name(call), OwnershipControls)
    return Reply(204, body=None)
