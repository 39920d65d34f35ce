"""A bucket's Intelligent-Tiering configurations."""

from __future__ import annotations

from objects.services.tiers.access import rules
from objects.store import Store
from objstore_api.s3.request.bodies import parsed, read_document
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.shapes.intelligent_tiering import (
    configuration_list,
    configuration_result,
    parse_configuration,
)
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_core.base.errors import InvalidArgument

PAGE_SIZE = 100


async def list_configurations(call: Call, store: Store) -> Reply:
    token = call.query.get("continuation-token")
    stored = await rules.listing(store, call.who, bucket_name(call))
    rest = [rule for rule in stored if rule.id > (token or "")]
    next_token = rest[PAGE_SIZE - 1].id if len(rest) > PAGE_SIZE else None
    return xml_reply(configuration_list(rest[:PAGE_SIZE], token, next_token))


async def get_configuration(call: Call, store: Store) -> Reply:
    rule = await rules.get(store, call.who, bucket_name(call), call.query["id"])
    return xml_reply(configuration_result(rule))


async def put_configuration(call: Call, store: Store) -> Reply:
    rule = await parsed(parse_configuration, await read_document(call))
    if rule.id != call.query["id"]:
        raise InvalidArgument("The id in the query and the <Id> differ.", argument_name="id")
    await rules.put(store, call.who, bucket_name(call), rule)
    return Reply(200)


async def delete_configuration(call: Call, store: Store) -> Reply:
    await rules.delete(store, call.who, bucket_name(call), call.query["id"])
    return Reply(204)
