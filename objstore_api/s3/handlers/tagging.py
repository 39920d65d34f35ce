"""The tags of an object's version."""

from __future__ import annotations

from objects.services.versions import tagging
from objects.store import Store
from objstore_api.s3.handlers.described import version_header
from objstore_api.s3.request.bodies import read_document
from objstore_api.s3.request.subject import version_of
from objstore_api.s3.shapes.tagging import parse_object_tags, tagging_result
from objstore_api.s3.wire import Call, Reply, xml_reply


async def get_object_tagging(call: Call, store: Store) -> Reply:
    """GET ?tagging: an untagged object has an empty set."""
    selected = await tagging.get(store, call.who, *version_of(call))
    headers = version_header(selected.bucket, selected.version.wire_id)
    return xml_reply(tagging_result(selected.version.tags), headers=headers)


async def put_object_tagging(call: Call, store: Store) -> Reply:
    """PUT ?tagging: the whole set, in place of any before."""
    tags = parse_object_tags(await read_document(call))
    selected = await tagging.put(store, call.who, *version_of(call), tags)
    return Reply(200, version_header(selected.bucket, selected.version.wire_id))


async def delete_object_tagging(call: Call, store: Store) -> Reply:
    """DELETE ?tagging."""
    selected = await tagging.delete(store, call.who, *version_of(call))
    return Reply(204, version_header(selected.bucket, selected.version.wire_id), None)
