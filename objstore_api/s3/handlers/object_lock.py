"""A bucket's object lock configuration, and the retention and legal hold of a version."""

from buckets.configuration.object_lock import DefaultRetention
from objects.services import buckets
from objects.services.versions import locking as service
from objects.store import Store
from objects.values.lock_state import UNLOCKED
from objstore_api.s3.handlers.described import version_header
from objstore_api.s3.handlers.settings import shown_bucket
from objstore_api.s3.request.bodies import read_document
from objstore_api.s3.request.subject import bucket_name, bucket_of, bypasses_governance, version_of
from objstore_api.s3.shapes import object_lock as shapes
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_core.base.errors import (
    NoSuchObjectLockConfiguration,
    ObjectLockConfigurationNotFoundError,
)


async def get_configuration(call: Call, store: Store) -> Reply:
    bucket = await shown_bucket(call, store)
    if not bucket.object_lock:
        raise ObjectLockConfigurationNotFoundError(bucket_name=bucket.name)
    return xml_reply(shapes.configuration_result(bucket.configuration.get(DefaultRetention)))


async def put_configuration(call: Call, store: Store) -> Reply:
    default = shapes.parse_configuration(await read_document(call))
    await buckets.set_object_lock(store, call.who, bucket_name(call), default)
    return Reply(200)


async def get_retention(call: Call, store: Store) -> Reply:
    lock = await service.get_retention(store, call.who, *version_of(call))
    if lock.mode is None:
        raise NoSuchObjectLockConfiguration()
    return xml_reply(shapes.retention_result(lock))


async def put_retention(call: Call, store: Store) -> Reply:
    # Without object lock the service refuses, whatever the body says.
    body = await read_document(call)
    lock = shapes.parse_retention(body) if bucket_of(call).object_lock else UNLOCKED
    selected = await service.set_retention(
        store, call.who, *version_of(call), lock, bypass_governance=bypasses_governance(call)
    )
    return Reply(200, version_header(selected.bucket, selected.version.wire_id))


async def get_legal_hold(call: Call, store: Store) -> Reply:
    hold = await service.get_legal_hold(store, call.who, *version_of(call))
    if hold is None:
        raise NoSuchObjectLockConfiguration()
    return xml_reply(shapes.legal_hold_result(hold))


async def put_legal_hold(call: Call, store: Store) -> Reply:
    body = await read_document(call)
    on = bucket_of(call).object_lock and shapes.parse_legal_hold(body)
    selected = await service.set_legal_hold(store, call.who, *version_of(call), on)
    return Reply(200, version_header(selected.bucket, selected.version.wire_id))
