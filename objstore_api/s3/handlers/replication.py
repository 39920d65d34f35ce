"""A bucket's replication rules, and the requests of an objstore that replicates to this one."""

import logging
from copy import copy

import msgspec

from objects.services.access_logs.delivery import is_logged
from objects.store import Store
from objstore_api.s3.render import unexpected
from objstore_api.s3.request.bodies import parsed, read_document
from objstore_api.s3.request.paging import number
from objstore_api.s3.request.subject import bucket_of, key_of
from objstore_api.s3.shapes.replication import parse_replication, replication_result
from objstore_api.s3.wire import Call, Reply, header, xml_reply
from objstore_api.s3.worker import bucket_log
from objstore_core.base.errors import ReplicationConfigurationNotFoundError, StoreError
from objstore_core.base.names import MAX_KEY_BYTES
from objstore_core.base.observability import metrics
from objstore_features.replication.configuration import rules
from objstore_features.replication.formats import batch_format, framing
from objstore_features.replication.formats.manifest import (
    DIGEST_HEADER,
    HISTORY_HEADER,
    PROTOCOL,
    VERSIONS,
    VERSIONS_HEADER,
    WITH_AMENDMENTS,
    WITH_HISTORY,
)
from objstore_features.replication.receiving import protocol

log = logging.getLogger("s3.handlers.replication")

_VERSIONS = header(VERSIONS_HEADER.encode(), VERSIONS)


async def get_rules(call: Call, store: Store) -> Reply:
    stored = await rules.get(store, call.who, bucket_of(call).name)
    if stored is None:
        raise ReplicationConfigurationNotFoundError(bucket_name=call.bucket)
    return xml_reply(replication_result(stored))


async def put_rules(call: Call, store: Store) -> Reply:
    given = await parsed(parse_replication, await read_document(call))
    await rules.put(store, call.who, bucket_of(call).name, given)
    return Reply(200)


async def delete_rules(call: Call, store: Store) -> Reply:
    await rules.delete(store, call.who, bucket_of(call).name)
    return Reply(204, body=None)


async def get_protocol(call: Call, store: Store) -> Reply:
    """Tells another deployment that this is an objstore, and which region to sign for."""
    return Reply(
        200,
        [
            header(b"x-objstore-replication", str(PROTOCOL)),
            _VERSIONS,
            header(b"x-amz-bucket-region", store.config.s3.region),
            *await _history(call, store),
        ],
    )


async def put_replica(call: Call, store: Store) -> Reply:
    manifest, content = await framing.decode(call.body, call.headers.get(DIGEST_HEADER, ""))
    who, bucket = call.who, bucket_of(call).name
    progress = await protocol.apply(store, who, bucket, key_of(call), manifest, content)
    return Reply(200, [_VERSIONS]) if progress is None else _json_reply(progress)


async def put_replicas(call: Call, store: Store) -> Reply:
    """A batch. Its status is 200 even if items fail, since each has a result of its own."""
    items = await batch_format.decode(call.body, call.headers.get(DIGEST_HEADER, ""))
    failures = await protocol.apply_batch(store, call.who, bucket_of(call).name, items)
    results = []
    for item, failure in zip(items, failures, strict=True):
        error = None if failure is None else unexpected(failure)
        if error is not failure:
            log.error("Replica failed", exc_info=failure, extra={"request_id": call.request_id})
        _record_item(call, store, item.key, error)
        results.append(batch_format.Result.of(error))
    return _json_reply(batch_format.Response(results))


def _record_item(call: Call, store: Store, key: str, error: StoreError | None) -> None:
    """The error metric and the bucket's access log show an item like a request of its own."""
    if error is not None:
        metrics.errors.add((error.code, "ReplicateObject"))
    if is_logged(bucket := bucket_of(call)):
        single = copy(call)
        single.key = key[:MAX_KEY_BYTES]
        status = 200 if error is None else error.public.status
        bucket_log.log_request(store, bucket, single, status, error, None)


async def list_replicas(call: Call, store: Store) -> Reply:
    rank = -number("marker", call.query.get("marker", "0"), least=0, most=2**63 - 1)
    key = call.query.get("key-marker", "").partition("\0")[0]
    who, bucket = call.who, bucket_of(call).name
    entries = await protocol.list_versions(store, who, bucket, key, rank)
    listed = entries if WITH_AMENDMENTS in call.query else [entry[:-1] for entry in entries]
    return _json_reply(listed, *await _history(call, store))


async def _history(call: Call, store: Store) -> list[tuple[bytes, bytes]]:
    name = await protocol.history(store) if WITH_HISTORY in call.query else ""
    return [header(HISTORY_HEADER.encode(), name)] if name else []


def _json_reply(value: object, *headers: tuple[bytes, bytes]) -> Reply:
    content_type = (b"content-type", b"application/json")
    return Reply(200, [content_type, *headers], msgspec.json.encode(value))
