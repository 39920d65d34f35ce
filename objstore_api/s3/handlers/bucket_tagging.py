"""The tags of a bucket: the whole set by its name, or some of them by its ARN."""

from __future__ import annotations

from buckets.configuration.tags import BucketTags
from buckets.values import BucketView
from objects.services import buckets as bucket_service
from objects.store import Store
from objstore_api.s3.handlers.settings import shown_bucket
from objstore_api.s3.request.bodies import read_document
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.request.target import tag_keys
from objstore_api.s3.shapes.tagging import (
    parse_bucket_tags,
    parse_tag_resource,
    tagging_result,
    tags_for_resource_result,
)
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_core.base.errors import NoSuchTagSet


def _tags(bucket: BucketView) -> dict[str, str]:
    document = bucket.configuration.get(BucketTags)
    return {} if document is None else document.tags


async def get_bucket_tagging(call: Call, store: Store) -> Reply:
    """GET ?tagging."""
    tags = _tags(await shown_bucket(call, store))
    if not tags:
        raise NoSuchTagSet(bucket_name=call.bucket)
    return xml_reply(tagging_result(tags))


async def put_bucket_tagging(call: Call, store: Store) -> Reply:
    """PUT ?tagging: the whole set, in place of any before."""
    tags = parse_bucket_tags(await read_document(call))
    await bucket_service.configure(store, call.who, bucket_name(call), BucketTags(tags))
    return Reply(204, body=None)


async def delete_bucket_tagging(call: Call, store: Store) -> Reply:
    """DELETE ?tagging; there need not be any."""
    await bucket_service.unconfigure(store, call.who, bucket_name(call), BucketTags)
    return Reply(204, body=None)


async def list_tags_for_resource(call: Call, store: Store) -> Reply:
    """GET by ARN; no tags are an empty list."""
    return xml_reply(tags_for_resource_result(_tags(await shown_bucket(call, store))))


async def tag_resource(call: Call, store: Store) -> Reply:
    """POST by ARN: these tags are added, or take the place of those with their keys."""
    added = parse_tag_resource(await read_document(call))
    await bucket_service.edit_tags(store, call.who, bucket_name(call), added=added)
    return Reply(204, body=None)


async def untag_resource(call: Call, store: Store) -> Reply:
    """DELETE by ARN: the tags of these keys go; they need not be there."""
    gone = tag_keys(call.raw_query)
    await bucket_service.edit_tags(store, call.who, bucket_name(call), removed=list(gone))
    return Reply(204, body=None)
