"""A bucket's inventory configurations."""

from __future__ import annotations

from objects.store import Store
from objstore_api.s3.request.bodies import parsed, read_document
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.shapes.inventory import inventory_list, inventory_result, parse_inventory
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_core.base.errors import InvalidArgument
from objstore_features.inventory import service

PAGE_SIZE = 100


async def list_inventories(call: Call, store: Store) -> Reply:
    token = call.query.get("continuation-token")
    rows = await service.list_reports(
        store, call.who, bucket_name(call), after=token or "", limit=PAGE_SIZE + 1
    )
    next_token = rows[PAGE_SIZE - 1].name if len(rows) > PAGE_SIZE else None
    return xml_reply(inventory_list([row.report for row in rows[:PAGE_SIZE]], token, next_token))


async def get_inventory(call: Call, store: Store) -> Reply:
    report = await service.get(store, call.who, bucket_name(call), call.query["id"])
    return xml_reply(inventory_result(report))


async def put_inventory(call: Call, store: Store) -> Reply:
    report = await parsed(parse_inventory, await read_document(call))
    if report.id != call.query["id"]:
        raise InvalidArgument("The id in the query and the <Id> differ.", argument_name="id")
    await service.put(store, call.who, bucket_name(call), report)
    return Reply(200)


async def delete_inventory(call: Call, store: Store) -> Reply:
    await service.delete(store, call.who, bucket_name(call), call.query["id"])
    return Reply(204)
