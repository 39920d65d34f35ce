"""The tags of a bucket: the whole set by its name, or some of them by its ARN."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping

from buckets import control
from core.errors import NoSuchTagSet
from objects.store import Store
from s3.handlers.controlling import change
from s3.request.bodies import read_document
from s3.request.subject import bucket_of
from s3.request.target import tag_keys
from s3.shapes.tagging import (
    few_enough,
    parse_bucket_tags,
    parse_tag_resource,
    tagging_result,
    tags_for_resource_result,
)
from s3.wire import Call, Reply, xml_reply

KIND = "tagging"


def _tags(kept: str | None) -> dict[str, str]:
    tags: dict[str, str] = json.loads(kept) if kept else {}
    return tags


def kept(tags: Mapping[str, str]) -> str:
    """The document that keeps these tags; equal sets give the same."""
    return json.dumps(dict(sorted(tags.items())))


async def get_bucket_tagging(call: Call, store: Store) -> Reply:
    """GET ?tagging."""
    tags = _tags(bucket_of(call).documents.get(KIND))
    if not tags:
        raise NoSuchTagSet(bucket_name=call.bucket)
    return xml_reply(tagging_result(tags))


async def put_bucket_tagging(call: Call, store: Store) -> Reply:
    """PUT ?tagging: the whole set, in place of any before."""
    tags = parse_bucket_tags(await read_document(call))
    await change(call, store, control.put_document, bucket_of(call).id, KIND, kept(tags))
    return Reply(204, body=None)


async def delete_bucket_tagging(call: Call, store: Store) -> Reply:
    """DELETE ?tagging; there need not be any."""
    await change(call, store, control.delete_document, bucket_of(call).id, KIND)
    return Reply(204, body=None)


async def list_tags_for_resource(call: Call, store: Store) -> Reply:
    """GET by ARN; no tags are an empty list."""
    return xml_reply(tags_for_resource_result(_tags(bucket_of(call).documents.get(KIND))))


async def tag_resource(call: Call, store: Store) -> Reply:
    """POST by ARN: these tags are added, or take the place of those with their keys."""
    added = parse_tag_resource(await read_document(call))
    return await _changed(call, store, lambda tags: few_enough(tags | added))


async def untag_resource(call: Call, store: Store) -> Reply:
    """DELETE by ARN: the tags of these keys go; they need not be there."""
    gone = tag_keys(call.raw_query)
    return await _changed(
        call, store, lambda tags: {key: tags[key] for key in tags if key not in gone}
    )


async def _changed(
    call: Call, store: Store, change_tags: Callable[[dict[str, str]], dict[str, str]]
) -> Reply:
    await change(
        call,
        store,
        control.change_document,
        bucket_of(call).id,
        KIND,
        lambda before: kept(change_tags(_tags(before))),
    )
    return Reply(204, body=None)
