"""A bucket's replication rules, and the requests of an objstore that replicates to this one."""

import msgspec

from buckets.configuration.replication import ReplicationConfiguration
from core import request_context
from core.errors import ReplicationConfigurationNotFoundError
from objects.access import authorization
from objects.store import Store
from objects.values.lock_state import Lock
from replication import framing, inventory, links
from replication.backlog import ORIGIN
from replication.manifest import DIGEST_HEADER, PROTOCOL, VERSIONS, VERSIONS_HEADER
from replication.receive import receive
from replication.staging import receive_piece
from s3.request.bodies import parsed, read_document
from s3.request.paging import number
from s3.request.subject import bucket_of, key_of
from s3.shapes.replication import parse_replication, replication_result
from s3.wire import Call, Reply, header, xml_reply


async def get_rules(call: Call, store: Store) -> Reply:
    rules = bucket_of(call).configuration.get(ReplicationConfiguration)
    if rules is None:
        raise ReplicationConfigurationNotFoundError(bucket_name=call.bucket)
    return xml_reply(replication_result(rules))


async def put_rules(call: Call, store: Store) -> Reply:
    rules = await parsed(parse_replication, await read_document(call))
    await store.control(links.check, call.found, call, rules)
    await store.control(links.configure, call.found, rules)
    return Reply(200)


async def delete_rules(call: Call, store: Store) -> Reply:
    await store.control(links.configure, call.found, None)
    return Reply(204, body=None)


async def get_protocol(call: Call, store: Store) -> Reply:
    """Tells another deployment that this is an objstore, and which region to sign for."""
    return Reply(
        200,
        [
            header(b"x-objstore-replication", str(PROTOCOL)),
            header(VERSIONS_HEADER.encode(), VERSIONS),
            header(b"x-amz-bucket-region", store.config.s3.region),
        ],
    )


async def put_replica(call: Call, store: Store) -> Reply:
    manifest, content = await framing.decode(call.body, call.headers.get(DIGEST_HEADER, ""))
    if manifest.action == "delete" or manifest.is_marker:
        authorization.require(call.found, call, "s3:ReplicateDelete", call.key)
    if (sent := manifest.lock) is not None:
        lock = Lock.from_columns(msgspec.structs.asdict(sent))
        authorization.require_for_lock(call.found, call, key_of(call), lock)
    if context := request_context.current.get():
        context.origin = ORIGIN
    if manifest.piece is not None:
        progress = await receive_piece(store, call.found, key_of(call), manifest, content)
        return Reply(200, [(b"content-type", b"application/json")], msgspec.json.encode(progress))
    await receive(store, call.found, key_of(call), manifest, content)
    return Reply(200)


async def list_replicas(call: Call, store: Store) -> Reply:
    call.query.pop("prefix", None)  # it has no effect here, so it must satisfy no condition
    authorization.require(call.found, call, "s3:ListBucketVersions")
    authorization.require(call.found, call, "s3:ReplicateObject", "*")
    rank = -number("marker", call.query.get("marker", "0"), least=0, most=2**63 - 1)
    key = call.query.get("key-marker", "").partition("\0")[0]
    rows = await store.ask(inventory.page, bucket_of(call).id, key, rank)
    return Reply(200, [(b"content-type", b"application/json")], msgspec.json.encode(rows))
